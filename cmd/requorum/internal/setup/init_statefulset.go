package setup

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"strings"

	"github.com/spf13/cobra"

	"github.com/requorum/requorum/cmd/requorum/internal/cli"
	"github.com/requorum/requorum/internal/disk"
	"github.com/requorum/requorum/internal/etcd"
	"github.com/requorum/requorum/internal/kubeapi"
	"github.com/requorum/requorum/internal/message"
	"github.com/requorum/requorum/restore/statefulset"
)

func (f *initFlags) addStatefulSet(cmd *cobra.Command) {
	flags := cmd.Flags()
	flags.StringVar(&f.pods.Name, "statefulset", "", "the members are the pods of the StatefulSet `NAMESPACE/NAME`")
	flags.StringVar(&f.pods.Image, "image", "requorum:latest", "with --statefulset: `IMAGE` of this requorum")
	flags.StringVar((*string)(&f.pods.Kubeconfig), "kubeconfig", "", "with --statefulset: the kubeconfig `FILE`")
	flags.StringVar(&f.pods.Context, "context", "", "with --statefulset: `NAME` of the kubectl context")
	flags.StringArrayVar(&f.pods.Flags, "etcd-flag", nil,
		"with --statefulset: a `FLAG` of etcd that its template does not show; may be repeated")
}

// readStatefulSet adds the endpoints and the credentials of the pods to the flags. It writes the certificates beside
// the configuration; undo removes them unless that was written, too.
func readStatefulSet(ctx context.Context, a *cli.App, f *initFlags) (undo func(), err error) {
	var written []string
	undo = func() {
		if _, err := os.Stat(a.ConfigFile); err != nil {
			for _, path := range written {
				_ = os.Remove(path) // the next init names what is left
			}
		}
	}
	pods := f.pods
	if pods.Name == "" {
		f.pods = nil
		return undo, nil
	}
	login := kubeapi.Login{Kubeconfig: string(pods.Kubeconfig), Context: pods.Context}
	if !strings.Contains(pods.Name, "/") {
		namespace, err := login.Namespace()
		if err != nil {
			return undo, err
		}
		pods.Name = namespace + "/" + pods.Name
	}
	pods.Context = login.CurrentContext() // so that a later change of it leads no restore to another cluster
	members, err := pods.Open().Members(ctx)
	if err != nil {
		return undo, err
	}
	f.Endpoints = nil
	for _, m := range members {
		f.Endpoints = append(f.Endpoints, m.ClientURL)
	}
	var found statefulset.Credentials
	if f.CA+f.Cert+f.Username == "" {
		if found, err = pods.Open().Credentials(ctx); err != nil {
			return undo, err
		}
		f.hasServerCert = found.IsServers
	} else if f.CA == "" {
		all, _ := pods.Open().Credentials(ctx) // without the right to read Secrets, the system's CAs count
		found.CA = all.CA
	}
	if len(found.RootPassword) > 0 {
		f.Username, f.Password = "root", strings.TrimSuffix(string(found.RootPassword), "\n")
	}
	for _, file := range []struct {
		flag *string
		name string
		data []byte
	}{{&f.CA, "ca.crt", found.CA}, {&f.Cert, "tls.crt", found.Cert}, {&f.Key, "tls.key", found.Key}} {
		if len(file.data) == 0 {
			continue
		}
		*file.flag = filepath.Join(filepath.Dir(a.ConfigFile), "requorum-etcd-"+file.name)
		if err := refuseExisting(*file.flag, "to use it again, give --ca, --cert and --key"); err != nil {
			return undo, err
		}
		if err := disk.WriteNew(*file.flag, file.data); err != nil {
			return undo, err
		}
		written = append(written, *file.flag)
	}
	return undo, nil
}

// askForClientCert explains an error of etcd that comes from its own certificate, which init has tried as a client's.
func (f *initFlags) askForClientCert(err error) error {
	isDenied := errors.Is(err, etcd.ErrAuth) && f.Password == ""
	if !f.hasServerCert || !isDenied && !errors.Is(err, etcd.ErrTLS) {
		return err
	}
	return message.Usage("the pods have only etcd's own certificate, and it does not work for a client: %v\nGive that of a "+
		"client with the root role, with --cert FILE --key FILE. Kamaji has it in a Secret whose name ends in "+
		"root-client-certs", err)
}

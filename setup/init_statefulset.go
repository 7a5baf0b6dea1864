package setup

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"strings"

	"github.com/requorum/requorum/internal/disk"
	"github.com/requorum/requorum/internal/etcd"
	"github.com/requorum/requorum/internal/kubeapi"
	"github.com/requorum/requorum/internal/message"
	"github.com/requorum/requorum/restore/statefulset"
)

// readStatefulSet adds the endpoints and the credentials of the pods to the request. It writes the certificates beside
// the configuration.
func (r *initRun) readStatefulSet(ctx context.Context) error {
	pods := r.StatefulSet
	login := kubeapi.Login{Kubeconfig: string(pods.Kubeconfig), Context: pods.Context}
	if !strings.Contains(pods.Name, "/") {
		namespace, err := login.Namespace()
		if err != nil {
			return err
		}
		pods.Name = namespace + "/" + pods.Name
	}
	pods.Context = login.CurrentContext() // so that a later change of it leads no restore to another cluster
	members, err := pods.Open().Members(ctx)
	if err != nil {
		return err
	}
	r.Endpoints = nil
	for _, m := range members {
		r.Endpoints = append(r.Endpoints, m.ClientURL)
	}
	var found statefulset.Credentials
	if r.CA+r.Cert+r.Username == "" {
		if found, err = pods.Open().Credentials(ctx); err != nil {
			return err
		}
		r.hasServerCert = found.IsServers
	} else if r.CA == "" {
		all, _ := pods.Open().Credentials(ctx) // without the right to read Secrets, the system's CAs count
		found.CA = all.CA
	}
	if len(found.RootPassword) > 0 {
		r.Username, r.Password = "root", strings.TrimSuffix(string(found.RootPassword), "\n")
	}
	for _, file := range []struct {
		flag *string
		name string
		data []byte
	}{{&r.CA, "ca.crt", found.CA}, {&r.Cert, "tls.crt", found.Cert}, {&r.Key, "tls.key", found.Key}} {
		if len(file.data) == 0 {
			continue
		}
		*file.flag = filepath.Join(filepath.Dir(r.File), "requorum-etcd-"+file.name)
		if err := refuseExisting(*file.flag, "to use it again, give --ca, --cert and --key"); err != nil {
			return err
		}
		if err := disk.WriteNew(*file.flag, file.data); err != nil {
			return err
		}
		r.podFiles = append(r.podFiles, *file.flag)
	}
	return nil
}

// removeUnusedPodFiles removes the certificates of the pods, unless a configuration was written.
func (r *initRun) removeUnusedPodFiles() {
	if _, err := os.Stat(r.File); err == nil {
		return
	}
	for _, path := range r.podFiles {
		_ = os.Remove(path) // the next init names what is left
	}
}

// askForClientCert explains an error of etcd that comes from its own certificate, which init has tried as a client's.
func (r *initRun) askForClientCert(err error) error {
	isDenied := errors.Is(err, etcd.ErrAuth) && r.Password == ""
	if !r.hasServerCert || !isDenied && !errors.Is(err, etcd.ErrTLS) {
		return err
	}
	return message.Usage("the pods have only etcd's own certificate, and it does not work for a client: %v\nGive that "+
		"of a client with the root role, with --cert FILE --key FILE. Kamaji has it in a Secret whose name ends in "+
		"root-client-certs", err)
}

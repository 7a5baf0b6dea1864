package keys

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"github.com/requorum/requorum/cluster"
	"github.com/requorum/requorum/cluster/exitcode"
	"github.com/requorum/requorum/cmd/requorum/internal/cli"
	"github.com/requorum/requorum/cmd/requorum/internal/wiring"
	"github.com/requorum/requorum/internal/message"
	"github.com/requorum/requorum/repair/undelete"
	"github.com/requorum/requorum/storage/catalog"
)

func NewKubeCommand(env *wiring.Env) *cobra.Command {
	cmd := &cobra.Command{Use: "kube", Short: "Objects of Kubernetes as they were, and undelete"}
	cli.GroupCommand(cmd)
	for _, c := range []*cobra.Command{newKubeLogCommand(env), newKubeGetCommand(env), newKubeDiffCommand(env),
		newKubeUndeleteCommand(env)} {
		cli.RejectRepeats(c)
		cmd.AddCommand(c)
	}
	return cmd
}

// A kubeCall is one call of a kube command, with the flags that these share.
type kubeCall struct {
	*wiring.Env
	cluster *cluster.Cluster
	reader  *undelete.ObjectReader

	from     wiring.SourceFlags
	source   undelete.ObjectSource
	selector undelete.Selector
	form     undelete.Form
	skipped  int // objects that cannot be read
}

// define adds the shared flags to a command, and lets it call run. It needs the arguments that are named.
func (k *kubeCall) define(env *wiring.Env, cmd *cobra.Command, run func(context.Context) error, needs ...string) {
	cmd.Args = func(cmd *cobra.Command, args []string) error {
		if len(args) < len(needs) {
			return env.MissingArgument(cmd, needs[len(args)])
		}
		for _, name := range []string{"namespace", "selector", "context", "kubeconfig", "to", "undo"} {
			if f := cmd.Flag(name); f != nil && f.Changed && strings.TrimSpace(f.Value.String()) == "" {
				return message.Usage("--%s is empty", name)
			}
		}
		return cli.MaxArgs(3)(cmd, args)
	}
	cmd.RunE = func(cmd *cobra.Command, args []string) (err error) {
		c, err := env.Cluster(&k.from, args[0])
		if err != nil {
			return err
		}
		k.cluster = c
		if k.reader, err = undelete.OpenObjects(cmd.Context(), k.cluster, k.source); err != nil {
			return err
		}
		defer k.reader.Close()
		k.Env, k.selector.Words = env, args[1:]
		if err = run(cmd.Context()); err == nil && k.skipped > 0 {
			return cli.CodeError{Code: exitcode.Partly}
		} else if errors.Is(err, catalog.ErrNothingToRestore) {
			return cluster.NotInBackups(err)
		}
		return err
	}
	flags := cmd.Flags()
	flags.StringVarP(&k.selector.Namespace, "namespace", "n", "", "`NAME` of the namespace")
	flags.StringVar(&k.selector.Login.Kubeconfig, "kubeconfig", "", "`FILE`, as for kubectl")
	flags.StringVar(&k.selector.Login.Context, "context", "", "`NAME` of a context in the kubeconfig")
	flags.StringArrayVar(&k.source.EncryptionConfigs, "encryption-config", nil,
		"EncryptionConfiguration `FILE` with keys that the backups lack; may be repeated")
	flags.StringVar(&k.source.Prefix, "etcd-prefix", "",
		"`PREFIX` of the API servers (default that of the kubernetes agent)")
	k.from.AddStores(cmd)
	k.from.AddIdentity(cmd)
	k.from.AddSpool(cmd)
}

func (k *kubeCall) addSelectors(cmd *cobra.Command) {
	cmd.Flags().BoolVarP(&k.selector.AllNamespaces, "all-namespaces", "A", false, "objects of all namespaces")
	cmd.Flags().StringVarP(&k.selector.Labels, "selector", "l", "", "only objects with these `LABELS`, such as app=web")
}

func (k *kubeCall) addForm(cmd *cobra.Command) {
	cmd.Flags().BoolVar(&k.form.Clean, "clean", false, "without status, uid and owners, for kubectl apply")
	k.addShowSecrets(cmd)
}

func (k *kubeCall) addShowSecrets(cmd *cobra.Command) {
	cmd.Flags().BoolVar(&k.form.Secrets, "show-secrets", false, "print the data of Secrets")
}

// skip names an object that cannot be read, also with --quiet.
func (k *kubeCall) skip(id undelete.ObjectID, why error) {
	k.skipped++
	fmt.Fprintf(k.Err, "warning: %s is skipped: %v\n", id, why)
}

// data returns the writer for text from objects. Only a terminal gets control characters replaced.
func (k *kubeCall) data() *bufio.Writer {
	if cli.IsTerminal(message.RawWriter(k.Out)) {
		return bufio.NewWriter(k.Out)
	}
	return bufio.NewWriterSize(message.RawWriter(k.Out), 64<<10)
}

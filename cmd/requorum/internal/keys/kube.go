package keys

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"fmt"
	"path"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/requorum/requorum/backup"
	"github.com/requorum/requorum/cluster"
	"github.com/requorum/requorum/cluster/exitcode"
	"github.com/requorum/requorum/cmd/requorum/internal/cli"
	"github.com/requorum/requorum/cmd/requorum/internal/wiring"
	"github.com/requorum/requorum/internal/disk"
	"github.com/requorum/requorum/internal/history"
	"github.com/requorum/requorum/internal/kube"
	"github.com/requorum/requorum/internal/kubeapi"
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
	*wiring.Target
	reader *undelete.ObjectReader
	places backup.SafetyCopyPlaces
	words  []string // KIND[/NAME], or KIND and NAME

	from                wiring.SourceFlags
	login               kubeapi.Login
	namespace, selector string
	allNamespaces       bool
	prefix              string
	encryption          []string
	form                undelete.Form
	undo                string // the ID of what an overwrite has saved
	skipped             int    // objects that cannot be read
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
		if k.Target, err = env.TargetOr(&k.from, args[0]); err != nil {
			return err
		}
		if err := k.openReader(cmd.Context()); err != nil {
			return err
		}
		defer k.reader.Close()
		k.words = args[1:]
		if err = run(cmd.Context()); err == nil && k.skipped > 0 {
			return cli.CodeError{Code: exitcode.Partly}
		} else if errors.Is(err, catalog.ErrNothingToRestore) {
			return cluster.NotInBackups(err)
		}
		return err
	}
	flags := cmd.Flags()
	flags.StringVarP(&k.namespace, "namespace", "n", "", "`NAME` of the namespace")
	flags.StringVar(&k.login.Kubeconfig, "kubeconfig", "", "`FILE`, as for kubectl")
	flags.StringVar(&k.login.Context, "context", "", "`NAME` of a context in the kubeconfig")
	flags.StringArrayVar(&k.encryption, "encryption-config", nil,
		"EncryptionConfiguration `FILE` with keys that the backups lack; may be repeated")
	flags.StringVar(&k.prefix, "etcd-prefix", "", "`PREFIX` of the API servers (default that of the kubernetes agent)")
	k.from.AddStores(cmd)
	k.from.AddIdentity(cmd)
	k.from.AddSpool(cmd)
}

func (k *kubeCall) addSelectors(cmd *cobra.Command) {
	cmd.Flags().BoolVarP(&k.allNamespaces, "all-namespaces", "A", false, "objects of all namespaces")
	cmd.Flags().StringVarP(&k.selector, "selector", "l", "", "only objects with these `LABELS`, such as app=web")
}

func (k *kubeCall) addForm(cmd *cobra.Command) {
	cmd.Flags().BoolVar(&k.form.Clean, "clean", false, "without status, uid and owners, for kubectl apply")
	k.addShowSecrets(cmd)
}

func (k *kubeCall) addShowSecrets(cmd *cobra.Command) {
	cmd.Flags().BoolVar(&k.form.Secrets, "show-secrets", false, "print the data of Secrets")
}

func (k *kubeCall) openReader(ctx context.Context) (err error) {
	k.places.Take = backup.TakeOptions{Cluster: k.Settings.Name, Spool: k.Spool(), Command: k.Command(),
		Version: k.Build.Version, Host: cluster.Hostname(), User: cluster.DescribeUser()}
	if k.places.Stores, err = k.RepositoryOptions(ctx); err != nil {
		return err
	}
	repo, err := k.places.Containing(ctx, k.undo)
	if err != nil {
		return err
	}
	k.reader = &undelete.ObjectReader{Prefix: path.Join("/", cmp.Or(k.prefix, k.Settings.KubernetesPrefixes()[0])) + "/",
		Keys: kube.Keys{}, KeysOf: func(ctx context.Context, snap catalog.Snapshot) (kube.Keys, error) {
			stored, err := kube.LoadFiles(ctx, repo, snap)
			return stored.Keys(), err
		}}
	for _, file := range k.encryption {
		text, err := disk.ReadFile(file)
		if err = cmp.Or(err, k.reader.Keys.Add(text)); err != nil {
			return message.Usage("--encryption-config %s: %v", file, err)
		}
	}
	k.reader.Finder, err = k.FinderIn(ctx, repo)
	return err
}

// query returns what the arguments and the flags select. Custom kinds are looked up at the points, or without any, in
// the newest states.
func (k *kubeCall) query(ctx context.Context, words []string, points ...history.Point) (q undelete.Query, err error) {
	if k.selector != "" {
		if q.Labels, err = kubeapi.ParseSelector(k.selector); err != nil {
			return q, message.Usage("--selector: %v", err)
		}
	}
	own, err := k.login.Namespace()
	if !k.allNamespaces {
		q.Namespace = cmp.Or(k.namespace, own)
	}
	if err != nil || len(words) == 0 {
		return q, err
	}
	kinds, name, named := strings.Cut(strings.Join(words, "/"), "/")
	if q.Name = name; named && name == "" || strings.Contains(name, "/") {
		return q, message.Usage("%s: expected KIND, or one KIND/NAME", strings.Join(words, " "))
	}
	q.Kinds, err = k.reader.FindKinds(ctx, kinds, func() []history.Point {
		if points == nil {
			stored, _ := k.reader.Resolve(ctx, history.Request{})
			running, _ := k.pointAt(ctx, "now")
			points = slices.DeleteFunc([]history.Point{stored, running}, func(p history.Point) bool { return p.Source == nil })
		}
		return points
	})
	if errors.Is(err, undelete.ErrKind) {
		return q, message.Usage("%v", err)
	}
	return q, err
}

// pointAt returns the state that a flag names. "now" is the running cluster.
func (k *kubeCall) pointAt(ctx context.Context, at string) (history.Point, error) {
	if at != "now" {
		return k.Resolve(ctx, k.reader.Finder, history.Request{At: at})
	}
	live, err := k.reader.Live(ctx)
	if err == nil {
		_, err = k.reader.Open(ctx, live)
	}
	if err != nil {
		return history.Point{}, fmt.Errorf("%w; latest instead of now is the newest stored state", err)
	}
	return live.Whole(), nil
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

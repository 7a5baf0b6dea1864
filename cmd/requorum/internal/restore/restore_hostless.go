package restore

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/requorum/requorum/cluster"
	"github.com/requorum/requorum/cmd/requorum/internal/cli"
	"github.com/requorum/requorum/cmd/requorum/internal/wiring"
	"github.com/requorum/requorum/internal/message"
	"github.com/requorum/requorum/restore/datadir"
)

// This file has the three calls of a restore that reaches no host: --data-dir decides, --decision with --data-dir
// writes one member, and --finish proves the cluster.

// hostlessFlags are the flags that only such a restore has.
type hostlessFlags struct {
	source          wiring.SourceFlags
	layout          datadir.Layout
	dataDir, walDir string
	decision        string // the file of --decision or --finish
}

func (f *hostlessFlags) add(cmd *cobra.Command) {
	flags := cmd.Flags()
	flags.StringVar(&f.dataDir, "data-dir", "", "restore into this new or empty `DIR`; you stop and start etcd")
	flags.StringVar(&f.walDir, "wal-dir", "", "with --data-dir: the `DIR` that etcd has as --wal-dir")
	flags.StringVar(&f.layout.Name, "name", "", "with --data-dir: the `NAME` of the member (default from the backup)")
	flags.StringVar(&f.layout.PeerURLs, "initial-advertise-peer-urls", "",
		"with --data-dir: the member's peer `URLS` (default from the backup)")
	flags.StringVar(&f.layout.InitialCluster, "initial-cluster", "",
		"with --data-dir: all members, as `NAME=URL,…` (default from the backup)")
	flags.String("initial-cluster-token", "", "ignored; every restore gets a random `TOKEN`")
	flags.StringVar(&f.decision, "decision", "",
		"on the other hosts: restore the same data as on the first one. Step 1 prints which `FILE` to give")
	flags.StringVar(&f.decision, "finish", "", "step 3: verify the restore; step 1 prints which `FILE` to give")

	f.source.AddCluster(cmd)
	f.source.NeedsNoEtcd, f.source.Role = true, cluster.Restorer
}

func (f *hostlessFlags) isHostless() bool { return f.dataDir != "" || f.decision != "" }

// The flags that only some calls of restore take.
var (
	hostFlags   = []string{"resume", "replace-healthy", "take-over", "members", "gone", "empty", "discard-backups"}
	memberFlags = []string{"wal-dir", "name", "initial-advertise-peer-urls", "initial-cluster", "initial-cluster-token"}
	// decidingFlags change what all members get.
	decidingFlags = []string{"at", "before", "from", "as", "plan", "dry-run", "target-version", "set-password",
		"keep-leased", "drop-leased", "patroni-config", "initial-cluster", "initial-advertise-peer-urls"}
)

// validate rejects the flags that this call would ignore.
func (f *hostlessFlags) validate(cmd *cobra.Command) error {
	reject := func(applies bool, names []string, why string) error {
		i := slices.IndexFunc(names, cmd.Flags().Changed)
		if !applies || i < 0 {
			return nil
		}
		return message.Usage("--%s %s", names[i], why)
	}

	return cmp.Or(
		reject(f.isHostless(), hostFlags, "needs a way to the hosts, and --data-dir stops and starts nothing: stop "+
			"etcd yourself, and leave lost members out with --without"),
		reject(f.dataDir == "", memberFlags, "describes a member, and needs --data-dir"),
		reject(f.dataDir == "", []string{"decision"}, "needs --data-dir; once etcd runs, give the file to --finish"),
		reject(f.dataDir != "", []string{"finish"}, "verifies a cluster that runs, and takes no --data-dir"),
		reject(f.decision != "", decidingFlags, "belongs to the first call, whose file has fixed the restore"),
	)
}

// A hostlessCall is one of the three calls.
type hostlessCall struct {
	hostlessFlags
	env      *wiring.Env
	terminal *terminal
	name     string // of the cluster, as the command line has it; can be empty
	request  cluster.RestoreRequest
}

func (c hostlessCall) run(ctx context.Context) (err error) {
	switch {
	case c.decision == "":
		err = c.begin(ctx)
	case c.dataDir != "":
		err = c.install(ctx)
	default:
		err = c.finish(ctx)
	}

	if mistake, ok := errors.AsType[datadir.FlagError](err); ok {
		return message.Usage("%v", mistake)
	}
	return err
}

func (c hostlessCall) begin(ctx context.Context) error {
	request := cluster.DataDirRequest{RestoreRequest: c.request, Layout: c.layout, DataDir: c.dataDir, WALDir: c.walDir}
	if err := request.Validate(); err != nil {
		return err
	}

	c.env.Named = c.name // no command knows the copy of --as
	var t *cluster.Cluster
	var err error
	if strings.HasPrefix(request.From, "file:") { // which needs no store
		t, err = wiring.ClusterOrStoreless(c.env, &c.source, c.name)
	} else {
		t, err = c.env.Cluster(&c.source, c.name)
	}
	if err != nil {
		return err
	}

	result, err := t.RestoreDataDir(ctx, request, c.terminal)
	switch {
	case err != nil:
		return err
	case request.Plan:
		return c.terminal.showPlanned(result.Plan, nil, Typed)
	}
	return c.showBegun(t, result)
}

func (c hostlessCall) install(ctx context.Context) error {
	file, err := datadir.OpenDecision(c.decision)
	if err != nil {
		return err
	}
	defer file.Close()

	result, err := file.Install(ctx, c.layout.Name, c.dataDir, c.walDir, cli.Now())
	if err != nil {
		return err
	}
	return c.showInstalled(result)
}

func (c hostlessCall) finish(ctx context.Context) error {
	file, err := datadir.OpenDecision(c.decision)
	if err != nil {
		return err
	}
	defer file.Close()

	t, err := wiring.ClusterOrStoreless(c.env, &c.source, cmp.Or(c.name, file.Plan.Elsewhere, file.Plan.Cluster))
	if err != nil {
		return err
	}
	c.env.OutliveHangup(t.Spool().Dir, file.Plan.Cluster)
	report, recording, err := t.FinishDataDir(ctx, file, c.request, c.terminal)
	return c.showFinished(t, file, report, recording, err)
}

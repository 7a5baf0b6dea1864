package restore

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"golang.org/x/sys/unix"

	"github.com/requorum/requorum/cluster"
	"github.com/requorum/requorum/cmd/requorum/internal/cli"
	"github.com/requorum/requorum/cmd/requorum/internal/wiring"
	"github.com/requorum/requorum/internal/disk"
	"github.com/requorum/requorum/internal/message"
	"github.com/requorum/requorum/restore"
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
	f.source.NeedsNoEtcd, f.source.Restores = true, true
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
	env     *wiring.Env
	cluster string // as the command line names it; can be empty
	flags   wiring.RestoreFlags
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

// errOnlyShown ends a call with --plan before it writes anything.
var errOnlyShown = errors.New("the plan is only shown")

func (c hostlessCall) begin(ctx context.Context) error {
	ctx, end := cluster.WaitOnce(ctx)
	defer end()
	t, o, err := c.openSource(ctx)
	if err != nil {
		return err
	}

	c.layout.Without = c.flags.Without
	result, err := datadir.Begin(t.WaitWhileBusy(ctx), o, datadir.Request{
		Layout: c.layout, As: c.flags.As, DataDir: c.dataDir, WALDir: c.walDir, FileDir: c.chooseFileDir(t),
		Confirm: func(ctx context.Context, plan restore.Plan, q datadir.Questions) error {
			return c.confirm(ctx, t, plan, q)
		},
	})

	needsBackups := !strings.HasPrefix(c.flags.From, "file:") && c.flags.From != restore.FromEmpty
	if needsBackups {
		err = wiring.AskForKeyFirst(ctx, t, err)
	}

	switch {
	case errors.Is(err, errOnlyShown):
		return showPlan(t, result.Plan, nil)
	case err != nil:
		return t.AddOtherClusters(ctx, err)
	}
	return c.showBegun(t, result)
}

// openSource returns the cluster and the options of the first call. A snapshot file needs no store.
func (c *hostlessCall) openSource(ctx context.Context) (t *wiring.Target, o datadir.Options, err error) {
	if err := readPoint(&c.flags); err != nil {
		return nil, o, err
	}

	c.env.Named = c.cluster // no command knows the copy of --as
	switch kind, _, _ := strings.Cut(c.flags.From, ":"); kind {
	case "survivor":
		return nil, o, message.Usage("--from %s needs a way to its host: give its database as "+
			"--from file:DATA_DIR/member/snap/db", c.flags.From)
	case "file":
		t, err = wiring.TargetOrStoreless(c.env, &c.source, c.cluster)
	default:
		t, err = c.env.TargetOr(&c.source, c.cluster)
	}
	if err != nil {
		return nil, o, err
	}
	if d := t.Settings.Distribution; d != "" && c.flags.As == "" {
		return nil, o, d.Refusal(t.Settings.Name)
	}
	if err := t.Spool().Ready(0); err != nil {
		return nil, o, err
	}

	t.UseConfiguredQueue(ctx)
	t.Narrate()
	o, err = t.HostlessOptions(ctx, t.Request(c.flags))
	return t, o, err
}

// chooseFileDir returns the directory for the file of the decision: the working directory if that can take it, and
// otherwise the spool.
func (c hostlessCall) chooseFileDir(t *wiring.Target) string {
	isWritable := unix.Access(".", unix.W_OK) == nil
	if isWritable && !disk.IsSameFile(".", c.dataDir) {
		return "."
	}
	return t.Spool().Dir
}

// confirm shows the plan, and asks what the flags have not answered.
func (c hostlessCall) confirm(ctx context.Context, t *wiring.Target, plan restore.Plan, q datadir.Questions) error {
	if c.flags.Plan {
		return errOnlyShown
	}

	q.HasPatroni = q.HasPatroni && !c.flags.Yes
	conditions := q.Conditions()
	if len(conditions) == 0 {
		t.PrintPlan(c.text(), plan)
		return nil
	}

	t.PrintPlan(t.Err, plan)
	if !cli.IsTerminal(t.In) {
		return q.Refusal()
	}
	for _, condition := range conditions {
		isTrue, err := t.AskWhether(ctx, condition)
		if err != nil {
			return err
		}
		if !isTrue {
			return fmt.Errorf("nothing was written, because you have not confirmed that %s", condition)
		}
	}
	return nil
}

// text returns where the lines for people go.
func (c hostlessCall) text() io.Writer {
	switch {
	case c.env.JSON() && c.env.Quiet:
		return io.Discard
	case c.env.JSON():
		return c.env.Err
	}
	return c.env.Out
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

// storeWait limits the wait for the stores before the proof, because Patroni is held meanwhile.
const storeWait = 10 * time.Second

func (c hostlessCall) finish(ctx context.Context) error {
	file, err := datadir.OpenDecision(c.decision)
	if err != nil {
		return err
	}
	defer file.Close()
	plan := file.Plan

	t, err := wiring.TargetOrStoreless(c.env, &c.source, cmp.Or(c.cluster, plan.Elsewhere, plan.Cluster))
	if err != nil {
		return err
	}
	t.OutliveHangup(t.Spool().Dir, plan.Cluster)
	t.Narrate()
	o, err := t.HostlessOptions(ctx, t.Request(c.flags))
	if err != nil {
		return err
	}

	endpoints, err := file.Locate(ctx, o)
	if err != nil {
		return err
	}
	limited, cancel := context.WithTimeout(ctx, storeWait)
	defer cancel()
	recording := t.FindRecording(limited, plan)
	recording.Apply(t.Cluster, &o, endpoints)

	report, err := datadir.Finish(ctx, o, file.Decision)
	report.Unrecorded = cmp.Or(recording.Obstacle, report.Unrecorded)
	var removeErr error
	switch {
	case !report.OK || file.IsReceipt():
	case report.Unrecorded != "": // another call needs the decision
		removeErr = file.RemoveDatabase(ctx)
	default:
		removeErr = file.Remove()
	}
	if removeErr != nil {
		err = errors.Join(err, fmt.Errorf("%w: delete %s, which has all keys in plain text: %w", restore.ErrPartly,
			c.decision, removeErr))
	}
	return c.showFinished(t, file, report, recording, err)
}

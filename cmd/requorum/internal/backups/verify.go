package backups

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/requorum/requorum/backup"
	"github.com/requorum/requorum/cluster"
	"github.com/requorum/requorum/cmd/requorum/internal/cli"
	"github.com/requorum/requorum/cmd/requorum/internal/wiring"
	"github.com/requorum/requorum/internal/archive"
	"github.com/requorum/requorum/internal/dbfile"
	"github.com/requorum/requorum/internal/history"
	"github.com/requorum/requorum/internal/message"
	"github.com/requorum/requorum/storage/catalog"
	"github.com/requorum/requorum/storage/repository"
)

type verifyFlags struct {
	all, deep bool
	at        string
}

func NewVerifyCommand(env *wiring.Env) *cobra.Command {
	var from wiring.SourceFlags
	var f verifyFlags
	cmd := &cobra.Command{
		Use:         "verify [CLUSTER] [ID]",
		Short:       "Download a backup and check it; --deep also starts etcd on it",
		Annotations: map[string]string{cli.ForCron: "yes"},
		Long: `Downloads a backup (default the newest) from every store that has it, and checks its checksum, its database
and its HashKV. The result is stored beside the backup. A damaged backup does not count for the retention,
and a restore does not choose it. Without the private key, only the checksum of the encrypted file is
checked.

If serve saves the writes between backups, the backup before it plus these captured changes must have the same HashKV,
and the changes after the newest backup must apply. Damaged changes are marked; the backup stays good.`,
		Args: cli.MaxArgs(2),
		RunE: func(cmd *cobra.Command, args []string) error { return runVerify(cmd.Context(), env, from, args, f) },
	}
	from.AddStores(cmd)
	from.AddIdentity(cmd)
	from.AddSpool(cmd)
	cmd.Flags().StringVar(&f.at, "at", "",
		"with --deep: a past `REVISION`, which etcd must serve, too, from a backup or the writes saved since")
	cmd.Flags().BoolVar(&f.all, "all", false, "every backup, the newest first")
	cmd.Flags().BoolVar(&f.deep, "deep", false, "also start etcd on the restored file and compare what it serves")
	return cmd
}

func runVerify(ctx context.Context, env *wiring.Env, from wiring.SourceFlags, args []string, f verifyFlags) error {
	switch {
	case f.all && len(args) == 2:
		return message.Usage("either an ID or --all")
	case f.at != "" && (!f.deep || f.all || len(args) == 2):
		return message.Usage("--at belongs to --deep, and finds the backup: without ID and --all")
	}
	t, err := env.TargetOr(&from, strings.Join(args[:min(len(args), 1)], ""))
	if err != nil {
		return err
	}
	ctx = t.WaitWhileBusy(ctx)
	repo, err := t.Repository(ctx)
	if err != nil {
		return err
	}
	chosen, err := chooseToVerify(ctx, t, repo, args, f)
	if err != nil {
		return err
	}
	results, err := verifyEach(ctx, t, repo, chosen, f)
	switch {
	case len(results) == 0 && len(chosen.backups) > 0:
		return context.Cause(ctx)
	case !env.JSON():
		if chosen.earlier {
			fmt.Fprintf(env.Out, "this is revision %d, the last known state BEFORE %s\n", chosen.past, f.at)
		}
		return err
	case f.all:
		return env.PrintResult(results, err)
	}
	return env.PrintResult(results[0], err)
}

// toVerify has the backups that verify reads.
type toVerify struct {
	backups []catalog.Snapshot // the oldest first
	past    int64              // the revision that --at names, or 0
	point   history.Point      // of past
	earlier bool               // past is only the last known state before that of --at
	listErr error              // why further backups or copies may exist
}

// chooseToVerify returns the backups that the arguments and flags name.
func chooseToVerify(ctx context.Context, t *wiring.Target, repo *repository.Repository, args []string,
	f verifyFlags) (c toVerify, err error) {
	if f.all { // without any backup, it fails as for the latest
		h := history.Load(ctx, repo)
		if c.backups, c.listErr = h.Snaps, h.SnapsErr; len(c.backups) > 0 {
			for _, doubt := range history.HoldingsOf(repo.Stores(), c.backups, c.listErr).Doubts() {
				t.PrintNote("%s", doubt)
			}
			unreadable, unsigned := h.Suspect(ctx)
			for _, s := range unsigned {
				t.PrintNote("warning: backup %s has no valid signature, and is verified only if it is named", s.ID)
			}
			c.backups = slices.Concat(c.backups, unreadable)
			archive.SortBackups(c.backups)
			return c, nil
		}
	}
	r := history.Request{At: f.at, Stored: true, Whole: f.at == "", Damaged: true}
	if len(args) == 2 {
		r.At = args[1]
	}
	finder, point, err := t.FindPointIn(ctx, repo, r)
	if err != nil {
		return c, err
	}
	finder.Close()
	one := point.Backup
	c.point = point
	c.backups, c.past, c.earlier = []catalog.Snapshot{one}, point.Revision, !point.Exact()
	if len(one.Stores) < len(repo.Stores()) { // the others do not have it, or do not answer
		c.listErr = finder.Unlisted()
	}
	return c, nil
}

// verifyEach verifies the chosen backups, the newest first, and shows each result.
func verifyEach(ctx context.Context, t *wiring.Target, repo *repository.Repository, chosen toVerify,
	f verifyFlags) ([]backup.Verification, error) {
	o := backup.VerifyOptions{Repository: repo, Spool: t.Spool(), Version: t.Build.Version, Host: cluster.Hostname(),
		User: cluster.DescribeUser(),
		Log:  t.Log(), Deep: deepCheck(t, chosen)}
	var errs []error
	if chosen.listErr != nil {
		errs = append(errs, fmt.Errorf("%w: %w", backup.ErrPartial, chosen.listErr))
	}
	results := []backup.Verification{}
	for _, snap := range slices.Backward(chosen.backups) {
		if ctx.Err() != nil {
			break
		}
		o.Scope, o.Progress = verifyScope(t, snap, f.deep), t.Reporter
		result, err := backup.Verify(ctx, snap, o)
		if err == nil && chosen.past > snap.Revision { // apart from Verify, because a failure must not mark the backup
			err = serveCaptured(ctx, t, chosen.point)
			result.OK = err == nil
		}
		t.Reporter.Close()
		if f.all && errors.Is(err, backup.ErrGone) {
			t.PrintNote("%v", err)
			continue
		}
		results = append(results, result)
		errs = append(errs, err)
		if !t.JSON() && ctx.Err() == nil { // an interrupted result has no meaning
			showVerification(t.App, result, err)
		}
	}
	return results, errors.Join(errs...)
}

// verifyScope returns how much of a backup can be verified.
func verifyScope(t *wiring.Target, snap catalog.Snapshot, deep bool) backup.Scope {
	switch {
	case deep:
		return backup.ScopeDeep
	case snap.Encrypted && t.Settings.IdentityFile == "":
		t.PrintRoutine("%s: encrypted, and there is no identity_file: only the stored bytes are compared", snap.ID)
		return backup.ScopeStored
	}
	return backup.ScopeFull
}

// deepCheck returns the function that starts an etcd on the database of a backup, and returns the hash that it serves.
// If --at names a past revision of the backup, etcd must also serve this revision.
func deepCheck(t *wiring.Target, c toVerify) func(context.Context, *os.File, catalog.Manifest) (catalog.HashKV, error) {
	return func(ctx context.Context, db *os.File, m catalog.Manifest) (catalog.HashKV, error) {
		if c.past != 0 && c.past < m.Revision {
			if err := servePast(ctx, t, db, c.past); err != nil {
				return catalog.HashKV{}, err
			}
		}
		return serveBackup(ctx, t, db, m)
	}
}

// serveCaptured is servePast for a backup with captured changes.
func serveCaptured(ctx context.Context, t *wiring.Target, p history.Point) error {
	file, err := t.Spool().Create(p.Size)
	if err != nil {
		return err
	}
	defer file.Close()
	options := history.OpenOptions{Progress: cluster.BarsOnly{Reporter: t.Reporter}}
	if _, err := history.Open(ctx, p, file, options); err != nil {
		return err
	}
	return servePast(ctx, t, file, p.Revision)
}

// servePast compares what an etcd on the database serves at a past revision with what the database contains.
func servePast(ctx context.Context, t *wiring.Target, db *os.File, revision int64) error {
	want, err := dbfile.CheckInChild(ctx, db, dbfile.CheckOptions{Unhashed: true, Revision: revision})
	if err != nil {
		return err
	}
	if _, err := db.Seek(0, 0); err != nil {
		return err
	}
	served, err := dbfile.ServeCopy(ctx, string(t.Config.SpoolDir), db, revision)
	if err != nil {
		return err
	}
	if dbfile.HashKV(served.Hash) != want.HashKV {
		return fmt.Errorf("%w: etcd serves %+v at the past revision, but the database has %+v", backup.ErrVerify,
			served.Hash, want.HashKV)
	}
	t.PrintNote("revision %d: etcd serves hash %08x for %d keys, as the database has them", revision, want.HashKV.Hash,
		want.Keys)
	return nil
}

// serveBackup returns the hash that an etcd serves on the database of a backup.
func serveBackup(ctx context.Context, t *wiring.Target, db *os.File, m catalog.Manifest) (catalog.HashKV, error) {
	if _, err := db.Seek(0, 0); err != nil {
		return catalog.HashKV{}, err
	}
	served, err := dbfile.ServeCopy(ctx, string(t.Config.SpoolDir), db, m.Revision)
	return catalog.HashKV(served.Hash), err
}

func showVerification(a *cli.App, v backup.Verification, err error) {
	verdict := "ok"
	switch {
	case errors.Is(err, backup.ErrVerify):
		verdict = "NOT OK"
	case !v.OK: // a store that does not answer, a key that does not fit
		verdict = "UNKNOWN"
	}
	fmt.Fprintf(a.Out, "%s: %s (%s)\n", v.ID, verdict, v.Scope)
	for _, c := range v.Checks {
		switch {
		case !c.OK:
			fmt.Fprintf(a.Prose(a.Out), "  NO %s\n", message.DescribeUnproven(c.Name, c.Detail))
		case a.IsDetailed():
			fmt.Fprintf(a.Out, "  ok %s: %s\n", c.Name, c.Detail)
		}
	}
}

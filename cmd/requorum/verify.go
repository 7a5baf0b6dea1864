package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/requorum/requorum/backup"
	"github.com/requorum/requorum/internal/etcd/dbfile"
	"github.com/requorum/requorum/internal/etcd/trial"
	"github.com/requorum/requorum/internal/history/state"
	"github.com/requorum/requorum/internal/text/safetext"
	"github.com/requorum/requorum/storage/catalog"
	"github.com/requorum/requorum/storage/repository"
)

type verifyFlags struct {
	all, deep bool
	at        string
}

func newVerifyCommand(env *Env) *cobra.Command {
	var from sourceFlags
	var f verifyFlags
	cmd := &cobra.Command{
		Use:   "verify CLUSTER [ID]",
		Short: "Download a backup and check it; --deep also starts etcd on it",
		Long: `Downloads a backup (default the newest) from every store that has it, and checks its checksum, its database
and its HashKV. The result is stored beside the backup. A damaged backup does not count for the retention,
and a restore does not choose it. Without the private key, only the checksum of the encrypted file is
checked.

With capture, the backup before it plus the captured changes must have the same HashKV, and the changes after
the newest backup must apply. Damaged changes are marked; the backup stays good.`,
		Args: maxArgs(2),
		RunE: func(cmd *cobra.Command, args []string) error { return runVerify(cmd.Context(), env, from, args, f) },
	}
	from.addStores(cmd)
	from.addIdentity(cmd)
	from.addSpool(cmd)
	cmd.Flags().StringVar(&f.at, "at", "",
		"with --deep: a past `REVISION`, which etcd must serve, too, from a backup or its captured changes")
	cmd.Flags().BoolVar(&f.all, "all", false, "every backup, the newest first")
	cmd.Flags().BoolVar(&f.deep, "deep", false, "also start etcd on the restored file and compare what it serves")
	return cmd
}

func runVerify(ctx context.Context, env *Env, from sourceFlags, args []string, f verifyFlags) error {
	switch {
	case f.all && len(args) == 2:
		return usage("either an ID or --all")
	case f.at != "" && (!f.deep || f.all || len(args) == 2):
		return usage("--at belongs to --deep, and finds the backup: without ID and --all")
	}
	t, err := env.targetOr(&from, strings.Join(args[:min(len(args), 1)], ""))
	if err != nil {
		return err
	}
	ctx = t.waitWhileBusy(ctx)
	repo, err := t.repository(ctx)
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
	case !env.json():
		if chosen.earlier {
			fmt.Fprintf(env.out, "this is revision %d, the last known state BEFORE %s\n", chosen.past, f.at)
		}
		return err
	case f.all:
		return env.printResult(results, err)
	}
	return env.printResult(results[0], err)
}

// toVerify has the backups that verify reads.
type toVerify struct {
	backups []catalog.Snapshot // the oldest first
	past    int64              // the revision that --at names, or 0
	point   state.Point        // of past
	earlier bool               // past is only the last known state before that of --at
	listErr error              // why further backups or copies may exist
}

// chooseToVerify returns the backups that the arguments and flags name.
func chooseToVerify(ctx context.Context, t *target, repo *repository.Repository, args []string,
	f verifyFlags) (c toVerify, err error) {
	if f.all { // without any backup, it fails as for the latest
		if c.backups, c.listErr = repo.Snapshots(ctx); len(c.backups) > 0 {
			for _, doubt := range (&state.Finder{Snaps: c.backups, Unlisted: c.listErr}).Doubts(repo.Stores()) {
				t.printNote("%s", doubt)
			}
			return c, nil
		}
	}
	r := state.Request{At: f.at, Stored: true, Whole: f.at == "", Damaged: true}
	if len(args) == 2 {
		r.At = args[1]
	}
	finder, point, err := t.findPointIn(ctx, repo, r)
	if err != nil {
		return c, err
	}
	finder.Close()
	one := point.Backup
	c.point = point
	c.backups, c.past, c.earlier = []catalog.Snapshot{one}, point.Revision, !point.Exact()
	if len(one.Stores) < len(repo.Stores()) { // the others do not have it, or do not answer
		c.listErr = finder.Unlisted
	}
	return c, nil
}

// verifyEach verifies the chosen backups, the newest first, and shows each result.
func verifyEach(ctx context.Context, t *target, repo *repository.Repository, chosen toVerify,
	f verifyFlags) ([]backup.Verification, error) {
	o := backup.VerifyOptions{Repository: repo, Spool: t.spool(), Version: t.build.Version, Host: hostname(),
		User: username(),
		Log:  t.log(), Deep: deepCheck(t, chosen)}
	var errs []error
	if chosen.listErr != nil {
		errs = append(errs, fmt.Errorf("%w: %w", backup.ErrPartial, chosen.listErr))
	}
	results := []backup.Verification{}
	for _, snap := range slices.Backward(chosen.backups) {
		if ctx.Err() != nil {
			break
		}
		o.Scope, o.Progress = verifyScope(t, snap, f.deep), t.reporter
		result, err := backup.Verify(ctx, snap, o)
		if err == nil && chosen.past > snap.Revision { // apart from Verify, because a failure must not mark the backup
			err = serveCaptured(ctx, t, chosen.point)
			result.OK = err == nil
		}
		t.reporter.Close()
		if f.all && errors.Is(err, backup.ErrGone) {
			t.printNote("%v", err)
			continue
		}
		results = append(results, result)
		errs = append(errs, err)
		if !t.json() && ctx.Err() == nil { // an interrupted result has no meaning
			showVerification(t.app, result, err)
		}
	}
	return results, errors.Join(errs...)
}

// verifyScope returns how much of a backup can be verified.
func verifyScope(t *target, snap catalog.Snapshot, deep bool) backup.Scope {
	switch {
	case deep:
		return backup.ScopeDeep
	case snap.Encrypted && t.cluster.IdentityFile == "":
		t.printNote("%s: encrypted, and there is no identity_file: only the stored bytes are compared", snap.ID)
		return backup.ScopeStored
	}
	return backup.ScopeFull
}

// deepCheck returns the function that starts an etcd on the database of a backup, and returns the hash that it serves.
// If --at names a past revision of the backup, etcd must also serve this revision.
func deepCheck(t *target, c toVerify) func(context.Context, *os.File, catalog.Manifest) (catalog.HashKV, error) {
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
func serveCaptured(ctx context.Context, t *target, p state.Point) error {
	file, err := t.spool().Create(p.Size)
	if err != nil {
		return err
	}
	defer file.Close()
	if _, err := state.Open(ctx, p, file, state.OpenOptions{Progress: barsOnly{Reporter: t.reporter}}); err != nil {
		return err
	}
	return servePast(ctx, t, file, p.Revision)
}

// servePast compares what an etcd on the database serves at a past revision with what the database contains.
func servePast(ctx context.Context, t *target, db *os.File, revision int64) error {
	want, err := dbfile.CheckInChild(ctx, db, dbfile.CheckOptions{Unhashed: true, Revision: revision})
	if err != nil {
		return err
	}
	if _, err := db.Seek(0, 0); err != nil {
		return err
	}
	served, err := trial.Serve(ctx, string(t.cfg.SpoolDir), db, revision)
	if err != nil {
		return err
	}
	if dbfile.HashKV(served.Hash) != want.HashKV {
		return fmt.Errorf("%w: etcd serves %+v at the past revision, but the database has %+v", backup.ErrVerify,
			served.Hash, want.HashKV)
	}
	t.printNote("revision %d: etcd serves hash %08x for %d keys, as the database has them", revision, want.HashKV.Hash,
		want.Keys)
	return nil
}

// serveBackup returns the hash that an etcd serves on the database of a backup.
func serveBackup(ctx context.Context, t *target, db *os.File, m catalog.Manifest) (catalog.HashKV, error) {
	if _, err := db.Seek(0, 0); err != nil {
		return catalog.HashKV{}, err
	}
	served, err := trial.Serve(ctx, string(t.cfg.SpoolDir), db, m.Revision)
	return catalog.HashKV(served.Hash), err
}

func showVerification(a *app, v backup.Verification, err error) {
	verdict := "ok"
	switch {
	case errors.Is(err, backup.ErrVerify):
		verdict = "NOT OK"
	case !v.OK: // a store that does not answer, a key that does not fit
		verdict = "UNKNOWN"
	}
	fmt.Fprintf(a.out, "%s: %s (%s)\n", v.ID, verdict, v.Scope)
	for _, c := range v.Checks {
		switch {
		case !c.OK:
			fmt.Fprintf(a.prose(a.out), "  NO %s\n", safetext.Unproven(c.Name, c.Detail))
		case a.isDetailed():
			fmt.Fprintf(a.out, "  ok %s: %s\n", c.Name, c.Detail)
		}
	}
}

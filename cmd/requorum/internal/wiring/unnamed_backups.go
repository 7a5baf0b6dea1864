package wiring

import (
	"context"
	"fmt"
	"log/slog"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/requorum/requorum/agents"
	"github.com/requorum/requorum/cmd/requorum/internal/cli"
	"github.com/requorum/requorum/internal/app/config"
	"github.com/requorum/requorum/internal/app/setup"
	"github.com/requorum/requorum/internal/history/state"
	"github.com/requorum/requorum/internal/text/advice"
	"github.com/requorum/requorum/restore"
	"github.com/requorum/requorum/storage"
	"github.com/requorum/requorum/storage/catalog"
	"github.com/requorum/requorum/storage/repository"
)

// This file is about a cron job or serve from before init. It names no cluster, so it stores the same etcd as default,
// where the configuration does not look.

// unnamedWait limits the search for such backups, which must not delay a restore.
const unnamedWait = 3 * time.Second

// UnnamedRepository returns the backups of the cluster default in the stores of t. It returns nil if the configuration
// has them as a cluster of its own, or if no store is known to have any.
func UnnamedRepository(ctx context.Context, t *Target) *repository.Repository {
	hasDefaultPath := func(cl *config.Cluster) bool { return cl.Path == config.DefaultCluster }
	if slices.ContainsFunc(t.Config.Sorted(), hasDefaultPath) {
		return nil
	}

	own, err := t.RepositoryOptions(ctx)
	hasUnnamed := func(s repository.Named) bool { return hasObject(ctx, s.Store, config.DefaultCluster+"/") }
	if err != nil || !slices.ContainsFunc(own.Stores, hasUnnamed) {
		return nil
	}

	repo, _ := repository.New(repository.Options{ // the command reports what is wrong with the stores
		Cluster: config.DefaultCluster, Stores: own.Stores, Log: slog.New(slog.DiscardHandler),
	})
	return repo
}

// hasObject reports whether a store is known to have an object with a prefix. It needs one request.
func hasObject(ctx context.Context, s storage.Store, prefix string) bool {
	for _, err := range s.List(ctx, prefix, "") {
		return err == nil
	}
	return false
}

// A storedState is the newest state in a repository, as far as its listings show it. Nothing of it was downloaded.
type storedState struct {
	backup   catalog.Manifest
	revision int64 // that of the backup, or of the last captured change after it
	time     time.Time
}

// HasUnnamedJob reports whether the cluster default has a state of this etcd from after the last backup of t.
func HasUnnamedJob(ctx context.Context, t *Target) bool {
	unnamed, own, ok := findNewestOfBoth(ctx, t)
	return ok && unnamed.time.After(own.backup.Time)
}

// FindLaterUnnamed prepares the warning and the refusal below, if the flags ask for the newest state of the cluster. It
// must precede a restore, which begins a new history.
func FindLaterUnnamed(ctx context.Context, t *Target, f RestoreFlags) {
	namesState := f.At != "" || f.Before != "" || strings.HasPrefix(f.From, "file:")
	if namesState || f.As != "" {
		return
	}

	// An etcd that was emptied can have had a higher revision before.
	unnamed, own, ok := findNewestOfBoth(ctx, t)
	if ok && unnamed.revision > own.revision && !unnamed.time.Before(own.backup.Time) {
		t.laterUnnamed = &unnamed
	}
}

// WarnOfLaterUnnamed warns, also with --quiet, if the cluster default has writes of this etcd after the revision that
// is restored. flags are what a restore of that state needs besides its source.
func WarnOfLaterUnnamed(t *Target, restored int64, flags ...advice.Flag) {
	later := t.laterUnnamed
	if later == nil || later.revision <= restored {
		return
	}

	useFile := advice.Run("restore", t.Cluster.Name).With(advice.From("file:" + later.file())).With(flags...)
	fmt.Fprintf(t.Prose(t.Err), "warning: %s. To restore the later state instead, run these commands. Then delete "+
		"the file, which is not encrypted.\n  %s\n  %s\n", later.describe(restored), later.export(t),
		t.Spell(useFile.Command))
}

// RefuseLaterUnnamed is [WarnOfLaterUnnamed] for a restore into a data dir, which asks nothing and has no rollback.
func RefuseLaterUnnamed(t *Target, plan restore.Plan) error {
	later, restored := t.laterUnnamed, plan.Source.Revision
	if later == nil || later.revision <= restored {
		return nil
	}

	// A snapshot file does not show the version of etcd.
	useFile := advice.Repeat(advice.From("file:" + later.file())).
		With(advice.Each("--target-version", plan.TargetVersion)...)
	useLater := advice.Paste(later.export(t).String()).
		Keeping(fmt.Sprint("the writes up to revision ", later.revision)).
		Noting("writes a file that is not encrypted; delete it after the restore")
	useLater.Then = &useFile

	useOwn := advice.Repeat(advice.At(strconv.FormatInt(restored, 10))).Losing(advice.WritesAfter(restored))
	return agents.Refusal{What: later.describe(restored), Risk: "these writes are lost"}.Offering(useLater, useOwn)
}

func (s storedState) describe(restored int64) string {
	return fmt.Sprintf("a job without this configuration has stored later writes of this etcd, as cluster %q. They "+
		"reach revision %d, and this restore only %d", config.DefaultCluster, s.revision, restored)
}

// file returns the name for the exported state. It has the revision, so that no file of an earlier outage is restored.
func (s storedState) file() string { return fmt.Sprintf("revision-%d.db", s.revision) }

// export returns the command that writes the state to a file. It names the state, because the job may store more.
func (s storedState) export(t *Target) advice.Choice {
	at := s.backup.ID
	if s.revision > s.backup.Revision {
		// A revision would be searched for in the history that the restore begins. The time is rounded down.
		at = s.time.Add(time.Second).UTC().Format(time.RFC3339)
	}

	command := advice.Run("export", config.DefaultCluster).With(advice.At(at)).With(advice.Each("-f", s.file())...)
	for _, name := range t.Cluster.Stores {
		command = command.With(advice.Each("--store", t.Config.Stores[name].URL())...)
	}
	if !s.backup.Sealed() {
		return command
	}

	key := "KEY_FILE_OF_THAT_JOB"
	canDecrypt := func(r config.Recipient) bool { return slices.Contains(s.backup.Recipients, string(r)) }
	if t.Cluster.IdentityFile != "" && slices.ContainsFunc(t.Cluster.Recipients, canDecrypt) {
		key = string(t.Cluster.IdentityFile)
	}

	// A key file can name signers, and flags sign nothing.
	return command.With(advice.Each("--identity-file", key)...).With(advice.Switch("--allow-unsigned"))
}

// findNewestOfBoth returns the newest states of the cluster default and of t. It reports whether both are known, and
// are of the same etcd.
func findNewestOfBoth(ctx context.Context, t *Target) (unnamed, own storedState, ok bool) {
	ctx, cancel := context.WithTimeout(ctx, unnamedWait)
	defer cancel()

	repo := UnnamedRepository(ctx, t)
	if repo == nil {
		return unnamed, own, false
	}
	unnamed, err := findNewest(ctx, repo)
	if err != nil {
		return unnamed, own, false
	}

	if repo, err = t.Repository(ctx); err != nil {
		return unnamed, own, false
	}
	own, err = findNewest(ctx, repo)
	return unnamed, own, err == nil && setup.AreOfOneCluster(unnamed.backup, own.backup)
}

func findNewest(ctx context.Context, repo *repository.Repository) (storedState, error) {
	finder := state.Load(ctx, repo, cli.Now())
	latest, _, err := catalog.Find(finder.Lines, finder.Snaps, "latest", finder.Now)
	if err != nil {
		return storedState{}, err
	}
	backup, err := repo.Manifest(ctx, latest)
	if err != nil {
		return storedState{}, err
	}

	if end := finder.Captured(ctx, latest.Revision).End(latest.Line, finder.Snaps); end.Last > latest.Revision {
		return storedState{backup: backup, revision: end.Last, time: end.Time}, nil
	}
	return storedState{backup: backup, revision: latest.Revision, time: backup.Time}, nil
}

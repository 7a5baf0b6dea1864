package wiring

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/requorum/requorum/agents"
	"github.com/requorum/requorum/cmd/requorum/internal/cli"
	"github.com/requorum/requorum/internal/app/config"
	"github.com/requorum/requorum/internal/history/state"
	"github.com/requorum/requorum/internal/text/advice"
	"github.com/requorum/requorum/restore"
)

// This file keeps a restore from silently ignoring the later writes that a job from before init has stored.

// FindLaterUnnamed prepares the warning and the refusal below, if the flags ask for the newest state or a moment. It
// must precede a restore, which begins a new history.
func FindLaterUnnamed(ctx context.Context, t *Target, f RestoreFlags) {
	ref, _ := state.ParseRef(f.At, cli.Now()) // what it cannot read has no moment
	namesPoint := f.At != "" && ref.Moment.IsZero()
	if namesPoint || f.Before != "" || strings.HasPrefix(f.From, "file:") || f.As != "" {
		return
	}

	// An etcd that was emptied can have had a higher revision before.
	unnamed, own, ok := findNewestOfBoth(ctx, t, ref.Moment)
	if ok && unnamed.revision > own.revision && !unnamed.time.Before(own.backup.Time) {
		t.laterUnnamed = &unnamed
	}
}

// WarnOfLaterUnnamed warns, also with --quiet, if the cluster default has writes of this etcd after the revision that
// is restored. over has the flags that a restore of the later state needs.
func WarnOfLaterUnnamed(t *Target, restored int64, over restore.Request) {
	later := t.laterUnnamed
	if later == nil || later.revision <= restored {
		return
	}

	useFile := advice.Run("restore", t.Cluster.Name).With(advice.From("file:" + later.file()))
	if over.ReplaceHealthy {
		useFile = useFile.With(advice.Flag{Name: "--replace-healthy", Value: t.Cluster.Name})
	}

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
	ofFile := []advice.Flag{advice.From("file:" + later.file()), {Name: "--target-version", Value: plan.TargetVersion}}
	useFile := advice.Paste(t.Repeat(ofFile, "at"))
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

// export returns the command that writes the state to a file.
func (s storedState) export(t *Target) advice.Choice {
	command := advice.Run("export", config.DefaultCluster).With(advice.At(s.ref)).With(advice.Each("-f", s.file())...)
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

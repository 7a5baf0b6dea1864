package wiring

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/requorum/requorum/agents"
	"github.com/requorum/requorum/cmd/requorum/internal/cli"
	"github.com/requorum/requorum/internal/app/config"
	"github.com/requorum/requorum/internal/app/setup"
	"github.com/requorum/requorum/internal/history/state"
	"github.com/requorum/requorum/internal/store/changes"
	"github.com/requorum/requorum/internal/text/advice"
	"github.com/requorum/requorum/restore"
	"github.com/requorum/requorum/storage/catalog"
)

// This file keeps a restore from silently ignoring later writes: those that another job has stored of the same etcd,
// and those in a queue that this user cannot read.

// FindLaterWrites prepares [WarnOfLaterWrites] and [RefuseLaterWrites], if the flags ask for the newest state, the
// newest backup or a moment. It must precede a restore, which begins a new history.
func FindLaterWrites(ctx context.Context, t *Target, f RestoreFlags) {
	ref, _ := state.ParseRef(f.At, cli.Now()) // what it cannot read has no moment
	namesBackup := catalog.CheckID(catalog.KindBackup, f.At) == nil
	namesPoint := f.At != "" && ref.Moment.IsZero() && !namesBackup
	if namesPoint || f.Before != "" || strings.HasPrefix(f.From, "file:") || f.As != "" {
		return
	}

	ctx, cancel := context.WithTimeout(ctx, searchWait)
	defer cancel()
	warnOfClosedQueue(ctx, t)

	own, others := findStatesOfEtcd(ctx, t, openOtherPaths(ctx, t), ref.Moment)
	if namesBackup && f.At != own.backup.ID {
		return
	}

	later := slices.DeleteFunc(others, func(s storedState) bool {
		// An etcd that was emptied can have had a higher revision before.
		return s.revision <= own.revision || s.time.Before(own.backup.Time)
	})
	if len(later) > 0 {
		t.laterWrites = new(slices.MaxFunc(later, func(a, b storedState) int {
			return cmp.Or(cmp.Compare(a.likeness, b.likeness), cmp.Compare(a.revision, b.revision))
		}))
		t.namesBackup = namesBackup
	}
}

// warnOfClosedQueue warns a call by flags, also with --quiet, if this machine has taken the backups, and this user
// cannot look into the queue of its service. It is no refusal, because the queue is usually empty, and it is kept.
func warnOfClosedQueue(ctx context.Context, t *Target) {
	queue := changes.QueueIn(config.SystemSpool, t.Cluster.Name)
	if configured := ConfiguredHere(t); configured != nil {
		queue = QueueOf(configured)
	}
	if !t.IsByFlags() || !queue.IsClosed() {
		return
	}

	repo, err := t.Repository(ctx)
	if err != nil {
		return
	}
	newest, err := findNewest(ctx, repo, time.Time{})
	if err != nil || !newest.backup.IsFromConfiguration() || newest.backup.Host != Hostname() {
		return
	}

	fmt.Fprintf(t.Prose(t.Err), "warning: you may not read %s, where the service keeps the writes that it could not "+
		"store. If the store was unreachable before the outage, restore as root, or those writes are missing.\n", queue)
}

// WarnOfLaterWrites warns, also with --quiet, if another cluster in the stores has writes of this etcd after the
// revision that is restored. over has the flags that a restore of the later state needs.
func WarnOfLaterWrites(t *Target, restored int64, over restore.Request) {
	later := t.laterWrites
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

// RefuseLaterWrites is [WarnOfLaterWrites] for a restore into a data dir, which asks nothing and has no rollback. It
// only warns of a cluster that is just alike, because many installations from one template can share a store, and if a
// person has named the backup.
func RefuseLaterWrites(t *Target, plan restore.Plan) error {
	later, restored := t.laterWrites, plan.Source.Revision
	if later == nil || later.revision <= restored {
		return nil
	}

	useLater := later.offerRestore(t, plan)
	if later.likeness == setup.Alike || t.namesBackup {
		commands := useLater.String()
		if useLater.Then != nil {
			commands += "\n  " + useLater.Then.String()
		}
		fmt.Fprintf(t.Prose(t.Err), "warning: %s. To restore those writes instead, empty the data dir, and run:\n  %s\n",
			later.describe(restored), commands)
		return nil
	}

	useLater = useLater.Keeping(fmt.Sprint("the writes up to revision ", later.revision))
	useOwn := advice.Repeat(advice.At(strconv.FormatInt(restored, 10))).Losing(advice.WritesAfter(restored))
	return agents.Refusal{What: later.describe(restored), Risk: "these writes are lost"}.Offering(useLater, useOwn)
}

// offerRestore returns the present call for this state. Flags can name its cluster; a configuration needs a file.
func (s storedState) offerRestore(t *Target, plan restore.Plan) advice.Choice {
	isChosenByName := t.IsByFlags() && t.Cluster.Path == t.Cluster.Name && config.IsName(s.path) && !t.namesBackup
	if renamed, ok := t.RepeatWithOtherCluster(t.Cluster.Name, s.path); ok && isChosenByName {
		return renamed
	}

	// A snapshot file does not show the version of etcd.
	ofFile := []advice.Flag{advice.From("file:" + s.file()), {Name: "--target-version", Value: plan.TargetVersion}}
	useFile := advice.Paste(t.Repeat(ofFile, "at"))

	export := advice.Paste(s.export(t).String()).Noting("writes a file that is not encrypted; delete it after the restore")
	export.Then = &useFile
	return export
}

func (s storedState) describe(restored int64) string {
	if s.likeness == setup.Alike {
		return fmt.Sprintf("cluster %q, which the machine %q backs up, has the same members, so it may be this etcd. Its "+
			"writes reach revision %d, and this restore only %d", s.path, s.backup.Host, s.revision, restored)
	}
	return fmt.Sprintf("another job has stored later writes of this etcd, as cluster %q. They reach revision %d, and "+
		"this restore only %d", s.path, s.revision, restored)
}

// file returns the name for the exported state. It has the revision, so that no file of an earlier outage is restored.
func (s storedState) file() string { return fmt.Sprintf("revision-%d.db", s.revision) }

// export returns the command that writes the state to a file.
func (s storedState) export(t *Target) advice.Choice {
	command := advice.Run("export", s.path)
	if !config.IsName(s.path) {
		command = advice.Run("export", s.backup.Cluster).With(advice.Each("--path", s.path)...)
	}

	command = command.With(advice.At(s.ref)).With(advice.Each("-f", s.file())...)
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

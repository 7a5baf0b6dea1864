package restore

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"time"

	"github.com/requorum/requorum/internal/dbfile"
	"github.com/requorum/requorum/internal/disk"
	"github.com/requorum/requorum/internal/history"
	"github.com/requorum/requorum/internal/message"
	"github.com/requorum/requorum/restore/hostapi"
	"github.com/requorum/requorum/storage/catalog"
	"github.com/requorum/requorum/storage/repository"
)

// discard removes the staged dirs, which may have the last copy of the source.
func (x *execution) discard(ctx context.Context) error {
	if err := x.keepLastCopy(ctx); err != nil {
		return err
	}
	if _, err := os.Stat(x.spool.keptFile(x.plan.Run)); err == nil {
		x.addNote("%s has the last copy of the run's source", x.spool.keptFile(x.plan.Run))
	}
	return x.applyAll(ctx, hostapi.ActDiscard)
}

// keepLastCopy moves the prepared database of a run that is given up out of the sweep's reach, unless its source is
// known to be still there. It returns an error if there is a copy that it cannot keep.
func (x *execution) keepLastCopy(ctx context.Context) error {
	ctx = context.WithoutCancel(ctx)
	if x.plan.Prepared == nil || x.plan.Source.Kind == FromEmpty || x.plan.retires() || x.Sandbox || x.hasSource(ctx) {
		return nil
	}
	kept := x.spool.keptFile(x.plan.Run)
	if os.Rename(x.spool.file(x.plan.Run, "db"), kept) != nil {
		if found, err := x.fetchStaged(ctx, kept); !found {
			return err
		}
	}
	x.Progress.Say("warning: the source of the plan, %s %s, has changed or is gone. What it had is kept in plain text "+
		"in %s: save it with %s, and remove it", x.plan.Source.Kind, x.plan.Source.ID, kept,
		x.commandLine("import", message.QuoteCommand(kept)))
	return nil
}

// fetchStaged copies the prepared database back from a member, and reports whether one still has it.
func (x *execution) fetchStaged(ctx context.Context, path string) (found bool, err error) {
	states, _, err := x.fleet.inspectHosts(ctx, x.plan.Run, false, true)
	targets := x.targets()
	i := slices.IndexFunc(targets, func(m hostapi.Placed) bool { return states[m.Name].Intact && !isNew(states[m.Name]) })
	if err != nil || i < 0 {
		return false, err
	}
	f, err := disk.CreatePending(path)
	if err == nil {
		defer f.Close()
		err = targets[i].On.Fetch(ctx, hostapi.FetchRequest{Member: targets[i].Member, Before: x.plan.Run, Staged: true}, f)
	}
	if err == nil {
		err = f.Sync()
	}
	if err == nil {
		_ = os.Remove(path) // of an earlier attempt; Publish reports one that stays
		err = f.Publish(path)
	}
	if err != nil {
		return false, fmt.Errorf("the source of the plan is gone, and its last copy cannot be kept in spool_dir: %w", err)
	}
	return true, nil
}

// hasSource reports whether the source of the plan is found again, with all that it had.
func (x *execution) hasSource(ctx context.Context) bool {
	ctx, cancel := context.WithTimeout(ctx, 10*time.Second)
	defer cancel()
	src := x.plan.Source
	switch src.Kind {
	case history.KindFile:
		_, modified, err := dbfile.UserFile{Path: src.ID}.Stat()
		return err == nil && !modified.After(x.plan.Started)
	case history.KindStore:
		if src.Captured > 0 {
			if _, err := x.archive.reloadBackup(ctx, src, ""); err != nil {
				return false
			}
		}
		snaps := history.Load(ctx, x.backupRepository()).Snaps // no answer is unknown
		return slices.ContainsFunc(snaps, func(s catalog.Snapshot) bool {
			return s.ID == src.ID && !s.Failed() && !x.archive.isDamagedBackup(ctx, s)
		})
	case "before":
		disks, _, _ := x.disks.survivors(ctx, nil, src.ID)
		return slices.ContainsFunc(disks, func(s history.Disk) bool { return s.KeptBy != "" && s.Log.Index >= src.Index })
	}
	holder, _, err := x.disks.watchedCluster(x.plan)
	if err != nil {
		return false
	}
	disks, _, _ := holder.survivors(ctx, nil, "")
	return slices.ContainsFunc(disks, func(s history.Disk) bool {
		seen, now := history.RaftLog(x.plan.Disks[s.Name]), s.Log
		// A member that restarts empty can reach the index again, but has other entries, or the first term.
		continues := now.ChangeSum == seen.ChangeSum || now.Term > seen.Term || src.Kind == history.KindCluster
		isReadAlike := (now.Problem == "") == (seen.Problem == "")
		return s.Name == src.ID && isReadAlike && now.ClusterID == seen.ClusterID && continues &&
			now.Compare(seen) >= 0 && !s.IsBehind(src.Revision)
	})
}

// isDamagedBackup reports whether every copy of a backup turns out to be damaged before ctx ends.
func (sb *storedBackups) isDamagedBackup(ctx context.Context, snap catalog.Snapshot) bool {
	repo := sb.backupRepository()
	return !slices.ContainsFunc(snap.Stores, func(store string) bool {
		m, err := repo.Manifest(ctx, snap.In(store))
		if err == nil {
			err = repo.Stored(ctx, snap.In(store), m, nil)
		}
		return !errors.Is(err, repository.ErrVerify)
	})
}

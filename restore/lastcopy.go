package restore

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/requorum/requorum/internal/printed"
	"github.com/requorum/requorum/internal/state"
	"github.com/requorum/requorum/storage/catalog"
)

// keepLastCopy moves the prepared database of a run that is given up out of the sweep's reach, unless its source is
// known to be still there.
func (x *execution) keepLastCopy(ctx context.Context) {
	if x.plan.Prepared == nil || x.plan.Source.Kind == FromEmpty || x.Sandbox {
		return
	}
	ctx = context.WithoutCancel(ctx)
	if x.hasSource(ctx) {
		return
	}
	kept := filepath.Join(x.SpoolDir, "kept-"+x.plan.Run+".db")
	if os.Rename(x.spoolFile(x.plan.Run, "db"), kept) != nil {
		if err := x.fetchStaged(ctx, kept); err != nil {
			x.Progress.Say("warning: the source of the plan has changed or is gone, and no copy could be kept: %v", err)
			return
		}
	}
	x.Progress.Say("warning: the source of the plan, %s %s, has changed or is gone. What it had is kept in plain text "+
		"in %s: save it with %s, and remove it", x.plan.Source.Kind, x.plan.Source.ID, kept,
		x.commandLine("import", printed.Command(kept)))
}

// fetchStaged copies the prepared database back from a member on this machine, which has taken it out of the spool.
func (x *execution) fetchStaged(ctx context.Context, path string) error {
	targets := x.targets()
	i := slices.IndexFunc(targets, func(m Placed) bool { return m.Host == HostLocal })
	if i < 0 {
		return errors.New("the spool of this machine has none")
	}
	f, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return err
	}
	err = targets[i].On.Fetch(ctx, FetchRequest{Member: targets[i].Member, Before: x.plan.Run, Staged: true}, f)
	if err = errors.Join(err, f.Sync(), f.Close()); err != nil {
		return errors.Join(err, os.Remove(path))
	}
	return nil
}

// hasSource reports whether the source of the plan is found again, with all that it had.
func (x *execution) hasSource(ctx context.Context) bool {
	ctx, cancel := context.WithTimeout(ctx, 10*time.Second)
	defer cancel()
	src := x.plan.Source
	switch src.Kind {
	case state.KindFile:
		info, err := os.Stat(src.ID)
		return err == nil && !info.ModTime().After(x.plan.Started)
	case state.KindStore:
		snaps, _ := x.backupRepository().Snapshots(ctx) // no answer is unknown
		return slices.ContainsFunc(snaps, func(s catalog.Snapshot) bool { return s.ID == src.ID && !s.Failed() })
	case "before":
		disks, _, _ := x.survivors(ctx, nil, src.ID)
		return slices.ContainsFunc(disks, func(s survivor) bool { return s.from != "" && s.log.Index >= src.Index })
	}
	holder, _, err := x.watchedCluster(x.plan)
	if err != nil {
		return false
	}
	disks, _, _ := holder.survivors(ctx, nil, "")
	return slices.ContainsFunc(disks, func(s survivor) bool {
		seen, now := x.plan.Disks[s.Name], s.log
		// A member that restarts empty can reach the index again, but has other entries, or the first term.
		continues := now.ChangeSum == seen.ChangeSum || now.Term > seen.Term || src.Kind == state.KindCluster
		return s.Name == src.ID && now.Problem == seen.Problem && now.ClusterID == seen.ClusterID && continues &&
			now.compare(seen) >= 0 && s.maxRevision() >= src.Revision
	})
}

package setup

import (
	"cmp"
	"context"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/requorum/requorum/backup"
	"github.com/requorum/requorum/config"
	"github.com/requorum/requorum/internal/archive"
	"github.com/requorum/requorum/internal/disk"
	"github.com/requorum/requorum/internal/history"
	"github.com/requorum/requorum/internal/progress"
	"github.com/requorum/requorum/storage"
)

// probeSpool returns a problem if databases cannot pass through the spool directory. It removes what it creates.
func probeSpool(cfg *config.Config) []config.Problem {
	dir := string(cfg.SpoolDir)
	var missing []string
	for d := dir; ; d = filepath.Dir(d) {
		if _, err := os.Stat(d); !errors.Is(err, fs.ErrNotExist) {
			break
		}
		missing = append(missing, d)
	}
	f, err := backup.Spool{Dir: dir, AllowMemory: cfg.AllowTmpfsSpool}.Create(0)
	if err == nil {
		err = f.Close()
	}
	for _, d := range missing {
		_ = os.Remove(d)
	}
	if err == nil {
		return nil
	}
	p := cfg.At("spool_dir")
	p.What = err.Error()
	return []config.Problem{p}
}

// A storeProbe tries out stores.
type storeProbe struct {
	warn         warnFunc
	needsBackups bool // the credentials of each store must be able to write backups
}

// probeStore returns a problem if a store cannot be listed or written to. Rights for another job than backups are
// a warning: each role may write the records of its runs. users are the clusters whose backups go there.
func (sp storeProbe) probeStore(ctx context.Context, cfg *config.Config, st *config.Store,
	users []clusterProbe) []config.Problem {
	problem := func(err error) []config.Problem {
		p := cfg.At(st.Key())
		p.What = err.Error()
		if e, ok := errors.AsType[*storage.Error](err); ok {
			plain := *e
			plain.Advice = ""
			p.What, p.Advice = progress.DescribeFailure(&plain), e.Advice
		}
		if st.File != nil && st.File.Mounted && errors.Is(err, storage.ErrNoBucket) {
			p.Advice = cmp.Or(p.Advice, "mount its disk")
		}
		return []config.Problem{p}
	}
	s, err := st.OpenRetrying(ctx)
	if err != nil {
		return problem(err)
	}
	for _, err := range s.List(ctx, "lines/", "") {
		if err != nil {
			return problem(err)
		}
		break
	}

	var database int64
	if st.File != nil {
		sp.warnTemporary(ctx, st)
	} else {
		for _, c := range users {
			database = max(database, c.measureDatabase())
		}
	}

	paths := pathsIn(cfg, st.Name)
	switch err := storage.Probe(ctx, s, database); {
	case errors.Is(err, storage.ErrDenied) && !sp.needsBackups && mayRecord(ctx, s, paths):
		sp.warn("these credentials can write records of runs to store %s, but no backups", st.Name)
	case err != nil:
		return problem(err)
	case st.S3 != nil:
		if err := probeConfirmation(ctx, s, paths); err != nil {
			return problem(err)
		}
		sp.warnSweepDenied(ctx, st.Name, s)
	}
	return nil
}

// inspectDir returns what inspect finds out about the directory of a store. It returns the zero value if the store is
// no directory, or if its file system hangs, which probeStore reports.
func inspectDir[T any](ctx context.Context, st *config.Store, inspect func(dir string) T) (found T) {
	if st == nil || st.File == nil {
		return found
	}

	dir := string(st.File.Path)
	found, _ = disk.CallTimed(ctx, disk.NewTimedDir(dir), func() (T, error) { return inspect(dir), nil })
	return found
}

// warnTemporary warns of a directory that does not outlast a reboot.
func (sp storeProbe) warnTemporary(ctx context.Context, st *config.Store) {
	if inspectDir(ctx, st, disk.IsInMemory) {
		sp.warn("store %s is in memory (tmpfs), so a reboot deletes its backups", st.Name)
		return
	}

	if lasting := inspectDir(ctx, st, disk.Lasting); lasting != "" && lasting != string(st.File.Path) {
		sp.warn("store %s is behind a link that a reboot or the end of a process removes: write %s", st.Name, lasting)
	}
}

// warnSameDirectory warns of stores of a cluster that are one directory, through a link or a mount.
func (c clusterProbe) warnSameDirectory(ctx context.Context) {
	dirs := make([]fs.FileInfo, len(c.settings.Stores))
	for i, name := range c.settings.Stores {
		dirs[i] = inspectDir(ctx, c.cfg.Stores[name], func(dir string) fs.FileInfo {
			info, _ := os.Stat(dir) // probeStore reports the error
			return info
		})
		if j := slices.IndexFunc(dirs[:i], func(d fs.FileInfo) bool { return os.SameFile(d, dirs[i]) }); j >= 0 {
			c.warn("the stores %s and %s of %s are one directory, so its backups have no copy", c.settings.Stores[j],
				name, c.Name)
		}
	}
}

// warnStoreInMember warns of a store in the directories of a member on this machine.
func (c clusterProbe) warnStoreInMember(ctx context.Context) {
	resolve := func(path string) string {
		resolved, _ := filepath.EvalSymlinks(path) // one that is not there yet is compared by its name
		return cmp.Or(resolved, path)
	}
	for _, name := range c.settings.Stores {
		store := inspectDir(ctx, c.cfg.Stores[name], resolve)
		for _, m := range c.settings.Members {
			for _, dir := range []config.HostPath{m.DataDir, m.WALDir} {
				if store != "" && m.Host.Local() && dir != "" && disk.IsInside(store, resolve(string(dir))) {
					c.warn("store %s is inside %s of member %s, so its backups are lost with that: move it", name, dir, m.Name)
				}
			}
		}
	}
}

// describeProtection reports whether each bucket refuses deletion, and whether this machine signs.
func (c clusterProbe) describeProtection(ctx context.Context, say func(string, ...any)) {
	if c.settings.CannotSign() {
		c.warn("backups of %s from this machine are not signed: %s", c.Name, archive.AddSigner(c.Name))
	}
	isBucket := func(name string) bool { return c.cfg.Stores[name].File == nil }
	repo, err := c.Repository(ctx)
	if err != nil || !slices.ContainsFunc(c.settings.Stores, isBucket) {
		return
	}
	h := history.Load(ctx, repo)
	if h.SnapsErr != nil {
		c.warn("what the stores protect is unknown: %v", h.SnapsErr)
		return
	}
	for _, v := range repo.Changes().Trust.Views {
		if !isBucket(v.Name) {
			continue
		}

		p := v.ReadProtection(ctx, h.Snaps, time.Now())
		if p.LacksLock {
			c.warn("%s: store %s has the setting lock, but %s", c.Name, v.Name, p.Text)
		} else if len(h.Snaps) > 0 { // before the first backup, there is nothing to protect
			say("%s: store %s %s", c.Name, v.Name, p.Text)
		}
	}
	c.describeJoining(ctx, h, say)
}

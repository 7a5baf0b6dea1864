package configcheck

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
	"github.com/requorum/requorum/internal/app/config"
	"github.com/requorum/requorum/internal/store/trust"
	"github.com/requorum/requorum/internal/sys/disk"
	"github.com/requorum/requorum/storage"
	"github.com/requorum/requorum/storage/catalog"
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

// probeStore returns a problem if a store cannot be listed or written to. Rights for another job than backups are
// a warning: each role may write the records of its runs.
func (o Options) probeStore(ctx context.Context, cfg *config.Config, st *config.Store) []config.Problem {
	problem := func(err error) []config.Problem {
		p := cfg.At(st.Key())
		p.What = err.Error()
		var e *storage.Error
		if errors.As(err, &e) {
			plain := *e
			plain.Advice = ""
			p.What, p.Advice = plain.Error(), e.Advice
		}
		return []config.Problem{p}
	}
	for _, missing := range cfg.DescribeMissingDisks(st.Name) {
		o.Warn("%s", missing)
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
	if st.File != nil {
		if dir := string(st.File.Path); disk.IsInMemory(dir) {
			o.Warn("store %s is in memory (tmpfs), so a reboot deletes its backups", st.Name)
		} else if lasting := disk.Lasting(dir); lasting != dir {
			o.Warn("store %s is behind a link that a reboot or the end of a process removes: write %s", st.Name, lasting)
		}
	}
	if err = storage.Probe(ctx, s); errors.Is(err, storage.ErrDenied) && mayRecord(ctx, cfg, st.Name, s) {
		o.Warn("these credentials can write records of runs to store %s, but no backups", st.Name)
	} else if err != nil {
		return problem(err)
	}
	return nil
}

// warnSameDirectory warns of stores of a cluster that are one directory, through a link or a mount.
func (c clusterProbe) warnSameDirectory() {
	dirs := make([]fs.FileInfo, len(c.settings.Stores))
	for i, name := range c.settings.Stores {
		if s := c.cfg.Stores[name]; s != nil && s.File != nil {
			dirs[i], _ = os.Stat(string(s.File.Path)) // probeStore reports the error
		}
		if j := slices.IndexFunc(dirs[:i], func(d fs.FileInfo) bool { return os.SameFile(d, dirs[i]) }); j >= 0 {
			c.warn("the stores %s and %s of %s are one directory, so its backups have no copy", c.settings.Stores[j],
				name, c.Name)
		}
	}
}

// warnStoreInMember warns of a store in the directories of a member on this machine.
func (c clusterProbe) warnStoreInMember() {
	resolve := func(path string) string {
		resolved, _ := filepath.EvalSymlinks(path) // one that is not there yet is compared by its name
		return cmp.Or(resolved, path)
	}
	for _, name := range c.settings.Stores {
		s := c.cfg.Stores[name]
		for _, m := range c.settings.Members {
			for _, dir := range []config.HostPath{m.DataDir, m.WALDir} {
				if s != nil && s.File != nil && m.Host.Local() && dir != "" &&
					disk.IsInside(resolve(string(s.File.Path)), resolve(string(dir))) {
					c.warn("store %s is inside %s of member %s, so its backups are lost with that: move it", name, dir, m.Name)
				}
			}
		}
	}
}

// mayRecord reports whether a store accepts the records of a cluster that uses it.
func mayRecord(ctx context.Context, cfg *config.Config, name string, s storage.Store) bool {
	p, ok := s.(interface {
		ProbeAt(ctx context.Context, key string) error
	})
	return ok && slices.ContainsFunc(cfg.Sorted(), func(cl *config.Cluster) bool {
		return slices.Contains(cl.Stores, name) &&
			p.ProbeAt(ctx, cmp.Or(cl.Path, cl.Name)+"/"+catalog.RunsPrefix+storage.ProbeKey) == nil
	})
}

// describeProtection reports whether each bucket refuses deletion, and whether this machine signs.
func (c clusterProbe) describeProtection(ctx context.Context, say func(string, ...any)) {
	if c.settings.CannotSign() {
		c.warn("backups of %s from this machine are not signed: %s", c.Name, trust.AddSigner(c.Name))
	}
	isBucket := func(name string) bool { return c.cfg.Stores[name].File == nil }
	repo, err := c.Repository(ctx)
	if err != nil || !slices.ContainsFunc(c.settings.Stores, isBucket) {
		return
	}
	snaps, err := repo.Snapshots(ctx)
	if err != nil {
		c.warn("what the stores protect is unknown: %v", err)
		return
	}
	for _, v := range repo.Changes().Trust.Views {
		if !isBucket(v.Name) {
			continue
		}

		p := v.ReadProtection(ctx, snaps, time.Now())
		if p.LacksLock {
			c.warn("%s: store %s has the setting lock, but %s", c.Name, v.Name, p.Text)
		} else {
			say("%s: store %s %s", c.Name, v.Name, p.Text)
		}
	}
}

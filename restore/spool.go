package restore

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/requorum/requorum/internal/etcd/dbfile"
	"github.com/requorum/requorum/internal/history/state"
	"github.com/requorum/requorum/internal/k8s/kubeadm"
	"github.com/requorum/requorum/internal/store/progress"
	"github.com/requorum/requorum/internal/sys/disk"
	"github.com/requorum/requorum/internal/sys/flock"
	"github.com/requorum/requorum/storage/catalog"
)

// spoolFile returns the path of a run's file in the spool. The one of kind "lock" is claimed while a process works on
// the run.
func spoolFile(dir, run, kind string) string { return filepath.Join(dir, "restore-"+run+"."+kind) }

func (r *restoration) spoolFile(run, kind string) string { return spoolFile(r.SpoolDir, run, kind) }

// removeSpool removes the run's files from the spool.
func (r *restoration) removeSpool(run string) error { return removeSpool(r.SpoolDir, run) }

func removeSpool(dir, run string) error {
	for _, kind := range []string{"replay", "db", "db" + dbfile.PartSuffix, "lock"} {
		if err := os.RemoveAll(spoolFile(dir, run, kind)); err != nil {
			return fmt.Errorf("remove the prepared database from the spool: %w", err)
		}
	}
	return nil
}

// Sweep removes databases in plain text from the spool directory dir: those of runs that no process works on, except
// the runs in keep. An unfinished run prepares its database again if it needs it.
func Sweep(dir string, log *slog.Logger, keep ...string) {
	flock.Sweep(dir, "restore-*.lock", func(lock string) {
		run := strings.TrimSuffix(strings.TrimPrefix(filepath.Base(lock), "restore-"), ".lock")
		for _, k := range keep {
			if run == k {
				return
			}
		}
		if err := removeSpool(dir, run); err != nil {
			log.Warn("sweep the spool", "error", err)
		}
	})
}

// sweepSpool is Sweep for a command that may resume the latest run on the hosts: it keeps the database of an unfinished
// run.
func (r *restoration) sweepSpool(last *HostRun) {
	if last != nil && !last.Ended {
		Sweep(r.SpoolDir, r.Log, last.Plan.Run)
		return
	}
	Sweep(r.SpoolDir, r.Log)
}

// lockSpool marks the run as active until the returned file is closed or the process ends.
func (r *restoration) lockSpool(run string) (*os.File, error) {
	if err := disk.MkdirAll(r.SpoolDir); err != nil {
		return nil, fmt.Errorf("make the spool directory: %w", err)
	}
	f, err := flock.File(r.spoolFile(run, "lock"))
	if errors.Is(err, flock.ErrHeld) {
		return nil, fmt.Errorf("another process works on run %s: %w", run, err)
	}
	if err != nil {
		return nil, fmt.Errorf("lock the run's files in the spool: %w", err)
	}
	return f, nil
}

// openInSpool opens the point of a source in the run's file in the spool.
func (r *restoration) openInSpool(ctx context.Context, run string, src *databaseSource) (*preparedFile, *state.Database,
	error) {
	lock, err := r.lockSpool(run)
	if err != nil {
		return nil, nil, err
	}
	f, err := os.OpenFile(r.spoolFile(run, "db"), os.O_RDWR|os.O_CREATE|os.O_TRUNC, 0o600)
	if err != nil {
		return nil, nil, errors.Join(fmt.Errorf("make a file in the spool: %w", err), lock.Close())
	}
	fail := func(err error) (*preparedFile, *state.Database, error) {
		return nil, nil, errors.Join(err, f.Close(), r.removeSpool(run), lock.Close())
	}
	if free, err := disk.Free(r.SpoolDir); err == nil && src.from.Size > 0 && free < 2*src.from.Size+(64<<20) {
		// One is started on, to predict.
		return fail(fmt.Errorf("spool_dir %s has %s free, twice the database (%s) passes through it: free some, "+
			"or choose another spool_dir", r.SpoolDir, catalog.Size(free), catalog.Size(src.from.Size)))
	}
	selected := r.selection()
	selected.Suffixes = append(selected.Suffixes, kubeadm.Marker)
	db, err := state.Open(ctx, state.Point{Source: src.from, Revision: src.Revision, Past: src.Past}, f,
		state.OpenOptions{Progress: r.Progress, Select: selected})
	if err != nil {
		return fail(err)
	}
	p := &preparedFile{path: f.Name(), index: db.State.Index, lock: lock}
	if r.Finder != nil {
		if p.found, p.warnings, err = r.Finder.Find(ctx, db); err != nil {
			return fail(err)
		}
	}
	if err := f.Close(); err != nil {
		return fail(fmt.Errorf("close the database in the spool: %w", err))
	}
	return p, db, nil
}

// createProbe returns a file without a name, for a database in which a point is searched. The lock keeps a sweep from
// the directory in which the database of a disk is recovered, and lets it remove this directory after a crash.
func (r *restoration) createProbe(int64) (*os.File, error) {
	if r.probe.lock == nil {
		run := catalog.NewID(catalog.KindRun)
		lock, err := r.lockSpool(run)
		if err != nil {
			return nil, err
		}
		r.probe.run, r.probe.lock = run, lock
	}
	f, err := os.OpenFile(r.spoolFile(r.probe.run, "db"), os.O_RDWR|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return nil, fmt.Errorf("make a file in the spool: %w", err)
	}
	return f, os.Remove(f.Name())
}

// createTemp returns a file without a name in the spool.
func (r *restoration) createTemp(int64) (*os.File, error) {
	if err := disk.MkdirAll(r.SpoolDir); err != nil {
		return nil, fmt.Errorf("make the spool directory: %w", err)
	}
	return disk.Temp(r.SpoolDir)
}

// A probe has the databases in which the point of a restore was searched.
type probe struct {
	finder *state.Finder
	run    string // names the files in the spool
	lock   *os.File
}

// closeProbe frees what [restoration.resolve] has opened.
func (r *restoration) closeProbe() {
	if r.probe.lock != nil {
		r.probe.finder.Close()
		_ = r.removeSpool(r.probe.run) // the next sweep removes what is left
		_ = r.probe.lock.Close()       // nothing was written to it
	}
	r.probe = probe{}
}

// planningPattern matches the files that notePlanning makes.
const planningPattern = "planning-*"

// notePlanning writes a note into the spool that a restore is being planned, and returns a function that removes it.
// The note of a killed process shows [Restorer.Rollback] that this restore has changed nothing, since no host knows of
// it.
func (r *restoration) notePlanning() (remove func()) {
	r.removePlanningNotes()
	err := disk.MkdirAll(r.SpoolDir)
	var f *os.File
	if err == nil {
		f, err = flock.File(filepath.Join(r.SpoolDir, strings.TrimSuffix(planningPattern, "*")+r.Owner.Token))
	}
	if err == nil {
		_, err = f.WriteString(r.Cluster)
	}
	if err != nil {
		r.Log.Warn("note in the spool that a restore is planned", "error", err)
	}
	return func() {
		if f != nil {
			_ = os.Remove(f.Name()) // a sweep removes what is left
			_ = f.Close()           // its content is not needed any more
		}
	}
}

// removePlanningNotes removes the notes of killed processes about this cluster.
func (r *restoration) removePlanningNotes() {
	flock.Sweep(r.SpoolDir, planningPattern, func(path string) {
		if r.isOwnNote(path) {
			_ = os.Remove(path) // the next sweep removes what is left
		}
	})
}

// isOwnNote reports whether a note is about this cluster.
func (r *restoration) isOwnNote(path string) bool {
	cluster, err := os.ReadFile(path)
	return err == nil && string(cluster) == r.Cluster
}

// killedPlanning returns when the last restore began that was killed while it was planned, or zero.
func (r *restoration) killedPlanning() (at time.Time) {
	flock.Sweep(r.SpoolDir, planningPattern, func(path string) {
		if info, err := os.Stat(path); err == nil && r.isOwnNote(path) && info.ModTime().After(at) {
			at = info.ModTime()
		}
	})
	return at
}

// openBriefly writes the database of a source to the spool and checks it. The caller calls remove.
func (r *restoration) openBriefly(ctx context.Context, src *state.Source) (db *state.Database, remove func(),
	err error) {
	name := catalog.NewID(catalog.KindRun)
	lock, err := r.lockSpool(name)
	if err != nil {
		return nil, nil, err
	}
	f, err := os.OpenFile(r.spoolFile(name, "db"), os.O_RDWR|os.O_CREATE|os.O_EXCL, 0o600)
	remove = func() {
		if err := errors.Join(f.Close(), r.removeSpool(name), lock.Close()); err != nil {
			r.Log.Warn("remove a database from the spool", "error", err)
		}
	}
	if err == nil {
		db, err = state.Open(ctx, state.Point{Source: src}, f, state.OpenOptions{Progress: progress.Discard{}})
	}
	if err != nil {
		remove()
		return nil, nil, err
	}
	return db, remove, nil
}

// openDisk is openBriefly for the data of a member, with what only its raft log has.
func (r *restoration) openDisk(ctx context.Context, s survivor) (db *state.Database, remove func(), err error) {
	return r.openBriefly(ctx, &state.Source{Kind: "data dir of", ID: s.Name,
		Write: func(ctx context.Context, dst *os.File, progress func(int64)) error {
			_, err := r.recoverCopy(ctx, s, dst, progress)
			return err
		}})
}

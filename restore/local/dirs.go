package local

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"github.com/requorum/requorum/internal/disk"
	"github.com/requorum/requorum/restore/hostapi"
	"github.com/requorum/requorum/restore/machine"
)

// unitPlaces has the identities of the directories of one unit. They are empty for missing directories.
type unitPlaces struct {
	live, staged, before string // their identities, empty if nothing is there
}

func findUnit(u hostapi.Unit) (unitPlaces, error) {
	var s unitPlaces
	var err error
	for _, at := range []struct {
		path string
		id   *string
	}{{u.Live, &s.live}, {u.Staged, &s.staged}, {u.Before, &s.before}} {
		if *at.id, err = identify(at.path); err != nil {
			return s, err
		}
	}
	return s, nil
}

// judgePlace returns the state of all units together. Before an exchange has begun, the present dirs are the old ones.
func judgePlace(here hostapi.Here) (hostapi.Place, string, error) {
	if here.SwapBegun.IsZero() {
		return hostapi.PlaceOld, "", nil
	}
	var olds, news int
	for _, u := range here.Units {
		s, err := findUnit(u)
		if err != nil {
			return "", "", err
		}
		switch {
		case s.live == u.New && s.staged != u.Old || s.live == u.New && u.Old == "":
			news++
		case s.live == u.Old && s.staged == u.New && s.before == "":
			olds++
		case s.live == u.New, // exchanged, the old one not yet moved to its final name
			s.live == u.Old && s.before == u.New,                   // the same on the way back
			s.live == "" && s.before == u.Old && s.staged == u.New, // between two renames
			s.live == u.Old && s.staged == u.New:
		case s.live == "" && s.staged == u.New: // someone removed the old one: nothing is left to lose
			olds++
		default:
			return hostapi.PlaceUnknown, fmt.Sprintf("%s is neither the directory that was there before the run "+
				"nor the one that it staged", u.Live), nil
		}
	}
	switch len(here.Units) {
	case olds:
		return hostapi.PlaceOld, "", nil
	case news:
		return hostapi.PlaceNew, "", nil
	}
	return hostapi.PlaceHalf, "an exchange was cut off", nil
}

// finishExchange completes a unit's exchange from any intermediate state.
func finishExchange(u hostapi.Unit, swap func(a, b string) (bool, error)) error {
	for range 5 { // at most: back to its name, set aside, put in place, final name, look
		s, err := findUnit(u)
		if err != nil {
			return err
		}
		switch {
		case s.live == u.New && u.Old != "" && s.staged == u.Old:
			err = rename(u.Staged, u.Before)
		case s.live == u.New:
			return nil
		case s.live == "" && s.staged == u.New:
			err = rename(u.Staged, u.Live)
		case s.live == u.Old && s.staged == u.New:
			var done bool
			if done, err = swap(u.Live, u.Staged); err == nil && !done {
				err = rename(u.Live, u.Before)
			}
		case s.live == u.Old && s.before == u.New && u.New != "": // on the way back it was cut off
			err = rename(u.Before, u.Staged)
		default:
			return fmt.Errorf("%s is neither the directory that was there before the run nor the one that "+
				"it staged", u.Live)
		}
		if err != nil {
			return err
		}
	}
	return fmt.Errorf("%s changes while it is exchanged", u.Live)
}

// undoExchange undoes a unit's exchange from any intermediate state. The staged directory gets its name back.
func undoExchange(u hostapi.Unit, swap func(a, b string) (bool, error)) error {
	for range 5 {
		s, err := findUnit(u)
		if err != nil {
			return err
		}
		switch {
		case s.live == u.Old && s.before == u.New && u.New != "":
			err = rename(u.Before, u.Staged)
		case s.live == u.Old:
			return nil
		case s.live == "" && s.before == u.Old && u.Old != "":
			err = rename(u.Before, u.Live)
		case s.live == u.New && s.staged == u.Old && u.Old != "":
			var done bool
			if done, err = swap(u.Live, u.Staged); err == nil && !done {
				err = rename(u.Staged, u.Before)
			}
		case s.live == u.New && s.before == u.Old && u.Old != "":
			var done bool
			if done, err = swap(u.Live, u.Before); err == nil && !done {
				err = rename(u.Live, u.Staged)
			}
		case s.live == u.New && u.Old == "":
			err = rename(u.Live, u.Staged)
		case s.live == u.New, s.live == "" && s.staged == u.New:
			return fmt.Errorf("the directory that was at %s before the run is gone", u.Live)
		default:
			return fmt.Errorf("%s is neither the directory that was there before the run nor the one that "+
				"it staged", u.Live)
		}
		if err != nil {
			return err
		}
	}
	return fmt.Errorf("%s changes while it is put back", u.Live)
}

// rename renames durably and never replaces anything.
func rename(from, to string) error {
	if id, err := identify(to); err != nil {
		return err
	} else if id != "" {
		return fmt.Errorf("rename %s: %s is in the way", from, to)
	}
	if err := os.Rename(from, to); err != nil {
		return err
	}
	return disk.Sync(filepath.Dir(to))
}

// lockDB takes a shared lock on a database, so that no etcd can open it. free is false if etcd or another writer has
// the file locked. Readers, such as a check beside a repair, are not in each other's way. A missing database is free.
func lockDB(path string) (unlock func(), free bool, err error) {
	f, err := os.OpenFile(path, os.O_RDONLY|unix.O_NONBLOCK, 0) // a FIFO must not block
	if isMissing(err) {
		return func() {}, true, nil
	}
	if err != nil {
		return nil, false, err
	}
	if err := unix.Flock(int(f.Fd()), unix.LOCK_SH|unix.LOCK_NB); err != nil {
		f.Close()
		if errors.Is(err, unix.EWOULDBLOCK) {
			return func() {}, false, nil
		}
		return nil, false, fmt.Errorf("lock %s: %w", path, err)
	}
	return func() { f.Close() }, true, nil
}

// stampFiles returns the stamps of the units' files. Programs cannot set ctime, so it shows every later write.
func stampFiles(units []string) ([]hostapi.FileStamp, error) {
	var found []hostapi.FileStamp
	for i, root := range units {
		err := filepath.WalkDir(root, func(path string, d fs.DirEntry, err error) error {
			if err != nil || !d.Type().IsRegular() {
				return err
			}
			info, err := d.Info()
			if err != nil {
				return err
			}
			rel, err := filepath.Rel(root, path)
			if err != nil {
				return err
			}
			found = append(found, hostapi.FileStamp{Unit: i, Path: rel, Size: info.Size(),
				Mtime: info.ModTime().UnixNano(),
				Ctime: ctime(info)})
			return nil
		})
		if err != nil {
			return nil, err
		}
	}
	return found, nil
}

func ctime(info fs.FileInfo) int64 {
	if st, ok := info.Sys().(*syscall.Stat_t); ok {
		return changeTime(st)
	}
	return 0
}

// compareStaged reports whether the new directories are as they were staged, wherever they are, and what differs.
func compareStaged(ctx context.Context, here hostapi.Here) (bool, string, error) {
	if here.Staged == nil {
		return false, "nothing is staged", nil
	}
	var roots []string
	for _, u := range here.Units {
		at := ""
		for _, path := range []string{u.Staged, u.Live, u.Before} {
			if id, err := identify(path); err != nil {
				return false, "", err
			} else if id != "" && id == u.New {
				at = path
			}
		}
		if at == "" {
			return false, u.Staged + " is gone", nil
		}
		roots = append(roots, at)
	}
	found, err := stampFiles(roots)
	if errors.Is(err, fs.ErrNotExist) { // a file that was listed is no longer there: an etcd runs on it
		return false, "files come and go in it: " + err.Error(), nil
	}
	if err != nil {
		return false, "", err
	}
	now := map[string]hostapi.FileStamp{}
	for _, f := range found {
		now[fmt.Sprint(f.Unit, f.Path)] = f
	}
	for _, was := range here.Staged.Files {
		key := fmt.Sprint(was.Unit, was.Path)
		is, ok := now[key]
		if !ok {
			return false, filepath.Join(roots[was.Unit], was.Path) + " is gone", nil
		}
		if is != was {
			return false, filepath.Join(roots[was.Unit], was.Path) + " was written to since it was staged", nil
		}
		delete(now, key)
	}
	for _, extra := range now {
		return false, filepath.Join(roots[extra.Unit], extra.Path) + " is new", nil
	}
	if boot := machine.BootID(); boot != here.Staged.Boot && here.Staged.DB != "" {
		// The machine went down since: what was durable is to be seen, not believed.
		sum, _, err := hostapi.ChecksumOf(ctx, filepath.Join(roots[0], here.Staged.DB))
		if err != nil {
			return false, "", err
		}
		if sum != here.Staged.Checksum {
			return false, filepath.Join(roots[0], here.Staged.DB) + " has another content than when it was staged", nil
		}
	}
	return true, "", nil
}

// lastWrite returns the newest modification time of the WAL files.
func lastWrite(wal string) time.Time {
	entries, err := os.ReadDir(wal)
	if err != nil {
		return time.Time{}
	}
	var newest time.Time
	for _, e := range entries {
		if filepath.Ext(e.Name()) != ".wal" {
			continue
		}
		if info, err := e.Info(); err == nil && info.ModTime().After(newest) {
			newest = info.ModTime()
		}
	}
	return newest
}

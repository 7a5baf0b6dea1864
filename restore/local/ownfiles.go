package local

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"github.com/requorum/requorum/internal/sys/disk"
)

// etcd's user decides what is in a data dir, and gets what a restore reads there. So a link must not lead to a file
// that this user may not read.

// openBelow opens a regular file below the directory top. A link that leaves top is followed with the rights of the
// first directory on the way that is not root's.
func openBelow(top, path string) (*os.File, error) {
	rel, err := filepath.Rel(top, path)
	if err != nil {
		return nil, err
	}
	root, err := os.OpenRoot(top)
	if err != nil {
		return nil, err
	}
	defer root.Close()
	f, err := root.OpenFile(rel, openFlags, 0)
	if err != nil {
		var keeper account
		for name := range strings.SplitSeq(rel, string(filepath.Separator)) {
			if info, err := os.Stat(top); err == nil && keeper.uid == 0 {
				keeper.owner = ownerOfFile(info)
			}
			top = filepath.Join(top, name)
		}
		if f, err = keeper.open(path); err != nil {
			return nil, fmt.Errorf("as user %d: %w", keeper.uid, err)
		}
	}
	if info, err := f.Stat(); err != nil || !info.Mode().IsRegular() {
		return nil, errors.Join(err, f.Close(), fmt.Errorf("%s is no regular file", path))
	}
	return f, nil
}

// openDB opens the database in a unit of the data dir.
func (p *memberDirs) openDB(unit string) (*os.File, error) {
	return openBelow(p.topOf(unit), p.dbPath(unit))
}

// topOf returns the directory that has the member directory of a unit.
func (p *memberDirs) topOf(unit string) string {
	if p.inner {
		return p.data
	}
	return unit
}

// checkDB returns an error if [memberDirs.openDB] does.
func (p *memberDirs) checkDB(unit string) error {
	f, err := p.openDB(unit)
	if err != nil {
		return err
	}
	return f.Close()
}

// checkLog returns an error if a file of a raft log is a link that must not be followed.
func (p *memberDirs) checkLog(unit, wal string) error {
	top := wal
	if disk.IsInside(wal, p.topOf(unit)) {
		top = p.topOf(unit)
	}
	entries, _ := os.ReadDir(wal) // the reader of the log reports that
	for _, e := range entries {
		if !strings.Contains(e.Name(), ".wal") {
			continue
		}
		if f, err := openBelow(top, filepath.Join(wal, e.Name())); err == nil {
			f.Close()
		} else if !isMissing(err) { // etcd removes old ones
			return err
		}
	}
	return nil
}

package local

import (
	"os"
	"path/filepath"
	"strings"

	"github.com/requorum/requorum/internal/disk"
	"github.com/requorum/requorum/restore/machine"
)

// openDB opens the database in a unit of the data dir.
func (d *memberDirs) openDB(unit string) (*os.File, error) {
	return machine.OpenBelow(d.topOf(unit), d.dbPath(unit))
}

// topOf returns the directory that has the member directory of a unit.
func (d *memberDirs) topOf(unit string) string {
	if d.inner {
		return d.data
	}
	return unit
}

// checkDB returns an error if [memberDirs.openDB] does.
func (d *memberDirs) checkDB(unit string) error {
	f, err := d.openDB(unit)
	if err != nil {
		return err
	}
	return f.Close()
}

// checkLog returns an error if a file of a raft log is a link that must not be followed.
func (d *memberDirs) checkLog(unit, wal string) error {
	top := wal
	if disk.IsInside(wal, d.topOf(unit)) {
		top = d.topOf(unit)
	}
	entries, _ := os.ReadDir(wal) // the reader of the log reports that
	for _, e := range entries {
		if !strings.Contains(e.Name(), ".wal") {
			continue
		}
		if f, err := machine.OpenBelow(top, filepath.Join(wal, e.Name())); err == nil {
			f.Close()
		} else if !isMissing(err) { // etcd removes old ones
			return err
		}
	}
	return nil
}

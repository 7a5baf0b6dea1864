package local

import (
	"os"
	"path/filepath"
	"strings"

	"github.com/requorum/requorum/internal/disk"
	"github.com/requorum/requorum/restore/machine"
)

// openDB opens the database in a unit of the data dir.
func (p *memberDirs) openDB(unit string) (*os.File, error) {
	return machine.OpenBelow(p.topOf(unit), p.dbPath(unit))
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
		if f, err := machine.OpenBelow(top, filepath.Join(wal, e.Name())); err == nil {
			f.Close()
		} else if !isMissing(err) { // etcd removes old ones
			return err
		}
	}
	return nil
}

//go:build unix && !linux

package local

import (
	"github.com/requorum/requorum/restore/hostapi"
)

// Without /proc a member counts as running by its status command, its ports and etcd's lock on its database.

// processes returns one process without a PID if etcd's lock on the member's database is held.
func (d *memberDirs) processes() ([]hostapi.Process, error) {
	unlock, free, err := lockDB(d.dbPath(d.unitDir()))
	if err != nil {
		return nil, err
	}
	unlock()
	if free {
		return nil, nil
	}
	return []hostapi.Process{{Command: "etcd", How: "holds the lock of the database"}}, nil
}

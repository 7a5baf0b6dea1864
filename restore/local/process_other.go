//go:build unix && !linux

package local

import "github.com/requorum/requorum/restore"

// Without /proc a member counts as running by its status command, its ports and etcd's lock on its database.

// processes returns the other processes that use the member's directories: they have a file in these open, wherever the
// dirs were renamed to, or name the data dir in their command line or environment.
func (p *memberDirs) processes() ([]restore.Process, error) {
	unlock, free, err := lockDB(p.dbPath(p.unitDir()))
	if err != nil {
		return nil, err
	}
	unlock()
	if free {
		return nil, nil
	}
	return []restore.Process{{Command: "etcd", How: "holds the lock of the database"}}, nil
}

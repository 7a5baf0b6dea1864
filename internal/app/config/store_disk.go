package config

import (
	"fmt"

	"github.com/requorum/requorum/internal/sys/mounts"
)

// DescribeMissingDisk returns a warning if the store is a directory whose disk is not mounted, or else "". With
// mounted: true, the store refuses by itself.
func (s *Store) DescribeMissingDisk() string {
	if s == nil || s.File == nil || s.File.Mounted {
		return ""
	}
	m, isMissing := mounts.FindMissing(mounts.Expected("/"), string(s.File.Path))
	if !isMissing {
		return ""
	}
	return fmt.Sprintf("%s is in %s, but is not mounted: store %s writes to the disk beneath it, and the mount will "+
		"hide these backups. Mount it, and take a backup. To refuse such writes, set "+
		"`mounted: true` under stores.%[3]s.file", m.Point, m.NamedIn, s.Name)
}

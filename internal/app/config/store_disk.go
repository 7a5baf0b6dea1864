package config

import (
	"context"
	"fmt"
)

// DescribeMissingDisk returns a warning if the store is a directory whose disk is not mounted, or "". With
// mounted: true, a store refuses instead. s can be nil.
func (s *Store) DescribeMissingDisk(ctx context.Context) string {
	if s == nil || s.File == nil {
		return ""
	}

	m := s.File.MissingMount(ctx)
	if m == nil {
		return ""
	}
	return fmt.Sprintf("%s is in %s, but is not mounted: store %s writes to the disk beneath it, and the mount will "+
		"hide these backups. Mount it, and take a backup. To refuse such writes, set `mounted: true` under "+
		"stores.%[3]s.file", m.Point, m.NamedIn, s.Name)
}

package config

import (
	"fmt"

	"github.com/requorum/requorum/internal/sys/mounts"
)

// DescribeMissingDisks returns a warning for each of these stores that is a directory whose disk is not mounted. With
// mounted: true, a store refuses by itself.
func (c *Config) DescribeMissingDisks(stores ...string) (warnings []string) {
	for _, name := range stores {
		s := c.Stores[name]
		if s == nil || s.File == nil || s.File.Mounted {
			continue
		}
		if m, isMissing := mounts.FindMissing(mounts.Expected("/"), string(s.File.Path)); isMissing {
			warnings = append(warnings, fmt.Sprintf("%s is in %s, but is not mounted: store %s writes to the disk "+
				"beneath it, and the mount will hide these backups. Mount it, and take a backup. To refuse such "+
				"writes, set `mounted: true` under stores.%[3]s.file", m.Point, m.NamedIn, name))
		}
	}
	return warnings
}

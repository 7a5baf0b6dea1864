package local

import (
	"path/filepath"
	"slices"
	"strings"

	"github.com/requorum/requorum/internal/disk"
	"github.com/requorum/requorum/restore"
)

// checkMounts finds the disks of a member that the file fstab names and that are not mounted. They may have its newest
// data, and would cover the restored data at the next boot.
func (p *memberDirs) checkMounts(fstab string) (problems []restore.Problem) {
	text, _ := disk.ReadFile(fstab) // a machine need not have one
	for line := range strings.Lines(string(text)) {
		fields := strings.Fields(line)
		if len(fields) < 4 || strings.HasPrefix(fields[0], "#") || slices.Contains(strings.Split(fields[3], ","), "noauto") {
			continue
		}
		written := strings.ReplaceAll(fields[1], `\040`, " ")
		if mounted, _ := isMountPoint(filepath.Clean(written)); mounted { // a look into it can hang, as on NFS
			continue
		}
		point, err := filepath.EvalSymlinks(written)
		if err != nil || point == "/" || !disk.IsInside(p.data, point) && !disk.IsInside(p.wal, point) {
			continue
		}
		if mounted, err := isMountPoint(point); err == nil && !mounted {
			problems = append(problems, problem("mount", "%s is in %s, but is not mounted: mount it, or remove its line "+
				"if the disk is lost", point, fstab))
		}
	}
	return problems
}

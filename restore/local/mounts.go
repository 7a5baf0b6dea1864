package local

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"

	"github.com/requorum/requorum/internal/disk"
)

// usedPaths returns the directories of the member, and those to which its links lead. They need not exist.
func (d *memberDirs) usedPaths() []string {
	paths := []string{d.data, d.wal}
	for _, dir := range []string{"member", "member/snap", "member/wal"} {
		dir = filepath.Join(d.data, dir)
		if target, err := os.Readlink(dir); err == nil && filepath.IsAbs(target) {
			dir = filepath.Clean(target)
		} else if err == nil {
			dir = filepath.Join(filepath.Dir(dir), target)
		}
		paths = append(paths, dir)
	}
	return paths
}

// refuseUnmounted returns an error if a disk of the member is not mounted. It may have the newest data and the journal
// of a run, and would cover restored data later.
func (d *memberDirs) refuseUnmounted(expected []disk.Mount) error {
	paths := d.usedPaths()
	for round := 0; round < 4 && len(paths) > 0; round++ { // each follows the binds of the one before
		var sources []string
		for _, m := range expected {
			point := m.Point
			if listed, _ := disk.IsMountPoint(point); !listed { // a look into a mount can hang, as on NFS
				if real, err := resolveLinks(point); err == nil {
					point = real
				}
			}
			if point == "/" || !slices.ContainsFunc(paths, func(path string) bool { return disk.IsInside(path, point) }) {
				continue
			}
			if !disk.MayBeMountPoint(point) || m.Bound != "" && !disk.IsSameFile(m.Bound, point) {
				return fmt.Errorf("%s: %s is not mounted as %s has it: mount it, or remove it there if the disk is "+
					"lost; do not start etcd before", d.member.Name, point, m.NamedIn)
			}
			if m.Bound == "" {
				continue
			}
			if source, err := resolveLinks(m.Bound); err == nil {
				sources = append(sources, source)
			}
		}
		paths = sources
	}
	return nil
}

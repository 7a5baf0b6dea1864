package local

import (
	"fmt"
	"path/filepath"
	"strings"

	"github.com/requorum/requorum/internal/disk"
)

// A mount is a place where a machine expects a disk.
type mount struct{ point, namedIn string }

// expectedMounts returns the mounts in fstab and in the administrator's mount units of the system at root.
func expectedMounts(root string) (mounts []mount) {
	fstab := filepath.Join(root, "etc/fstab")
	text, _ := disk.ReadFile(fstab) // a machine need not have one
	for line := range strings.Lines(string(text)) {
		if fields := strings.Fields(line); len(fields) > 2 && !strings.HasPrefix(fields[0], "#") {
			mounts = append(mounts, mount{strings.ReplaceAll(fields[1], `\040`, " "), fstab})
		}
	}
	for _, dir := range []string{systemUnits, "/run/systemd/system", "/usr/local/lib/systemd/system"} {
		units, _ := filepath.Glob(filepath.Join(root, dir, "*.mount"))
		for _, unit := range units {
			text, _ := disk.ReadFile(unit) // a masked one has none
			for line := range strings.Lines(string(text)) {
				if name, point, _ := strings.Cut(line, "="); strings.TrimSpace(name) == "Where" {
					mounts = append(mounts, mount{strings.TrimSpace(point), unit})
				}
			}
		}
	}
	return mounts
}

// refuseUnmounted returns an error if a disk of the member is not mounted. It may have the newest data and the journal
// of a run, and would cover restored data later.
func (p *memberDirs) refuseUnmounted(mounts []mount) error {
	for _, m := range mounts {
		if mounted, _ := isMountPoint(filepath.Clean(m.point)); mounted { // a look into it can hang, as on NFS
			continue
		}
		point, err := resolveLinksBelow(p.data, m.point)
		if err != nil || point == "/" ||
			!disk.IsInside(p.data, point) && !disk.IsInside(p.wal, point) && !disk.IsInside(point, p.data) {
			continue
		}
		if mounted, err := isMountPoint(point); !mounted && (err == nil || isMissing(err)) {
			return fmt.Errorf("%s: %s is in %s, but is not mounted: mount it, or remove it there if the disk is lost",
				p.member.Name, point, m.namedIn)
		}
	}
	return nil
}

package local

import (
	"cmp"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/requorum/requorum/internal/sys/disk"
)

// A mount is a place where a machine expects a disk, or another directory.
type mount struct {
	point   string
	bound   string // the other directory, or ""
	namedIn string
}

func newMount(what, where, options, namedIn string) mount {
	m := mount{point: filepath.Clean(where), namedIn: namedIn}
	if slices.ContainsFunc(strings.Split(options, ","), func(o string) bool { return o == "bind" || o == "rbind" }) {
		m.bound = filepath.Clean(what)
	}
	return m
}

// expectedMounts returns the mounts in fstab and in the administrator's mount units of the system at root.
func expectedMounts(root string) (mounts []mount) {
	fstab := filepath.Join(root, "etc/fstab")
	text, _ := disk.ReadFile(fstab) // a machine need not have one
	for line := range strings.Lines(string(text)) {
		if f := append(strings.Fields(line), ""); len(f) > 3 && !strings.HasPrefix(f[0], "#") {
			mounts = append(mounts, newMount(unescape(f[0]), unescape(f[1]), f[3], fstab))
		}
	}
	for _, dir := range []string{systemUnits, "/run/systemd/system", "/usr/local/lib/systemd/system"} {
		units, _ := filepath.Glob(filepath.Join(root, dir, "*.mount"))
		for _, unit := range units {
			text, _ := disk.ReadFile(unit)
			keys := map[string]string{}
			for line := range strings.Lines(string(text)) {
				name, value, _ := strings.Cut(line, "=")
				keys[strings.TrimSpace(name)] = strings.TrimSpace(value)
			}
			if keys["What"] != "" { // else it is masked
				where := unescape(strings.ReplaceAll("/"+strings.TrimSuffix(filepath.Base(unit), ".mount"), "-", "/"))
				mounts = append(mounts, newMount(keys["What"], where, keys["Options"], unit))
			}
		}
	}
	return mounts
}

// unescape replaces the escapes of fstab (\040) and of the names of units (\x2d).
func unescape(path string) string {
	plain, _ := strconv.Unquote(`"` + path + `"`)
	return cmp.Or(plain, path)
}

// usedPaths returns the directories of the member, and those to which its links lead. They need not exist.
func (p *memberDirs) usedPaths() []string {
	paths := []string{p.data, p.wal}
	for _, dir := range []string{"member", "member/snap", "member/wal"} {
		dir = filepath.Join(p.data, dir)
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
func (p *memberDirs) refuseUnmounted(mounts []mount) error {
	paths := p.usedPaths()
	for round := 0; round < 4 && len(paths) > 0; round++ { // each follows the binds of the one before
		var sources []string
		for _, m := range mounts {
			point := m.point
			if listed, _ := isMountPoint(point); !listed { // a look into a mount can hang, as on NFS
				if real, err := resolveLinks(point); err == nil {
					point = real
				}
			}
			if point == "/" || !slices.ContainsFunc(paths, func(path string) bool { return disk.IsInside(path, point) }) {
				continue
			}
			if !isVisibleMount(point) || m.bound != "" && !disk.IsSameFile(m.bound, point) {
				return fmt.Errorf("%s: %s is not mounted as %s has it: mount it, or remove it there if the disk is "+
					"lost; do not start etcd before", p.member.Name, point, m.namedIn)
			}
			if m.bound == "" {
				continue
			}
			if source, err := resolveLinks(m.bound); err == nil {
				sources = append(sources, source)
			}
		}
		paths = sources
	}
	return nil
}

package mounts

import (
	"os"
	"slices"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/requorum/requorum/internal/sys/disk"
)

// An entry is a mount in the table of the kernel.
type entry struct{ id, point, fsType string }

// readTable returns the mounts of this process. It looks into none of them.
func readTable() ([]entry, error) {
	text, err := os.ReadFile("/proc/self/mountinfo")
	if err != nil {
		return nil, err
	}

	var table []entry
	unescape := strings.NewReplacer(`\040`, " ", `\011`, "\t", `\012`, "\n", `\134`, `\`)
	for line := range strings.Lines(string(text)) {
		mount, source, _ := strings.Cut(line, " - ")
		fsType, _, _ := strings.Cut(source, " ")
		if fields := strings.Fields(mount); len(fields) > 4 {
			table = append(table, entry{id: fields[0], point: unescape.Replace(fields[4]), fsType: fsType})
		}
	}
	return table, nil
}

// IsPoint reports whether something is mounted at path.
func IsPoint(path string) (bool, error) {
	table, err := readTable()
	return slices.ContainsFunc(table, func(e entry) bool { return e.point == path }), err
}

// Containing returns the ids of the mounts at path and above it, as far as they are known. It follows no link.
func Containing(path string) (ids []string) {
	table, _ := readTable()
	for _, e := range table {
		if disk.IsInside(path, e.point) {
			ids = append(ids, e.id)
		}
	}
	return ids
}

// HasFUSE reports whether a program is known to serve one of the mounted file systems.
func HasFUSE() bool {
	table, _ := readTable()
	return slices.ContainsFunc(table, func(e entry) bool {
		kind, _, _ := strings.Cut(e.fsType, ".") // as in fuse.sshfs
		return kind == "fuse" || kind == "fuseblk"
	})
}

// IsVisible reports whether path is a mount point that no later mount covers.
func IsVisible(path string) bool {
	var st unix.Statx_t
	if unix.Statx(unix.AT_FDCWD, path, 0, 0, &st) == nil && st.Attributes_mask&unix.STATX_ATTR_MOUNT_ROOT != 0 {
		return st.Attributes&unix.STATX_ATTR_MOUNT_ROOT != 0
	}
	listed, err := IsPoint(path) // Linux before 5.8 tells no more
	return listed || err != nil
}

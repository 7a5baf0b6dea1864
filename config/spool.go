package config

import (
	"cmp"
	"os"
	"path/filepath"

	"golang.org/x/sys/unix"

	"github.com/requorum/requorum/internal/disk"
)

// SystemSpool is the default of spool_dir, which the service of the package uses.
const SystemSpool = "/var/lib/requorum/spool"

// userSpool returns the spool in the user's cache directory. It returns "" for root, and without such a directory.
func userSpool() string {
	cache, err := os.UserCacheDir()
	if err != nil || os.Geteuid() == 0 {
		return ""
	}

	return filepath.Join(cache, "requorum", "spool")
}

// defaultSpool returns the spool for a configuration file that names none: the system's, or else the user's.
//
// The service and its configuration keep the system's spool even if it cannot be used, because captured changes can
// wait there.
func defaultSpool(file, system string) string {
	stateDir := filepath.Dir(system)
	isOfService := disk.IsSameFile(file, serviceFile) && mayExist(stateDir)
	if isOfService || isOwnDir(stateDir) || isOwnDir(system) {
		return system
	}

	return cmp.Or(userSpool(), system)
}

// isOwnDir reports whether this user owns a directory, or may write to it.
func isOwnDir(dir string) bool {
	var info unix.Stat_t
	if err := unix.Stat(dir, &info); err != nil {
		return false
	}

	return int(info.Uid) == os.Geteuid() || unix.Access(dir, unix.W_OK) == nil
}

package datadir

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/requorum/requorum/agents"
	"github.com/requorum/requorum/internal/disk"
	"github.com/requorum/requorum/internal/message"
)

// A data dir is built under a hidden name, and gets its own name by one rename. So a killed process leaves either no
// member or a whole one, and the next call removes what is unfinished.

// memberDir is the directory in a data dir that contains all of etcd's files.
const memberDir = "member"

// A place is where a member keeps its files. Its paths are absolute.
type place struct {
	dataDir string
	walDir  string
}

// NewPlace returns the place with etcd's --data-dir and --wal-dir. walDir can be empty.
func NewPlace(dataDir, walDir string) (p place, err error) {
	if walDir == "" {
		walDir = filepath.Join(dataDir, memberDir, "wal")
	}
	if p.dataDir, err = filepath.Abs(dataDir); err != nil {
		return place{}, err
	}
	if p.walDir, err = filepath.Abs(walDir); err != nil {
		return place{}, err
	}

	if disk.IsInside(filepath.Join(p.dataDir, memberDir, "snap"), p.walDir) {
		return place{}, fmt.Errorf("--wal-dir %s contains the database: name the directory that etcd has as --wal-dir",
			walDir)
	}
	return p, nil
}

// memberFile returns the path of a file beside etcd's own directories, where etcd ignores it.
func memberFile(dataDir, name string) string { return filepath.Join(dataDir, memberDir, name) }

// hasSeparateWAL reports whether the WAL is outside of the member's directory, so that it needs a step of its own.
func (p place) hasSeparateWAL() bool {
	return !disk.IsInside(p.walDir, filepath.Join(p.dataDir, memberDir))
}

// HasMember reports whether the place has a database and a WAL.
func (p place) HasMember() bool {
	logs, _ := fs.Glob(os.DirFS(p.walDir), "*.wal") // the pattern is valid
	return len(logs) > 0 && exists(filepath.Join(p.dataDir, memberDir, "snap", "db"))
}

// Check returns an [agents.Refusal] if the place has data, and another error if this user cannot write a member there.
// It first removes what killed calls have left.
func (p place) Check() error {
	p.sweep()

	dirs := []string{p.dataDir}
	if p.hasSeparateWAL() {
		dirs = append(dirs, p.walDir)
	}
	for _, dir := range dirs {
		if err := p.refuseData(dir); err != nil {
			return err
		}
		if err := checkWritable(dir); err != nil {
			return err
		}
	}
	return nil
}

// refuseData refuses a directory that contains more than a new file system or a new home directory does.
func (p place) refuseData(dir string) error {
	entries, err := os.ReadDir(dir)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return nil
	case errors.Is(err, fs.ErrPermission):
		return fmt.Errorf("%w: %s", err, runAsOwner)
	case err != nil:
		return err
	}

	for _, e := range entries {
		isFurniture := e.Name() == "lost+found" || strings.HasPrefix(e.Name(), ".")
		leadsToWAL := p.hasSeparateWAL() && disk.IsInside(p.walDir, filepath.Join(dir, e.Name()))
		if isFurniture || leadsToWAL {
			continue
		}

		return agents.Refusal{
			What: fmt.Sprintf("%s is not empty: it contains %s", dir, message.QuoteCommand(e.Name())),
			Risk: "that data may be newer than the backup, and is never overwritten",
		}.Offering(message.After("stop any etcd that uses " + dir + ", move its contents away, and keep them"))
	}
	return nil
}

const runAsOwner = "run this command as the user of etcd, or with sudo"

// checkWritable returns an error unless this user can fill or create a directory.
func checkWritable(dir string) error {
	existing := disk.NearestExisting(dir)
	err := unix.Access(existing, unix.W_OK|unix.X_OK)
	switch {
	case errors.Is(err, fs.ErrPermission):
		return fmt.Errorf("write to %s: %w: %s", existing, err, runAsOwner)
	case errors.Is(err, fs.ErrNotExist):
		return fmt.Errorf("%s is a link to a directory that does not exist: mount or create that", existing)
	case err != nil:
		return fmt.Errorf("write to %s: %w", existing, err)
	}

	owner := ownerOf(existing)
	isAnotherUsers := existing == dir && owner.uid != rootID && owner.uid != os.Geteuid()
	if isAnotherUsers && os.Geteuid() != rootID {
		return fmt.Errorf("%s belongs to user %s, whose etcd could not open your files: %s", dir, owner, runAsOwner)
	}
	return nil
}

func exists(path string) bool {
	_, err := os.Lstat(path)
	return err == nil
}

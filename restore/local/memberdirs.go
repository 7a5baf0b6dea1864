package local

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"

	"github.com/requorum/requorum/internal/disk"
	"github.com/requorum/requorum/internal/docker"
	"github.com/requorum/requorum/restore/hostapi"
	"github.com/requorum/requorum/restore/machine"
)

// memberDirs are the directories of one member on this machine, with symbolic links resolved.
type memberDirs struct {
	member hostapi.Member
	run    string // may be empty
	data   string // the data dir
	wal    string // the WAL dir, also if it is in the data dir
	apart  bool   // the WAL dir is a unit of its own
	inner  bool   // the data dir stays, and only its member directory is exchanged
	state  string // directory of lock, journals and marker
	child  Child  // in the place of the service, or nil
	engine *docker.Engine

	mayKill bool // see [hostapi.ApplyRequest].MayKill
}

func newMemberDirs(m hostapi.Member, run string) (*memberDirs, error) {
	if strings.ContainsAny(run, "/\x00") || run == "." || run == ".." {
		return nil, fmt.Errorf("%s: %q is no run id", m.Name, run)
	}
	p := &memberDirs{member: m, run: run}
	var err error
	if p.member.ServiceProperties().HasDockerVolume { // the directories of a volume or a bind mount can all be gone
		p.data, err = resolveLinksBelow("/", m.DataDir)
	} else {
		p.data, err = resolveLinks(m.DataDir)
	}
	if err != nil {
		return nil, fmt.Errorf("%s: data_dir %s: %w", m.Name, m.DataDir, err)
	}
	p.state = p.data + ".requorum"
	if m.ServiceProperties().SharesOnlyVolume {
		if whole, _ := disk.IsMountPoint(p.data); whole { // nothing else in a pod lasts
			p.state = filepath.Join(p.data, podState)
		}
	}
	info, err := os.Lstat(p.state)
	isDirOfRoot := err == nil && info.IsDir() && machine.OwnerOfFile(info).UID == 0
	if err == nil && os.Geteuid() == 0 && !isDirOfRoot {
		return nil, fmt.Errorf("%s: %s is no directory of root, so user %d decides what a restore finds there: run "+
			"requorum as this user, or remove it if no restore is unfinished", m.Name, p.state, machine.OwnerOfFile(info).UID)
	}
	p.wal = filepath.Join(p.data, "member", "wal")
	if m.WALDir != "" {
		if p.wal, err = resolveLinksBelow(m.DataDir, m.WALDir); err != nil {
			return nil, fmt.Errorf("%s: wal_dir %s: %w", m.Name, m.WALDir, err)
		}
	}
	if p.inner, err = p.keepsDataDir(); err != nil {
		return nil, fmt.Errorf("%s: data_dir %s: %w", m.Name, m.DataDir, err)
	}
	p.apart = !disk.IsInside(p.wal, p.unitDir())
	if disk.IsInside(p.data, p.wal) {
		return nil, fmt.Errorf("%s: data_dir %s is inside wal_dir %s: give them places of their own", m.Name, m.DataDir,
			m.WALDir)
	}
	return p, nil
}

// keepsDataDir reports whether only the member directory in the data dir is exchanged. This is the case if the data dir
// is a mount point, a container's, or has other files, such as the configuration of etcd on k3s and RKE2. A run does
// not change its choice.
func (d *memberDirs) keepsDataDir() (bool, error) {
	if d.run != "" {
		if j, err := d.journal(d.run); err != nil {
			return false, err
		} else if j != nil && len(j.Here.Units) > 0 {
			return j.Here.Units[0].Live == filepath.Join(d.data, "member"), nil
		}
	}
	if d.member.ServiceProperties().HasDockerVolume {
		return true, nil
	}
	if mount, err := disk.IsMountPoint(d.data); mount || err != nil {
		return mount, err
	}
	others, err := d.otherFiles(d.data)
	return len(others) > 0, err
}

// otherFiles returns the entries of a data dir that do not belong to the member.
func (d *memberDirs) otherFiles(dataDir string) (others []fs.DirEntry, err error) {
	entries, err := os.ReadDir(dataDir)
	if isMissing(err) || errors.Is(err, fs.ErrPermission) || errors.Is(err, syscall.ENOTDIR) {
		return nil, nil // the checks report what is wrong with it
	}
	for _, e := range entries {
		if e.Name() != "member" && !d.isServiceFile(e.Name()) && !disk.IsInside(d.wal, filepath.Join(d.data, e.Name())) {
			others = append(others, e)
		}
	}
	return others, err
}

// isServiceFile reports whether an entry of the data dir is written by a restore or by the start script of an image.
func (d *memberDirs) isServiceFile(name string) bool {
	switch d.member.ServiceKind() {
	case hostapi.ServiceStatefulSet:
		return slices.Contains([]string{podState, idFile, joinFile}, name)
	case hostapi.ServiceDocker:
		return slices.Contains([]string{guardFile, idFile, joinFile}, name) ||
			strings.HasPrefix(name, "member.before-") || strings.HasPrefix(name, "member.staged-")
	}
	return false
}

// linkOtherFiles links the other files of the old data dir into the new one, such as a configuration that etcd reads at
// its start. Only runs of earlier versions, and their rollbacks, exchange such a data dir as a whole.
func (d *memberDirs) linkOtherFiles(j *hostapi.Journal) error {
	if d.inner {
		return nil
	}
	for _, run := range []string{d.run, j.Plan.Of} {
		old := d.data + ".before-" + run
		files, err := d.otherFiles(old)
		if err != nil {
			return err
		}
		for _, f := range files {
			if !f.Type().IsRegular() {
				continue
			}
			if err := os.Link(filepath.Join(old, f.Name()), filepath.Join(d.data, f.Name())); err != nil &&
				!errors.Is(err, fs.ErrExist) {
				return err
			}
		}
	}
	return nil
}

// unitDir returns the directory that is exchanged for the data dir.
func (d *memberDirs) unitDir() string {
	if d.inner {
		return filepath.Join(d.data, "member")
	}
	return d.data
}

// units returns the units with their paths, without identities.
func (d *memberDirs) units() []hostapi.Unit {
	unit := func(live string) hostapi.Unit {
		return hostapi.Unit{Live: live, Staged: live + ".staged-" + d.run, Before: live + ".before-" + d.run}
	}
	units := []hostapi.Unit{unit(d.unitDir())}
	if d.apart {
		units = append(units, unit(d.wal))
	}
	return units
}

// keptRuns returns the runs whose old dirs still exist.
func (d *memberDirs) keptRuns() (runs []string, err error) {
	for _, unit := range []string{d.data, filepath.Join(d.data, "member"), d.wal} {
		entries, err := os.ReadDir(filepath.Dir(unit))
		if err != nil && !isMissing(err) {
			return nil, fmt.Errorf("%s: %w", d.member.Name, err)
		}
		for _, e := range entries {
			if run, ok := strings.CutPrefix(e.Name(), filepath.Base(unit)+".before-"); ok && !slices.Contains(runs, run) {
				runs = append(runs, run)
			}
		}
	}
	return runs, nil
}

// dbPath returns the path of the database in a unit of the data dir.
func (d *memberDirs) dbPath(unit string) string {
	if d.inner {
		return filepath.Join(unit, "snap", "db")
	}
	return filepath.Join(unit, "member", "snap", "db")
}

// hasMember reports whether the member's data dir has a database.
func (d *memberDirs) hasMember() bool {
	_, err := os.Stat(d.dbPath(d.unitDir()))
	return err == nil
}

func (d *memberDirs) markerPath() string { return filepath.Join(d.state, "inhibited") }

// resolveLinks follows symbolic links. The last element of the path need not exist.
func resolveLinks(path string) (string, error) {
	path = filepath.Clean(path)
	real, err := filepath.EvalSymlinks(path)
	if err == nil {
		return real, nil
	}
	if !isMissing(err) {
		return "", err
	}
	if info, lerr := os.Lstat(path); lerr == nil && info.Mode()&fs.ModeSymlink != 0 {
		return "", fmt.Errorf("it is a symbolic link to nowhere (mount or create its target): %w", err)
	}
	parent, err := filepath.EvalSymlinks(filepath.Dir(path))
	if isMissing(err) {
		return "", fmt.Errorf("its parent directory is missing (mount its disk, or create it): %w", err)
	} else if err != nil {
		return "", fmt.Errorf("its parent directory: %w", err)
	}
	return filepath.Join(parent, filepath.Base(path)), nil
}

// resolveLinksBelow is like [resolveLinks], but nothing below the data dir need exist, because it is lost with it.
func resolveLinksBelow(dataDir, path string) (string, error) {
	path = filepath.Clean(path)
	if _, err := os.Lstat(path); !isMissing(err) || !disk.IsInside(filepath.Dir(path), dataDir) {
		return resolveLinks(path)
	}
	parent, err := resolveLinksBelow(dataDir, filepath.Dir(path))
	return filepath.Join(parent, filepath.Base(path)), err
}

// nearestDir returns a directory, or the first one above it that exists.
func nearestDir(dir string) string {
	for _, err := os.Lstat(dir); isMissing(err) && dir != filepath.Dir(dir); _, err = os.Lstat(dir) {
		dir = filepath.Dir(dir)
	}
	return dir
}

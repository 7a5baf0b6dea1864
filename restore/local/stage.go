package local

import (
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"

	"github.com/requorum/requorum/internal/dbfile"
	"github.com/requorum/requorum/internal/disk"
	"github.com/requorum/requorum/restore/hostapi"
	"github.com/requorum/requorum/restore/machine"
)

// Stage implements [hostapi.Host].
func (h *Host) Stage(ctx context.Context, req hostapi.StageRequest, db io.Reader) error {
	p, err := h.openDirs(req.Member, req.Run)
	if err != nil {
		return err
	}
	return p.exclusively(ctx, func() error {
		if err := p.checkOwner(req.Run, req.Owner); err != nil {
			return err
		}
		return h.stage(ctx, p, req, db)
	})
}

func (h *Host) stage(ctx context.Context, p *memberDirs, req hostapi.StageRequest, db io.Reader) error {
	j, err := p.ownJournal()
	if err != nil {
		return err
	}
	if j.Here.Staged != nil && j.Here.Staged.Checksum == req.Checksum {
		if ok, _, err := compareStaged(ctx, j.Here); err != nil {
			return fmt.Errorf("%s: inspect the staged data: %w", p.member.Name, err)
		} else if ok {
			return nil
		}
	}
	if !j.Here.SwapBegun.IsZero() {
		return p.hostError(hostapi.HostChanged, "", "stage: the exchange has begun already")
	}
	j.Here.Staged, j.Here.StageBegun = nil, h.now().UTC()
	if err := p.writeJournal(j); err != nil {
		return err
	}
	if err := p.discardUnits(j.Here); err != nil {
		return err
	}
	if err := p.buildUnits(ctx, req, db, &j.Here); err != nil {
		return errors.Join(fmt.Errorf("%s: stage: %w", p.member.Name, err), p.discardUnits(j.Here))
	}
	if err := p.writeJournal(j); err != nil {
		return errors.Join(err, p.discardUnits(j.Here))
	}
	return nil
}

// buildUnits builds the staged units and records them in here.
func (d *memberDirs) buildUnits(ctx context.Context, req hostapi.StageRequest, db io.Reader, here *hostapi.Here) error {
	if maker, ok := d.service().(dirMaker); ok {
		if err := maker.makeDataDir(ctx); err != nil {
			return err
		}
	}
	units := d.units()
	data := units[0].Staged + ".part" // a whole data dir, of which the unit may be the inner part
	unit := data
	if d.inner {
		unit = filepath.Join(data, "member")
	}
	dir := dbfile.MemberDir{DataDir: data, Name: d.member.Name, PeerURLs: req.InitialCluster[d.member.Name],
		InitialCluster: initialCluster(req.InitialCluster), Token: req.Token}
	switch {
	case d.apart:
		dir.WALDir = units[1].Staged + ".part"
	case d.wal != filepath.Join(d.data, "member", "wal"):
		rel, err := filepath.Rel(d.unitDir(), d.wal)
		if err != nil {
			return err
		}
		dir.WALDir = filepath.Join(unit, rel)
	}
	if err := d.writeDatabase(ctx, dir, db, req); err != nil {
		return err
	}
	built := []string{unit}
	if d.apart {
		built = append(built, dir.WALDir)
	}
	for i, b := range built {
		if err := d.copyOwner(ctx, b, units[i].Live); err != nil {
			return err
		}
		if err := rename(b, units[i].Staged); err != nil {
			return err
		}
	}
	if d.inner {
		if err := os.RemoveAll(data); err != nil {
			return err
		}
	}
	return d.recordStaged(req, units, here)
}

// buildJoining builds the data dir of a member that a running cluster has added.
func buildJoining(dir dbfile.MemberDir, who hostapi.Join) error {
	ids := [2]uint64{}
	for i, text := range []string{who.ClusterID, who.MemberID} {
		var err error
		if ids[i], err = strconv.ParseUint(text, 16, 64); err != nil {
			return fmt.Errorf("id %q: %w", text, err)
		}
	}
	return dbfile.StageJoining(dir, ids[0], ids[1])
}

// writeDatabase builds the data dir and makes sure that its database is the announced one. The kernel copies a local
// file, of which only the size is compared.
func (d *memberDirs) writeDatabase(ctx context.Context, dir dbfile.MemberDir, db io.Reader,
	req hostapi.StageRequest) error {
	if req.Join != nil {
		return buildJoining(dir, *req.Join)
	}
	if f, ok := db.(*os.File); ok {
		if info, err := f.Stat(); err != nil {
			return err
		} else if info.Size() != req.Size {
			return fmt.Errorf("the database has %d bytes, not %d", info.Size(), req.Size)
		}
		if req.Take {
			if moved, err := d.moveDatabase(dir, f.Name()); moved || err != nil {
				return err
			}
		}
		return dbfile.Stage(ctx, dir, f)
	}
	if t, ok := db.(hostapi.Transfer); ok {
		if err := receive(ctx, d.partialDB(), t, req); err != nil {
			return err
		}
		return dbfile.StageMoved(dir, d.partialDB())
	}
	sum := hostapi.NewChecksum()
	count := &counter{r: io.TeeReader(db, sum)}
	if err := dbfile.Stage(ctx, dir, count); err != nil {
		return err
	}
	if got := hex.EncodeToString(sum.Sum(nil)); count.n != req.Size || got != req.Checksum {
		return fmt.Errorf("the database arrived with %d bytes and checksum %s, not %d and %s", count.n, got, req.Size,
			req.Checksum)
	}
	return nil
}

// moveDatabase builds the data dir around the database at path, unless that is on another file system.
func (d *memberDirs) moveDatabase(dir dbfile.MemberDir, path string) (moved bool, err error) {
	err = os.Rename(path, d.partialDB())
	if errors.Is(err, syscall.EXDEV) {
		return false, nil
	}
	if err != nil {
		return false, err
	}
	if err := dbfile.StageMoved(dir, d.partialDB()); err != nil {
		return false, err
	}
	return true, disk.CopySELinuxLabel(dir.DataDir, dir.DataDir) // not that of where the file was
}

// recordStaged records the staged units.
func (d *memberDirs) recordStaged(req hostapi.StageRequest, units []hostapi.Unit, here *hostapi.Here) error {
	var roots []string
	for i := range units {
		id, err := identify(units[i].Staged)
		if err != nil {
			return err
		}
		units[i].New = id
		if units[i].Old, err = identify(units[i].Live); err != nil {
			return err
		}
		roots = append(roots, units[i].Staged)
	}
	files, err := stampFiles(roots)
	if err != nil {
		return err
	}
	here.Units = units
	here.Staged = &hostapi.Staged{Checksum: req.Checksum, Boot: machine.BootID(), Files: files}
	if req.Join == nil {
		if here.Staged.DB, err = filepath.Rel(units[0].Staged, d.dbPath(units[0].Staged)); err != nil {
			return err
		}
	}
	return nil
}

// copyOwner gives a staged unit the owner, the SELinux label and the mode of the directory that it will replace. If
// there is none, the owner is the user of the service, else that of the parent directory: etcd must be able to open it.
func (d *memberDirs) copyOwner(ctx context.Context, staged, live string) error {
	info, err := os.Stat(live)
	mode, exists := fs.FileMode(0o700), err == nil
	var of *machine.Owner
	switch {
	case err == nil:
		mode = info.Mode().Perm()
	case isMissing(err):
		if of = d.service().forecast(ctx).Owner; of != nil {
			break
		}
		if info, err = os.Stat(filepath.Dir(live)); err != nil {
			return err
		}
	default:
		return err
	}
	guessed := of == nil && !exists
	if of == nil {
		of = new(machine.OwnerOfFile(info))
	}
	mayKeep := guessed || of.UID == os.Geteuid() // only root can give files away
	if of.UID != os.Geteuid() || of.GID != os.Getegid() {
		err := filepath.WalkDir(staged, func(path string, entry fs.DirEntry, err error) error {
			if err != nil {
				return err
			}
			if err := os.Lchown(path, of.UID, of.GID); err != nil && (!mayKeep || !errors.Is(err, fs.ErrPermission)) {
				return err
			}
			return disk.Sync(path) // or a file: a lost owner would keep etcd from opening it
		})
		if err != nil {
			return fmt.Errorf("give it the owner that %s has or should have: %w", live, err)
		}
	}
	if err := os.Chmod(staged, mode); err != nil {
		return err
	}
	if err := disk.CopySELinuxLabel(staged, live); err != nil {
		return err
	}
	return disk.Sync(staged)
}

// discard removes what the run has staged here, except what was exchanged.
func (d *memberDirs) discard() error {
	j, err := d.ownJournal()
	if err != nil {
		return err
	}
	if where, detail, err := judgePlace(j.Here); err != nil {
		return err
	} else if where != hostapi.PlaceOld {
		return d.hostError(hostapi.HostChanged, "", "discard what is staged: the place is %s; %s", where, detail)
	}
	j.Here.Staged = nil
	if err := d.writeJournal(j); err != nil {
		return err
	}
	if err := os.Remove(d.partialDB()); err != nil && !isMissing(err) {
		return fmt.Errorf("%s: %w", d.member.Name, err)
	}
	return d.discardUnits(j.Here)
}

// discardUnits removes staged and incomplete dirs, never an old dir with a staged name.
func (d *memberDirs) discardUnits(here hostapi.Here) error {
	for i, u := range d.units() {
		id, err := identify(u.Staged)
		if err != nil {
			return fmt.Errorf("%s: %w", d.member.Name, err)
		}
		if id != "" && i < len(here.Units) && id == here.Units[i].Old {
			return d.hostError(hostapi.HostChanged, "", "%s is the directory that was there before the run; it is "+
				"not removed",
				u.Staged)
		}
		for _, path := range []string{u.Staged, u.Staged + ".part"} {
			if err := os.RemoveAll(path); err != nil {
				return fmt.Errorf("%s: remove %s: %w", d.member.Name, path, err)
			}
		}
	}
	return nil
}

// Fetch implements [hostapi.Host].
func (h *Host) Fetch(ctx context.Context, req hostapi.FetchRequest, w io.Writer) error {
	p, err := h.openDirs(req.Member, req.Before)
	if err != nil {
		return err
	}
	if req.Log {
		return p.fetchLog(ctx, req, w)
	}
	unit := p.unitDir()
	if req.Staged {
		unit = p.units()[0].Staged
	} else if req.Before != "" {
		unit = p.units()[0].Before
	}
	path := p.dbPath(unit)
	f, err := p.openDB(unit)
	if err != nil {
		return fmt.Errorf("%s: %w", p.member.Name, err)
	}
	defer f.Close()
	unlock, free, err := lockDB(path)
	if err != nil {
		return fmt.Errorf("%s: %w", p.member.Name, err)
	}
	defer unlock()
	if !free && !req.Running {
		return p.hostError(hostapi.HostRunning, "stop it first", "a process uses %s", path)
	}
	if !free {
		return p.copyIdle(ctx, f, w)
	}
	if _, err := io.Copy(w, disk.NewContextReader(ctx, f)); err != nil {
		return fmt.Errorf("%s: read %s: %w", p.member.Name, path, err)
	}
	return nil
}

func initialCluster(members map[string][]string) string {
	var parts []string
	for _, name := range slices.Sorted(maps.Keys(members)) {
		for _, u := range members[name] {
			parts = append(parts, name+"="+u)
		}
	}
	return strings.Join(parts, ",")
}

type counter struct {
	r io.Reader
	n int64
}

func (c *counter) Read(p []byte) (int, error) {
	n, err := c.r.Read(p)
	c.n += int64(n)
	return n, err
}

package local

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/requorum/requorum/internal/dbfile"
	"github.com/requorum/requorum/internal/disk"
	"github.com/requorum/requorum/restore/hostapi"
	"github.com/requorum/requorum/restore/machine"
)

// keptDirs returns the directories of database and WAL that the run has kept, wherever they are.
func (d *memberDirs) keptDirs() (unit, wal string, err error) {
	units := d.units()
	unit = units[0].Before
	if d.apart {
		return unit, units[1].Before, nil
	}
	rel, err := filepath.Rel(d.unitDir(), d.wal)
	return unit, filepath.Join(unit, rel), err
}

// inspectLog adds to s what the member's database and raft log contain. If the named run has kept the old dirs, it
// reads those, and otherwise the present ones. s.Log stays nil if there is no old member to read.
func (d *memberDirs) inspectLog(ctx context.Context, req hostapi.InspectRequest, s *hostapi.State) (err error) {
	// The dirs that a run has installed are never read in the place of the old ones.
	isKept := d.run != "" && s.Before != ""
	isInPlace := d.run == "" || s.Place == hostapi.PlaceOld
	if !isKept && !isInPlace {
		return nil
	}

	unit, wal := d.unitDir(), d.wal
	if isKept {
		unit, wal, err = d.keptDirs()
		if err != nil {
			return fmt.Errorf("%s: %w", d.member.Name, err)
		}
		s.Unsavable = d.findUnreadFile(filepath.Dir(filepath.Dir(d.dbPath(unit))), wal)
	}

	if d.hasNoData(ctx, unit, wal) {
		return nil
	}

	// A damaged database can be the reason why etcd keeps crashing, and only the hash reads all of its pages.
	req.Hash = req.Hash || s.Exits >= hostapi.EndsAgain || s.AwaitsRestart()
	facts, err := d.gatherDisk(ctx, unit, wal, req)
	if err != nil {
		return err
	}

	s.Log, s.EntrySum = describeDisk(facts, judgeDisk(facts)), facts.entrySum
	return nil
}

// hasNoData reports whether neither the database nor the log can contain anything that a client has written.
func (d *memberDirs) hasNoData(ctx context.Context, unit, wal string) bool {
	_, err := os.Stat(d.dbPath(unit))
	if isMissing(err) {
		return !mayHaveChanges(ctx, wal)
	}
	return d.hasNeverJoined(unit, wal)
}

// gatherDisk reads the database, and then the raft log. A file that cannot be read is a fact, and no error.
func (d *memberDirs) gatherDisk(ctx context.Context, unit, wal string, req hostapi.InspectRequest) (diskFacts, error) {
	written := lastWrite(wal).UTC()
	db, err := d.gatherDB(ctx, unit, req)
	if err != nil {
		return diskFacts{}, fmt.Errorf("%s: %w", d.member.Name, err)
	}

	f := diskFacts{db: db, written: written}
	if db.openErr != nil {
		return f, nil
	}

	f.logErr = d.checkLog(unit, wal)
	if f.logErr == nil {
		v2 := d.readV2Store(unit)
		f.log, f.logErr = v2.ReadLog(ctx, wal)
		f.v2Keys = v2.Count(time.Now())
	}
	if f.logErr == nil && req.Entry > 0 {
		f.entrySum, f.logErr = dbfile.SumEntry(ctx, wal, req.Entry)
	}

	if judgeDB(db) == dbReadable && f.logErr == nil {
		f.db.isForeign, _ = dbfile.IsForeign(ctx, d.dbPath(unit), wal, f.log) // the check before a replay names damage
	}

	// An etcd that was started empty answers no client until it has a quorum. Its log is like that of a restored member,
	// so only the database tells them apart. Without a change in the log, etcd leaves the pages of the keys alone.
	isIdle := f.logErr == nil && f.log.Damage == "" && f.log.Change == 0
	if judgeDB(db) == dbInUse && isIdle {
		at, err := dbfile.ReadPosition(d.dbPath(unit))
		f.db.isBlankInUse = err == nil && at.Revision == 1

		// If the log was deleted, etcd begins a new one. That looks like an old disk, although the database has it all.
		seemsAhead := err == nil && at.Revision > 1 && at.Index > f.log.Index
		if seemsAhead && isLogBefore(ctx, wal, at.Index) {
			f.db.position = &at
		}
	}

	// Without a log, only the database shows how far the member has come. Such an etcd keeps the file open and answers
	// no one while it waits for its peers.
	if judgeDB(db) == dbInUse && f.logErr != nil {
		if at, err := dbfile.ReadPosition(d.dbPath(unit)); err == nil {
			f.db.position = &at
		}
	}
	return f, context.Cause(ctx)
}

// readV2Store returns the keys of API v2 in the newest raft snapshot that can be read, as etcd does at its start.
func (d *memberDirs) readV2Store(unit string) dbfile.V2Store {
	dir := filepath.Dir(d.dbPath(unit))
	entries, _ := os.ReadDir(dir) // the reader of the database reports that
	for _, e := range slices.Backward(entries) {
		if filepath.Ext(e.Name()) != ".snap" || !e.Type().IsRegular() {
			continue
		}
		if f, err := machine.OpenBelow(d.topOf(unit), filepath.Join(dir, e.Name())); err == nil {
			store, err := dbfile.ReadV2Store(f)
			if f.Close(); err == nil {
				return store
			}
		}
	}
	return dbfile.V2Store{}
}

// isLogBefore reads a log anew, because a running etcd adds to it, and reports whether it ends before an index.
func isLogBefore(ctx context.Context, wal string, index uint64) bool {
	log, err := dbfile.ReadLog(ctx, wal)
	return err == nil && log.Index < index
}

// gatherDB reads the database. It returns an error only if it is unknown whether the file exists.
func (d *memberDirs) gatherDB(ctx context.Context, unit string, req hostapi.InspectRequest) (dbFacts, error) {
	path := d.dbPath(unit)
	info, err := os.Stat(path)
	if isMissing(err) {
		return dbFacts{isMissing: true}, nil
	}
	if err != nil {
		return dbFacts{}, err
	}

	db := dbFacts{bytes: info.Size(), openErr: d.checkDB(unit)}
	if db.openErr != nil {
		return db, nil
	}
	db.position, db.readErr = readPosition(path)

	// A scan is slow. It runs on request, unless etcd has the file open, and to tell damage from other read errors.
	isRequested := req.Hash && db.position != nil
	if isRequested || db.readErr != nil {
		db.scan = scanDB(ctx, path)
	}
	return db, nil
}

// hasNeverJoined reports whether etcd has left only a blank database, which is no damaged member.
func (d *memberDirs) hasNeverJoined(unit, wal string) bool {
	_, err := os.Lstat(wal)
	return isMissing(err) && d.checkDB(unit) == nil && dbfile.IsBlank(d.dbPath(unit))
}

// The files of etcd that are read, or have no data of their own: below its directory member, and in that of the log.
var (
	memberFiles = regexp.MustCompile(`^(wal\.(tmp|broken\.[0-9.]+)/(0{16}-0{16}\.wal|[01]\.tmp)|` +
		`snap/(db|db\.tmp\.?[0-9]*|tmp[0-9]+|[0-9a-f-]{16,33}\.snap(\.db|\.broken)?))$`)
	logFiles = regexp.MustCompile(`^([0-9a-f]{16}-[0-9a-f]{16}\.wal|[01]\.tmp)$`)
)

// findUnreadFile describes a file in the kept dirs that would be removed without being read, such as a copy of the
// database, or a log that etcd has set aside as broken. It returns "" if there is none.
func (d *memberDirs) findUnreadFile(member, wal string) (found string) {
	matches := func(files *regexp.Regexp, dir, path string) bool {
		name, ok := strings.CutPrefix(path, dir+string(filepath.Separator))
		return ok && files.MatchString(filepath.ToSlash(name))
	}
	for _, u := range d.units() {
		_ = filepath.WalkDir(u.Before, func(path string, e fs.DirEntry, err error) error { // it sets found instead
			switch {
			case isMissing(err):
			case err != nil:
				found = err.Error()
			case !e.Type().IsRegular(), matches(memberFiles, member, path), matches(logFiles, wal, path):
			case d.member.ServiceProperties().SharesOnlyVolume && (e.Name() == idFile || e.Name() == joinFile):
			case disk.IsSameFile(path, u.Live+strings.TrimPrefix(path, u.Before)): // see linkOtherFiles
			default:
				found = path + ", which is neither etcd's database nor its log: move it away"
			}
			return nil
		})
	}
	return found
}

// mayHaveChanges reports whether a raft log changes keys, users or roles, or cannot be read to its end.
func mayHaveChanges(ctx context.Context, wal string) bool {
	log, err := dbfile.ReadLog(ctx, wal)
	return log.Change > 0 || log.Damage != "" || err != nil && !isMissing(err)
}

// scanDB checks every page of a database. It returns the zero value if the check cannot be made.
func scanDB(ctx context.Context, path string) dbScan {
	f, err := os.Open(path)
	if err != nil {
		return dbScan{}
	}
	defer f.Close()

	r, err := dbfile.CheckInChild(ctx, f, dbfile.CheckOptions{Unhashed: true})
	if err == nil {
		return dbScan{hash: fmt.Sprintf("%08x", r.HashKV.Hash), compacted: r.CompactRevision}
	}

	damage, isChecked := errors.AsType[*dbfile.CheckError](err)
	if isChecked && damage.Stage != dbfile.StageOpen {
		return dbScan{damage: damage}
	}
	return dbScan{}
}

// readPosition returns the position of a database in the raft log, or nil if a process has it open.
func readPosition(path string) (*dbfile.Position, error) {
	unlock, free, err := lockDB(path)
	if err != nil || !free {
		return nil, err
	}
	defer unlock()
	at, err := dbfile.ReadPosition(path)
	return &at, err
}

// fetchLog writes the entries above an index of one of the member's raft logs.
func (d *memberDirs) fetchLog(ctx context.Context, req hostapi.FetchRequest, w io.Writer) (err error) {
	unit, wal := d.unitDir(), d.wal
	if req.Before != "" {
		unit, wal, err = d.keptDirs()
	}
	if err == nil {
		err = d.checkLog(unit, wal)
	}
	if err == nil {
		err = dbfile.CopyLog(ctx, wal, req.After, w)
	}
	if err != nil {
		return fmt.Errorf("%s: %w", d.member.Name, err)
	}
	return nil
}

// mayHaveJoined reports whether the database may be that of a member. An etcd that was started on a lost disk, and has
// ended because the others know it, leaves a database without members, and no log.
func (d *memberDirs) mayHaveJoined() bool {
	if d.checkDB(d.unitDir()) != nil {
		return true
	}
	members, err := dbfile.ReadMembers(d.dbPath(d.unitDir()))
	return err != nil || len(members) > 0
}

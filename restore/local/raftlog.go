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
	"strings"

	"github.com/requorum/requorum/internal/etcd/cluster"
	"github.com/requorum/requorum/internal/etcd/dbfile"
	"github.com/requorum/requorum/internal/sys/disk"
	"github.com/requorum/requorum/restore"
)

// keptDirs returns the directories of database and WAL that the run has kept, wherever they are.
func (p *memberDirs) keptDirs() (unit, wal string, err error) {
	units := p.units()
	unit = units[0].Before
	if p.apart {
		return unit, units[1].Before, nil
	}
	rel, err := filepath.Rel(p.unitDir(), p.wal)
	return unit, filepath.Join(unit, rel), err
}

// inspectLog reads the end of the member's raft log: in the dirs that the run has kept, if one was named, else in the
// present ones.
func (p *memberDirs) inspectLog(ctx context.Context, req restore.InspectRequest, s *restore.State) error {
	unit, wal := p.unitDir(), p.wal
	switch {
	case p.run == "":
	case s.Before != "":
		var err error
		if unit, wal, err = p.keptDirs(); err != nil {
			return fmt.Errorf("%s: %w", p.member.Name, err)
		}
		s.Unsavable = p.findUnreadFile(filepath.Dir(filepath.Dir(p.dbPath(unit))), wal)
	case s.Place != restore.PlaceOld:
		return nil // no member
	}
	info, err := os.Stat(p.dbPath(unit))
	l := &restore.RaftLog{Written: lastWrite(wal).UTC()}
	var at *dbfile.Position
	var dbErr error
	switch {
	case isMissing(err) && !mayHaveChanges(ctx, wal), p.hasNeverJoined(unit, wal):
		return nil
	case isMissing(err):
		l.DBMissing, l.DBDamage = true, "the file is missing"
		if s.Before != "" {
			s.Unsavable = "a raft log whose database is missing"
		}
	case err != nil:
		return fmt.Errorf("%s: %w", p.member.Name, err)
	default:
		l.DBBytes = info.Size()
		if err := p.checkDB(unit); err != nil {
			l.Problem, l.DBDamage, s.Log = err.Error(), err.Error(), l
			return nil
		}
		at, dbErr = readPosition(p.dbPath(unit))
		if dbErr == nil && at != nil {
			addPosition(l, *at)
		}
		crashes := s.Exits >= restore.EndsAgain
		if dbErr != nil || at != nil && (req.Hash || crashes) { // the check tells damage from other errors
			hashDB(ctx, p.dbPath(unit), l)
		}
	}
	var log dbfile.Log
	logErr := p.checkLog(unit, wal)
	if logErr == nil {
		log, logErr = dbfile.ReadLog(ctx, wal)
	}
	if logErr == nil && req.Entry > 0 {
		s.EntrySum, logErr = dbfile.SumEntry(ctx, wal, req.Entry)
	}
	switch {
	case ctx.Err() != nil:
		return context.Cause(ctx)
	case logErr == nil:
		l.ClusterID, l.Term, l.Index, l.Commit, l.Damage = cluster.HexID(log.ClusterID), log.Term, log.Index,
			log.Commit, log.Damage
		l.Change, l.ChangeSum, l.Settled, l.SettledSum = log.Change, log.ChangeSum, log.Settled, log.SettledSum
		l.OpenTerm, l.Since = log.OpenTerm, log.Since
		if l.DBDamage != "" && l.Version == "" {
			addVersion(l, log.ClusterVersion)
		}
		if at != nil && at.IsRestoredAfter(log) {
			l.Damage = "it is from before the database was restored: was wal_dir not configured then?"
		} else if at != nil && at.Index > log.Index && l.Damage == "" {
			l.Damage = fmt.Sprintf("it ends at index %d, and the database has %d: is wal_dir right?", log.Index, at.Index)
		}
	default:
		l.Problem = logErr.Error()
		if at != nil {
			l.Term, l.Index = at.Term, at.Index
		}
	}
	if dbErr != nil && l.DBDamage == "" { // a damaged database says nothing about the log
		l.Problem = errors.Join(dbErr, logErr).Error()
	}
	s.Log = l
	return nil
}

// addPosition adds what a database has applied of the log.
func addPosition(l *restore.RaftLog, at dbfile.Position) {
	l.DBIndex, l.DBRevision, l.DBAuth, l.DBAccess = at.Index, at.Revision, at.AuthHash, at.AccessHash
	addVersion(l, at.ClusterVersion)
}

func addVersion(l *restore.RaftLog, clusterVersion string) {
	if clusterVersion != "3.0.0" { // etcd has this until every member has reported its version
		l.Version = clusterVersion
	}
}

// hasNeverJoined reports whether etcd has left only a blank database, which is no damaged member.
func (p *memberDirs) hasNeverJoined(unit, wal string) bool {
	_, err := os.Lstat(wal)
	return isMissing(err) && p.checkDB(unit) == nil && dbfile.IsBlank(p.dbPath(unit))
}

// The files of etcd that are read, or have no data of their own: below its directory member, and in that of the log.
var (
	memberFiles = regexp.MustCompile(`^(wal\.(tmp|broken\.[0-9.]+)/(0{16}-0{16}\.wal|[01]\.tmp)|` +
		`snap/(db|db\.tmp\.?[0-9]*|tmp[0-9]+|[0-9a-f-]{16,33}\.snap(\.db|\.broken)?))$`)
	logFiles = regexp.MustCompile(`^([0-9a-f]{16}-[0-9a-f]{16}\.wal|[01]\.tmp)$`)
)

// findUnreadFile describes a file in the kept dirs that would be removed without being read, such as a copy of the
// database, or a log that etcd has set aside as broken. It returns "" if there is none.
func (p *memberDirs) findUnreadFile(member, wal string) (found string) {
	matches := func(files *regexp.Regexp, dir, path string) bool {
		name, ok := strings.CutPrefix(path, dir+string(filepath.Separator))
		return ok && files.MatchString(filepath.ToSlash(name))
	}
	for _, u := range p.units() {
		_ = filepath.WalkDir(u.Before, func(path string, e fs.DirEntry, err error) error { // it sets found instead
			switch {
			case isMissing(err):
			case err != nil:
				found = err.Error()
			case !e.Type().IsRegular(), matches(memberFiles, member, path), matches(logFiles, wal, path):
			case p.member.Service.Pod != nil && (e.Name() == idFile || e.Name() == joinFile):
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

// hashDB adds the hash of a database, or its damage. It adds nothing if the check cannot be made.
func hashDB(ctx context.Context, path string, l *restore.RaftLog) {
	f, err := os.Open(path)
	if err != nil {
		return
	}
	defer f.Close()
	r, err := dbfile.CheckInChild(ctx, f, dbfile.CheckOptions{Unhashed: true})
	if damage, ok := errors.AsType[*dbfile.CheckError](err); ok && damage.Stage != dbfile.StageOpen {
		l.DBDamage = damage.Error()
	} else if err == nil {
		l.DBHash, l.DBCompacted = fmt.Sprintf("%08x", r.HashKV.Hash), r.CompactRevision
	}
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
func (p *memberDirs) fetchLog(ctx context.Context, req restore.FetchRequest, w io.Writer) (err error) {
	unit, wal := p.unitDir(), p.wal
	if req.Before != "" {
		unit, wal, err = p.keptDirs()
	}
	if err == nil {
		err = p.checkLog(unit, wal)
	}
	if err == nil {
		err = dbfile.CopyLog(ctx, wal, req.After, w)
	}
	if err != nil {
		return fmt.Errorf("%s: %w", p.member.Name, err)
	}
	return nil
}

// mayHaveJoined reports whether the database may be that of a member. An etcd that was started on a lost disk, and has
// ended because the others know it, leaves a database without members, and no log.
func (p *memberDirs) mayHaveJoined() bool {
	if p.checkDB(p.unitDir()) != nil {
		return true
	}
	members, err := dbfile.ReadMembers(p.dbPath(p.unitDir()))
	return err != nil || len(members) > 0
}

// This file decides whether the database and the raft log of one member are usable. It reads no files.

package local

import (
	"cmp"
	"errors"
	"fmt"
	"time"

	"github.com/requorum/requorum/internal/dbfile"
	"github.com/requorum/requorum/internal/etcd"
	"github.com/requorum/requorum/restore/hostapi"
)

// diskFacts are what was read from the disk of one member.
type diskFacts struct {
	db dbFacts

	log      dbfile.Log
	logErr   error     // why the log cannot be read at all
	written  time.Time // when a file of the log was last changed
	v2Keys   int
	entrySum *uint32 // of the entry that the request names, or nil
}

// dbFacts are what was read from a database file.
type dbFacts struct {
	isMissing bool
	bytes     int64
	openErr   error // why the file is not opened, such as a link that must not be followed

	// position is the last entry of the log that the database has applied. It is nil if the file was not read, such as
	// while etcd has it open. With readErr, it can be incomplete.
	position *dbfile.Position
	readErr  error

	isBlankInUse bool // etcd has the file open, and no key was ever written to it
	isForeign    bool // see [dbfile.IsForeign]

	scan dbScan // zero unless every page was checked
}

// A dbScan is the result of a check of every page: either the damage, or the hash.
type dbScan struct {
	damage    error
	hash      string
	compacted int64 // the compacted revision, on which the hash depends
}

// A diskVerdict judges database and log apart, because one can be usable without the other.
type diskVerdict struct {
	db  dbVerdict
	log logVerdict
}

type dbVerdict string

const (
	dbMissing    dbVerdict = "missing"
	dbUnopened   dbVerdict = "unopened"
	dbDamaged    dbVerdict = "damaged"    // a scan has proven it
	dbUnreadable dbVerdict = "unreadable" // for a reason that is not known to be damage
	dbForeign    dbVerdict = "foreign"    // it does not belong to the raft log
	dbInUse      dbVerdict = "in_use"     // etcd has it open, so only its size is known
	dbReadable   dbVerdict = "readable"
)

type logVerdict string

const (
	logNotTried      logVerdict = "not_tried" // nothing is read beside a database that cannot be opened
	logUnreadable    logVerdict = "unreadable"
	logBeforeRestore logVerdict = "before_restore" // a restore has replaced the database, and has left the old log
	logDamaged       logVerdict = "damaged"        // only its beginning can be read
	logBehindDB      logVerdict = "behind_db"      // it is whole, but lacks entries that the database has applied
	logReadable      logVerdict = "readable"
)

// judgeDisk returns the condition of a member's database and raft log.
func judgeDisk(f diskFacts) diskVerdict {
	return diskVerdict{db: judgeDB(f.db), log: judgeLog(f)}
}

func judgeDB(db dbFacts) dbVerdict {
	switch {
	case db.isMissing:
		return dbMissing
	case db.openErr != nil:
		return dbUnopened
	case db.scan.damage != nil:
		return dbDamaged
	case db.readErr != nil:
		return dbUnreadable
	case db.isForeign:
		return dbForeign
	case db.position == nil:
		return dbInUse
	}
	return dbReadable
}

func judgeLog(f diskFacts) logVerdict {
	if f.db.openErr != nil {
		return logNotTried
	}
	if f.logErr != nil {
		return logUnreadable
	}

	// etcd logs an entry before it applies it, so a database is never ahead of its own whole log. A restore raises the
	// index of the database by far more than damage could explain.
	applied := f.db.position
	isDBRestored := applied != nil && applied.IsRestoredAfter(f.log)
	isDBAhead := applied != nil && applied.Index > f.log.Index

	switch {
	case isDBRestored:
		return logBeforeRestore
	case f.log.Damage != "":
		return logDamaged
	case isDBAhead:
		return logBehindDB
	}
	return logReadable
}

// describeDisk returns the reply of a host. Problem means that the disk as a whole cannot be judged. DBDamage concerns
// only the database, and Damage only the log.
func describeDisk(f diskFacts, v diskVerdict) *hostapi.RaftLog {
	l := measureDisk(f, v)

	switch v.log {
	case logUnreadable:
		l.Problem = f.logErr.Error()
	case logBeforeRestore:
		l.Damage = "it is from before the database was restored: was wal_dir not configured then?"
	case logDamaged:
		l.Damage = f.log.Damage
	case logBehindDB:
		l.Damage = fmt.Sprintf("it ends at index %d, and the database has %d: was it deleted, or is wal_dir wrong?",
			f.log.Index, f.db.position.Index)
	}

	switch v.db {
	case dbMissing:
		l.DBMissing, l.DBDamage = true, "the file is missing"
	case dbUnopened:
		l.DBDamage, l.Problem = f.db.openErr.Error(), f.db.openErr.Error()
	case dbDamaged:
		l.DBDamage = f.db.scan.damage.Error()
	case dbForeign:
		l.DBForeign, l.DBDamage = true, dbfile.ErrForeign.Error()
	case dbUnreadable:
		l.Problem = errors.Join(f.db.readErr, f.logErr).Error()
	}
	return l
}

// measureDisk returns the reply of a host without the descriptions of what is wrong.
func measureDisk(f diskFacts, v diskVerdict) *hostapi.RaftLog {
	l := &hostapi.RaftLog{Written: f.written, DBBytes: f.db.bytes, V2Keys: f.v2Keys}

	applied := f.db.position
	switch {
	case v.db == dbForeign: // it shows nothing about the member
		l.Version = cmp.Or(agreedVersion(f.log.ClusterVersion), agreedVersion(applied.ClusterVersion))
	case applied != nil && f.db.readErr == nil:
		l.DBHash, l.DBCompacted = f.db.scan.hash, f.db.scan.compacted
		l.DBIndex, l.DBRevision = applied.Index, applied.Revision
		l.DBAuth, l.DBAccess = applied.AuthHash, applied.AccessHash
		l.Version = agreedVersion(applied.ClusterVersion)
	}

	if f.db.isBlankInUse {
		l.DBRevision = 1
	}

	// Without a log, the database shows how far the member has come at least.
	if v.log == logUnreadable || v.log == logNotTried {
		if applied != nil {
			l.Term, l.Index = applied.Term, applied.Index
		}
		return l
	}

	l.ClusterID = etcd.HexID(f.log.ClusterID)
	l.Term, l.Index, l.Commit = f.log.Term, f.log.Index, f.log.Commit
	l.Change, l.ChangeSum = f.log.Change, f.log.ChangeSum
	l.Settled, l.SettledSum = f.log.Settled, f.log.SettledSum
	l.OpenTerm, l.Since = f.log.OpenTerm, f.log.Since

	isDBLost := v.db == dbMissing || v.db == dbDamaged
	if isDBLost && l.Version == "" {
		l.Version = agreedVersion(f.log.ClusterVersion)
	}
	return l
}

// agreedVersion returns the version of a cluster, or "" for the one that etcd has until every member reports its own.
func agreedVersion(clusterVersion string) string {
	if clusterVersion == "3.0.0" {
		return ""
	}
	return clusterVersion
}

package history

import (
	"cmp"
	"time"
)

// A RaftLog is the end of a member's raft log, and what its database has applied. Hosts send it, and plans store it.
type RaftLog struct {
	ClusterID string `json:"cluster_id"` // 16 hex digits
	Term      uint64 `json:"term"`
	Index     uint64 `json:"index"`
	Commit    uint64 `json:"commit"`               // known here to be committed
	Change    uint64 `json:"change,omitempty"`     // the last entry that changes keys, users or roles
	ChangeSum uint32 `json:"change_sum,omitempty"` // its checksum
	// Settled is the last change up to Commit, and OpenTerm the term of the first change after it, or 0.
	Settled    uint64 `json:"settled,omitempty"`
	SettledSum uint32 `json:"settled_sum,omitempty"`
	OpenTerm   uint64 `json:"open_term,omitempty"`
	Since      uint64 `json:"since,omitempty"`  // the term in which it got its first entry from a leader, or 0
	Damage     string `json:"damage,omitempty"` // where and why it ends before its end
	// why it cannot be read at all; then Term and Index are the database's
	Problem string    `json:"problem,omitempty"`
	Written time.Time `json:"written"` // its last change
	// What the database file contains of it; zero if a process has the file open, except for revision 1.
	DBIndex    uint64 `json:"db_index,omitempty"`
	DBRevision int64  `json:"db_revision,omitempty"`
	DBBytes    int64  `json:"db_bytes,omitempty"`
	Version    string `json:"version,omitempty"`   // of the cluster, such as 3.5.0
	DBAuth     string `json:"db_auth,omitempty"`   // the hash of users and roles
	DBAccess   string `json:"db_access,omitempty"` // one without the passwords, which members may salt differently
	// On request, if etcd keeps crashing, or if the fields above cannot be read: the HashKV of the
	// database and its compacted revision, or why the check failed.
	DBHash      string `json:"db_hash,omitempty"`
	DBCompacted int64  `json:"db_compacted,omitempty"`
	DBDamage    string `json:"db_damage,omitempty"`
	// DBMissing means that only the log is left. DBDamage is set, too.
	DBMissing bool `json:"db_missing,omitempty"`
	// DBForeign means that the database does not belong to the log, so its position is left out. DBDamage is set, too.
	DBForeign bool `json:"db_foreign,omitempty"`
	// V2Keys is the number of keys of etcd's API v2, which the database lacks.
	V2Keys int `json:"v2_keys,omitempty"`
}

// HasNeverHadKeys reports whether all of the disk was read, and no key was ever written to it. Users and roles do not
// count, because installers create them.
func (l RaftLog) HasNeverHadKeys() bool {
	isWhole := l.Problem == "" && l.Damage == "" && l.DBDamage == ""
	return isWhole && l.DBRevision == 1 && l.Change <= l.DBIndex
}

// HasFlawsOf reports whether both logs are whole, damaged or unreadable alike. The descriptions do not count, because
// another version can have written one of them.
func (l RaftLog) HasFlawsOf(o RaftLog) bool {
	isReadAlike := (l.Problem == "") == (o.Problem == "")
	endsAlike := (l.Damage == "") == (o.Damage == "")
	return isReadAlike && endsAlike
}

// Compare orders logs as an election does: by the term of the last entry, then by its index.
func (l RaftLog) Compare(o RaftLog) int {
	return cmp.Or(cmp.Compare(l.Term, o.Term), cmp.Compare(l.Index, o.Index))
}

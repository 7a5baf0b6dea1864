package dbfile

import (
	"fmt"
	"os"
	"time"

	"github.com/requorum/requorum/storage/catalog"
)

// HashKV identifies the content of the key bucket, as the RPC Maintenance.HashKV does. Two values are comparable only
// if they have the same CompactRevision and Revision.
type HashKV struct {
	Hash            uint32
	CompactRevision int64 // -1 if the history was never compacted
	Revision        int64 // the hash covers all rows up to and including this revision
}

// Alarm is an active alarm.
type Alarm struct {
	Member uint64 // member ID
	Type   string // "NOSPACE", "CORRUPT", or the number of an unknown type
}

// Report is the result of a check that the database file passed.
type Report struct {
	Size    int64  // in bytes, with the trailer
	SHA256  string // of the whole file with the trailer, in hex
	Trailer bool   // the file ends with the sha256 of everything before

	Revision        int64 // current revision of a server that starts on the file
	CompactRevision int64 // compacted revision of such a server; -1 if the history was never compacted
	HashKV          HashKV
	Keys            int64 // live keys at Revision
	TransientKeys   int64 // those of Keys that have no lease, and have one of [TransientPrefixes]
	Rows            int64 // rows of the key bucket, with tombstones and old versions
	Tombstones      Tombstones

	// EarlierHashKV is HashKV at the revision of [CheckOptions.Follows], or zero if the two cannot be compared.
	EarlierHashKV HashKV
	Census        string // of the live keys
	OtherKeys     bool   // they contradict the census of [CheckOptions.Follows]

	// CompactSize estimates the size in bytes after Prepare has removed the history and free pages. The error is a few
	// percent.
	CompactSize int64

	Leases       int
	LeaseHash    string // hex sha256 of the lease bucket, see bucketHash
	AuthHash     string // hex sha256 of the buckets auth, authUsers and authRoles, see bucketHash
	AuthEnabled  bool
	AuthRevision uint64 // rises with each change of a user or a role

	StorageVersion  string // such as "3.6.0"; empty before 3.6
	Alarms          []Alarm
	Downgrade       bool // a downgrade of the cluster was in progress
	RaftTerm        uint64
	ConsistentIndex uint64
	Members         []ListedMember // of the cluster, as the file lists them

	Index *Index
}

// Stages of a check. Structure, rows and trailer are checked at the same time. If several stages fail, the error names
// the trailer.
const (
	StageOpen      = "open"      // the child process did not start or could not read the file
	StageSize      = "size"      // the file is too short, or shorter than the database needs
	StageTrailer   = "trailer"   // the sha256 trailer is missing or wrong
	StageStructure = "structure" // pages, their order and their references
	StageRows      = "rows"      // a bucket has a row that etcd never writes
	StageRevision  = "revision"  // the revisions in the file contradict each other
	StageLog       = "log"       // the file does not belong to the raft log beside it; see [IsForeign]
	StageCrash     = "crash"     // the file crashed the child process during the stage CheckError.During
)

// CheckError means that a database file failed the check: it is damaged, incomplete or not an etcd database.
type CheckError struct {
	Stage  string // one of the Stage constants
	During string // if Stage is StageCrash, the stage that was in progress
	Err    error
}

func (e *CheckError) Error() string {
	if e.During != "" {
		return fmt.Sprintf("check database file: %s during %s: %v", e.Stage, e.During, e.Err)
	}
	return fmt.Sprintf("check database file: %s: %v", e.Stage, e.Err)
}

func (e *CheckError) Unwrap() error { return e.Err }

// CheckOptions configure a check.
type CheckOptions struct {
	Select Select // keys for the Index

	// TrailerRequired rejects a file without a sha256 trailer. Set it for every file from the Snapshot RPC.
	TrailerRequired bool

	// Unhashed skips the sha256, which is half of the work, for callers that have a [Sum] of the same bytes. The report
	// then has no SHA256, and Trailer is true if a trailer exists, right or wrong.
	Unhashed bool

	// Trimmed, if set, is the layout of a file from a [TrimWriter]. It requires Unhashed. Such a file cannot be
	// mapped, so the child needs memory for the largest page.
	Trimmed *TrimmedLayout

	// Revision, if not 0, is a past revision: Revision, HashKV, Keys, CompactSize and Index of the report are then
	// those of a server that was at this revision. Everything else is as in the file. A revision outside the history of
	// the file gives a *CheckError with StageRevision.
	Revision int64

	// Follows, if set, is an earlier backup for [Report.CompareHistory].
	Follows *catalog.Manifest

	// Progress, if set, receives the number of checked bytes several times a second. Calls do not overlap.
	Progress func(done, total int64)

	// Stall is the longest time without progress, after which the check ends with an error. 0 means one minute.
	Stall time.Duration
}

// Size returns the number of bytes that a check of f covers.
func (o CheckOptions) Size(f *os.File) (int64, error) {
	if o.Trimmed != nil {
		return o.Trimmed.Size, nil
	}
	info, err := f.Stat()
	if err != nil {
		return 0, err
	}
	return info.Size(), nil
}

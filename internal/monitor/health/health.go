// Package health finds the problems of a cluster and of its backups, for requorum check and for serve.
//
// [Observe] asks every member once and returns facts. [Judge] compares them with thresholds and returns problems. A
// [Tracker] does the same for a series of observations: it also finds what only time shows, such as a leader that often
// changes, and it raises and drops a problem only if several observations agree. [Stored] judges the backups. Only
// Observe uses a connection, and nothing here uses a clock.
//
// A value that could not be measured is unknown. It causes no problem, and does not count as zero.
package health

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/requorum/requorum/internal/etcd/cluster"
	"github.com/requorum/requorum/internal/history/diagnosis"
	"github.com/requorum/requorum/internal/text/advice"
	"github.com/requorum/requorum/internal/text/problem"
)

// The names of problems. They are labels of metrics.
const (
	Quorum        = "quorum"          // too few more members can fail, or the quorum is lost
	Access        = "access"          // the cluster rejects requorum, so it cannot be judged
	MemberDown    = "member_down"     // one endpoint does not serve
	Unasked       = "unasked"         // voting members without an endpoint, or endpoints without a member
	Mixed         = "mixed_clusters"  // endpoints of several clusters
	NoSpace       = "no_space"        // a NOSPACE alarm
	Corrupt       = "corrupt"         // a CORRUPT alarm
	Diverged      = "diverged"        // members with the same raft entries have other data
	WentBack      = "went_back"       // the cluster lacks what its latest backup has
	MissingWrites = "missing_writes"  // the cluster lacks stored writes that a restore did not see
	TwoWriters    = "two_writers"     // another cluster stores its changes under this name
	Capture       = "capture"         // changes are not stored
	CaptureGap    = "capture_gap"     // recent revisions cannot be restored, despite capture
	Files         = "files"           // the newest backup lacks configured files, or a key of Kubernetes
	NotReady      = "not_ready"       // a restore would not work, as its last rehearsal or a glance shows
	Database      = "database_size"   // against the quota
	Fragmentation = "fragmentation"   // of the database file
	Lag           = "lag"             // entries that a member has not applied
	SlowDisk      = "slow_disk"       // fsyncs of a member's raft log
	DiskFull      = "disk_full"       // no room for a raft log, or in the spool; only check reports it
	Deletion      = "deletion"        // many keys were deleted, and no one has acknowledged that
	Clock         = "clock_skew"      // of a member, against this machine
	Certificate   = "certificate"     // of a member or our own, near its end
	Leaders       = "leader_changes"  // too many within an hour
	Rebuilt       = "rebuilt"         // another cluster or an older state answers than before
	RPO           = "rpo"             // no proven backup within the objective, or none at all
	BadBackup     = "bad_backup"      // a backup failed its verification, or in its latest drill
	Tampered      = "tampered"        // others have hidden, replaced, planted or removed backups
	Unlocked      = "unlocked"        // the newest backup in a store lacks the configured lock
	Unverified    = "unverified"      // no backup was verified for too long
	DrillAge      = "drill_age"       // no drill within the objective
	ReadinessAge  = "readiness_age"   // the hosts were not tried within the objective
	Stores        = "stores"          // backups could not be listed everywhere
	Held          = "held"            // a restore is under way
	Unproven      = "restore_verdict" // a restore did not prove everything, and no one has acknowledged that
	Agents        = "agents"          // programs with leased keys are missing, or have no leader
)

// Names are the names of all problems.
var Names = []string{
	Quorum, Access, MemberDown, Unasked, Mixed, NoSpace, Corrupt, Database, Fragmentation, Lag, Clock, Certificate,
	Leaders, Rebuilt, Diverged, WentBack, TwoWriters, Tampered, SlowDisk, DiskFull, Deletion, MissingWrites,
	RPO, BadBackup, Unlocked, Unverified, DrillAge, ReadinessAge, Stores, Held, Unproven, Agents, Capture, CaptureGap,
	Files, NotReady,
}

// A Finding is a problem with what it is about. Its Name is one of Names.
type Finding struct {
	problem.Problem
	Subject string // the endpoint or backup that it is about, or ""
	Err     error  // the error that What quotes, or nil

	degree  int      // of two with the same severity, the higher one is worse
	members []string // that What names
	serving bool     // the problem is that members do not serve, and the cluster serves without them

	isRunByRepair bool // the first choice is another command than repair, and repair would run it
}

// NewFinding returns a finding without a subject. try is a step by hand; commands go to [Finding.Offering].
func NewFinding(severity problem.Severity, name, what, try string) Finding {
	return Finding{Problem: problem.Problem{Severity: severity, Name: name, What: what, Advice: try}}
}

// Offering returns the finding with these choices as its advice.
func (f Finding) Offering(choices ...advice.Choice) Finding {
	f.Advise(choices...)
	return f
}

// causedBy returns the finding with the choices of a cause as its advice.
func (f Finding) causedBy(c diagnosis.Cause) Finding {
	f.isRunByRepair = c.Remedy != nil && c.Remedy.Action.IsCommand()
	return f.Offering(c.Choices()...)
}

// ByRepair returns the finding with requorum repair in the place of the command that repair would run.
func (f Finding) ByRepair(cluster string) Finding {
	if !f.isRunByRepair {
		return f
	}
	choices := slices.Clone(f.Offer.Choices)
	choices[0] = advice.Run("repair", cluster).OnlyIf(choices[0].If)
	f.isRunByRepair = false
	return f.Offering(choices...)
}

// About returns the finding with a subject.
func (f Finding) About(subject string) Finding {
	f.Subject = subject
	return f
}

// Worst returns the highest severity, or "" without problems.
func Worst(problems []Finding) problem.Severity {
	var worst problem.Severity
	for _, p := range problems {
		if p.Severity.Rank() > worst.Rank() {
			worst = p.Severity
		}
	}
	return worst
}

// Failure returns the problem for an error, with the advice in the error.
func Failure(severity problem.Severity, name, what string, err error) Finding {
	p := NewFinding(severity, name, fmt.Sprintf("%s: %v", what, err), "")
	p.Err = err
	if e, ok := errors.AsType[*cluster.Error](err); ok {
		p.What, p.Advice = what+": "+e.Endpoint+": "+e.What, e.Advice
	}
	return p
}

// Thresholds are the values from which on a finding is a problem. A zero threshold is not applied.
type Thresholds struct {
	Margin int // so many more members should be able to fail; clusters of three and more

	DatabaseWarning, DatabaseCritical float64 // share of the quota
	Quota                             int64   // bytes, for servers before 3.6, which do not report it; 0: unknown
	Fragmentation                     float64 // share of the file that is not in use, of files beyond fragmentedFrom

	Lag       int           // raft entries
	ClockSkew time.Duration // against this machine

	CertificateWarning, CertificateCritical time.Duration // before the end

	LeaderChanges int // within an hour

	// Reboot is how long members of a cluster that serves can be unreachable before a Tracker raises a problem; 0: as
	// long as for other problems.
	Reboot time.Duration

	// Streak is how many successive observations must agree before a Tracker raises a problem, reduces its severity, or
	// drops it; 0 is 1.
	Streak int
}

// fragmentedFrom is the size in bytes from which on fragmentation is judged.
const fragmentedFrom = 256 << 20

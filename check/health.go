package check

import (
	"errors"
	"fmt"
	"time"

	"github.com/requorum/requorum/internal/etcd"
	"github.com/requorum/requorum/internal/message"
)

// The names of problems. They are labels of metrics.
const (
	ProblemQuorum     message.Code = "quorum"      // too few more members can fail, or the quorum is lost
	ProblemAccess     message.Code = "access"      // the cluster rejects requorum, so it cannot be judged
	ProblemMemberDown message.Code = "member_down" // one endpoint does not serve
	// voting members without an endpoint, or endpoints without a member
	ProblemUnasked       message.Code = "unasked"
	ProblemMixed         message.Code = "mixed_clusters"  // endpoints of several clusters
	ProblemNoSpace       message.Code = "no_space"        // a NOSPACE alarm
	ProblemCorrupt       message.Code = "corrupt"         // a CORRUPT alarm
	ProblemDiverged      message.Code = "diverged"        // members with the same raft entries have other data
	ProblemWentBack      message.Code = "went_back"       // the cluster lacks what its latest backup has
	ProblemMissingWrites message.Code = "missing_writes"  // the cluster lacks stored writes that a restore did not see
	ProblemTwoWriters    message.Code = "two_writers"     // another cluster stores its changes under this name
	ProblemCapture       message.Code = "capture"         // changes are not stored
	ProblemCaptureGap    message.Code = "capture_gap"     // recent revisions cannot be restored, despite capture
	ProblemFiles         message.Code = "files"           // the newest backup lacks files, or a key of Kubernetes
	ProblemNotReady      message.Code = "not_ready"       // a restore would not work, by its last rehearsal or a probe
	ProblemDatabase      message.Code = "database_size"   // against the quota
	ProblemFragmentation message.Code = "fragmentation"   // of the database file
	ProblemLag           message.Code = "lag"             // entries that a member has not applied
	ProblemSlowDisk      message.Code = "slow_disk"       // fsyncs of a member's raft log
	ProblemDiskFull      message.Code = "disk_full"       // no room for a raft log or in the spool; only check reports it
	ProblemDeletion      message.Code = "deletion"        // many keys were deleted, and no one has acknowledged that
	ProblemClock         message.Code = "clock_skew"      // of a member, against this machine
	ProblemCertificate   message.Code = "certificate"     // of a member or our own, near its end
	ProblemLeaders       message.Code = "leader_changes"  // too many within an hour
	ProblemRebuilt       message.Code = "rebuilt"         // another cluster or an older state answers than before
	ProblemRPO           message.Code = "rpo"             // no proven backup within the objective, or none at all
	ProblemBadBackup     message.Code = "bad_backup"      // a backup failed its verification, or in its latest drill
	ProblemTampered      message.Code = "tampered"        // others have hidden, replaced, planted or removed backups
	ProblemUnlocked      message.Code = "unlocked"        // a backup lacks the configured lock, or its extension
	ProblemUnverified    message.Code = "unverified"      // no backup was verified for too long
	ProblemDrillAge      message.Code = "drill_age"       // no drill within the objective
	ProblemReadinessAge  message.Code = "readiness_age"   // the hosts were not tried within the objective
	ProblemStores        message.Code = "stores"          // a store cannot be listed, or lacks a line or a backup
	ProblemHeld          message.Code = "held"            // a restore is under way
	ProblemUnproven      message.Code = "restore_verdict" // a restore did not prove everything, unacknowledged
	ProblemAgents        message.Code = "agents"          // programs with leased keys are missing, or have no leader
)

// ProblemNames are the names of all problems.
var ProblemNames = []message.Code{
	ProblemQuorum, ProblemAccess, ProblemMemberDown, ProblemUnasked, ProblemMixed, ProblemNoSpace, ProblemCorrupt,
	ProblemDatabase, ProblemFragmentation, ProblemLag, ProblemClock, ProblemCertificate,
	ProblemLeaders, ProblemRebuilt, ProblemDiverged, ProblemWentBack, ProblemTwoWriters, ProblemTampered, ProblemSlowDisk,
	ProblemDiskFull, ProblemDeletion, ProblemMissingWrites,
	ProblemRPO, ProblemBadBackup, ProblemUnlocked, ProblemUnverified, ProblemDrillAge, ProblemReadinessAge, ProblemStores,
	ProblemHeld, ProblemUnproven, ProblemAgents, ProblemCapture, ProblemCaptureGap,
	ProblemFiles, ProblemNotReady,
}

// NewFinding returns a finding without a subject. try is a step by hand; commands go to [message.Finding.Offering].
func NewFinding(severity message.Severity, name message.Code, what, try string) message.Finding {
	return message.Finding{Severity: severity, Name: name, What: what, Advice: try}
}

// WorstSeverity returns the highest severity, or "" without problems.
func WorstSeverity(problems []message.Finding) message.Severity {
	var worst message.Severity
	for _, p := range problems {
		if p.Severity.Rank() > worst.Rank() {
			worst = p.Severity
		}
	}
	return worst
}

// findingOfError returns the problem for an error, with the advice in the error.
func findingOfError(severity message.Severity, name message.Code, what string, err error) message.Finding {
	p := NewFinding(severity, name, fmt.Sprintf("%s: %v", what, err), "")
	p.Err = err
	if e, ok := errors.AsType[*etcd.Error](err); ok {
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

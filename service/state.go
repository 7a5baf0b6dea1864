package service

import (
	"context"
	"encoding/json"
	"slices"
	"time"

	"github.com/requorum/requorum/check"
	"github.com/requorum/requorum/internal/decide"
	"github.com/requorum/requorum/internal/message"
	"github.com/requorum/requorum/storage/catalog"
	"github.com/requorum/requorum/storage/repository"
)

// Kind is what a run does.
type Kind string

// The kinds of runs. They are labels of metrics.
const (
	KindSnapshot Kind = "snapshot" // take a backup
	KindExpire   Kind = "expire"   // retention in each store, and the sweep of leftovers
	KindCopy     Kind = "copy"     // make up for copies that a store lacks
	KindVerify   Kind = "verify"   // read backups back
	KindDrill    Kind = "drill"    // rehearse a restore
	KindDefrag   Kind = "defrag"   // free space in the databases
)

// kinds are all kinds of runs.
var kinds = []Kind{KindSnapshot, KindExpire, KindCopy, KindVerify, KindDrill, KindDefrag}

// Outcome is how a run, or one attempt of it, ended.
type Outcome string

// The outcomes. They are labels of metrics.
const (
	ok Outcome = "ok"
	// done, but not in every store; of a drill: a restore is proven, and an objective missed
	partly  Outcome = "partly"
	failed  Outcome = "failed"  // nothing was achieved
	skipped Outcome = "skipped" // not begun: a restore is under way, clients would pause, or backups may not be read
	stopped Outcome = "stopped" // undone, because the service stops or its lease was lost
)

// failureReason is the cause of an outcome other than OK.
type failureReason string

// The reasons. They are labels of metrics. The error describes the details.
const (
	unreachable  failureReason = "unreachable"  // no member could be asked
	denied       failureReason = "denied"       // credentials of etcd or of a store
	storeFailed  failureReason = "store"        // a store did not answer, or is full
	verification failureReason = "verification" // data differs from what it must be
	decryption   failureReason = "decryption"   // no key that fits
	held         failureReason = "held"         // a restore is under way
	unusual      failureReason = "unusual"      // what the run was to do looks like a mistake, so it did nothing
	deadline     failureReason = "deadline"     // the run took too long
	interrupted  failureReason = "interrupted"  // the service stops, or the lease was lost
	other        failureReason = "other"
)

// A jobRun is one attempt to do scheduled or demanded work.
type jobRun struct {
	Cluster string
	Kind    Kind
	Due     time.Time // planned start, or the time of the request
	Attempt int       // 1 for the first; further ones follow a failure within one deadline
	Started time.Time

	extra extraReason // empty for a scheduled run
}

// A jobResult is how a [jobRun] has ended.
type jobResult struct {
	Ended   time.Time
	Outcome Outcome
	Reason  failureReason
	Err     error  // for people; nil with OK
	Again   bool   // a further attempt follows
	RunID   string // of the record in the stores; "" without a record

	// What Snapshot took; zero otherwise.
	Backup      string             // its id
	Time        time.Time          // that it shows
	Bytes       int64              // of the database
	StoredBytes int64              // after compression
	Keys        int64              // live ones
	Seconds     map[string]float64 // by stage: of the closed set of package backup

	News   string   // message to people about a successful run, or ""
	Alerts []string // what a person should check though the run succeeded: a shrunken backup, a foreign line

	// PortableAlerts are Alerts, in their order, without the options of this call. Other replicas read them.
	PortableAlerts []string

	suspicions catalog.Run // the record of PortableAlerts
}

// Role is what a replica is to a cluster.
type Role string

// The roles. They are labels of metrics.
const (
	Leader   Role = "leader"   // it does the work; the only role where no election is configured
	Follower Role = "follower" // another replica does
	// Orphan is the role without the coordination etcd: each replica works, and the records in the stores prevent most
	// double runs.
	Orphan Role = "orphan"
)

// runnerState is what the service knows of a cluster.
type runnerState struct {
	Cluster  string
	Role     Role
	Held     bool               // a restore is under way
	Changing bool               // see [Observation]
	Pending  []message.Code     // see [Observation]
	Next     map[Kind]time.Time // the next due run of each scheduled kind, jitter included; empty for a follower
	Stored   *Stored            // nil until the stores were listed
	// Captured is the last moment at which the capture of this replica knew everything to be stored, or zero.
	Captured time.Time

	lastBackup string // the id of the last backup that this replica has taken
}

// Stored is what check judges of the stores, with what only the service needs. For a store that does not answer, it has
// the last listing.
type Stored struct {
	check.Stored

	At       time.Time        // when the listing ended
	begun    time.Time        // when it began; a store can have failed since, although StoreErr has no error
	StoreErr map[string]error // by name, nil for a store that was listed

	defects pendingFindings // see [check.Stored.Inspect]

	Restores []catalog.Run // the last record of each restore and rollback, see [repository.Repository.Restores]
	restores restoresReading
	failures []catalog.Run // of the last days in the stores that answered, without their errors
	Drill    *LastDrill    // the newest that proved a restore, or nil

	hasRecords bool              // every store has listed its records of the last week
	Agents     []AgentState      // in the newest backup; nil: unknown, or no agent is configured
	newest     string            // the backup of Agents
	protection map[string]string // by store: whether it refuses deletion

	// isOwnUnconfirmed means that this replica backs up an unconfirmed line, so that no restore would take its capture.
	isOwnUnconfirmed bool
	// Starting is set for [clusterJobs.Judge]: since when this replica waits for its first [state.Captured], or zero.
	Starting time.Time
}

// Known reports whether the backups are known. If not, there may be backups although the list is empty.
func (s Stored) Known() bool { return s.Complete || len(s.Snaps) > 0 }

// addEarlier adds the results of an earlier listing for stores that did not answer this time.
func (s *Stored) addEarlier(old Stored) {
	if s.SnapsErr != nil {
		failures := repository.StoreErrors(s.SnapsErr)
		s.Complete, s.Unlocked = old.Complete, old.Unlocked
		if len(s.Tampered) == 0 {
			s.Tampered = old.Tampered
		}
		s.Snaps = catalog.Merge(func(yield func(string, []catalog.Snapshot) bool) {
			for store := range s.StoreErr {
				from := s.Snaps
				if slices.ContainsFunc(failures, func(e *repository.StoreError) bool { return e.Store == store }) {
					from = old.Snaps
				}
				var held []catalog.Snapshot
				for _, b := range from {
					if slices.Contains(b.Stores, store) {
						held = append(held, b)
					}
				}
				if !yield(store, held) {
					return
				}
			}
		})
	}
	if s.HoldsErr != nil && len(s.Holds) == 0 {
		s.Holds = old.Holds
	}
	if s.VerdictsErr != nil { // only the unreachable store may have a record or an acknowledgement
		for _, was := range old.Restores {
			i := slices.IndexFunc(s.Restores, func(r catalog.Run) bool { return r.ID == was.ID })
			switch {
			case i < 0:
				s.Restores = append(s.Restores, was)
			case was.Acknowledged != nil && catalog.RunKey(s.Restores[i]) == catalog.RunKey(was),
				catalog.RunKey(s.Restores[i]) < catalog.RunKey(was):
				s.Restores[i] = was
			}
		}
	}
	if (s.SnapsErr != nil || s.LastDrillErr != nil) && old.LastDrillErr == nil &&
		(s.Drill == nil || old.Drill != nil && old.Drill.Time.After(s.Drill.Time)) {
		s.Drill, s.LastDrillErr = old.Drill, nil
	}
}

// MemberState is a member for the page.
type MemberState struct {
	Name   string
	State  string // such as "healthy" or "stopped"
	Class  string // good, bad, quiet for a learner, or fair if it is unknown whether the member serves
	Leader bool

	Version     string // of etcd; "" if unknown
	Size, Quota int64  // of the database in bytes; 0 if unknown
}

// AgentState is an agent for the page.
type AgentState struct {
	Name    string
	Leader  string // the program that leads; "" without a leader
	Problem string // what is wrong; "" for nothing
	Live    bool   // this is the state in the running cluster, not in the newest backup

	Leaderless bool // see [agents.Report]

	Leftover, Remedy string // a setting that a restore has left for a person to remove, and how; or ""
}

// LastDrill is a drill that proved a restore, and what it measured.
type LastDrill struct {
	Time     time.Time
	RPO, RTO time.Duration
}

// The names of the problems that the service itself finds, beside those of watchers and of Cluster.Judge: a closed set,
// fit for labels. Each kind of run has two more: snapshot_failed, and snapshot_partly if it did not reach every store.
// drill_partly means that an objective was missed.
const (
	// SuspiciousBackup is a backup that a person should check: shrunken, or of a foreign line.
	SuspiciousBackup = "suspicious_backup"
	NotSupported     = "not_supported"   // something configured is not done by this version
	ReloadRefused    = "reload_refused"  // a changed configuration has mistakes, the old one stays
	RestartNeeded    = "restart_needed"  // a changed configuration has settings that only a restart applies
	Stores           = "stores"          // some cannot be listed
	RunMissed        = "run_missed"      // a run has been due for long and has not begun
	NotWatched       = "not_watched"     // observations of a cluster do not end in time
	Coordination     = "coordination"    // the coordination etcd cannot be used
	Notifications    = "notifications"   // receivers do not accept messages
	ClusterRemoved   = "cluster_removed" // a reload took a cluster out of the configuration, so it is not backed up
)

func failedName(k Kind) message.Code { return message.Code(k) + "_failed" }
func partlyName(k Kind) message.Code { return message.Code(k) + "_partly" }

// isOfRun reports whether a problem is that a run has failed, or is only partly done.
func isOfRun(name message.Code) bool {
	return slices.ContainsFunc(kinds, func(k Kind) bool { return name == failedName(k) || name == partlyName(k) })
}

// An Alert reports that a problem began, changed or has ended.
type Alert struct {
	message.Finding
	Cluster string    `json:"cluster,omitempty"` // "" for the service itself
	Since   time.Time `json:"since"`
	Over    bool      `json:"over"`

	// Unseen reports that the service only stops following the problem: it may still exist, and people get no
	// recovery message.
	Unseen bool `json:"-"`
}

// Events receives what happens, for metrics and notifications. Its methods are called from several goroutines and must
// not block.
type Events interface {
	// RunStarted and RunEnded come in pairs for each attempt.
	RunStarted(jobRun)
	RunEnded(jobRun, jobResult)
	// StateChanged comes whenever any part of a cluster's state changed, with the whole of it, and with an empty Role
	// for a cluster that the configuration no longer has.
	StateChanged(runnerState)
	// Alerted is called when a problem begins, when its words change, and when it has ended.
	Alerted(Alert)
	// Restored is called once for each restore or rollback that ends during a term.
	Restored(cluster string, r catalog.Run)
}

// Watcher observes one cluster. [clusterJobs.Watch] opens one.
type Watcher interface {
	// Observe asks all members once. It ends soon after ctx does, which has [clusterJobs.Timeout]. A cluster that is down
	// is an observation and no error. Calls never overlap. The watcher applies thresholds and
	// hysteresis, so that the returned problems are open.
	Observe(ctx context.Context) (Observation, error)
}

// An Observation is what a Watcher found.
type Observation struct {
	// Seen has the highest revision and raft term of the members that answered. It is nil if no member answered.
	Seen *catalog.Seen

	Problems []message.Finding // each Name at most once

	// Down reports that one of Problems is that the cluster does not serve, or may not: no backup can be taken.
	Down bool

	// ExposedSince is [check.Tracker.ExposedSince], for the watcher that follows a reload.
	ExposedSince time.Time

	// NeedsBackup reports that a restore would miss something about the cluster until the next backup.
	NeedsBackup bool

	// Changing reports that a restore or a replacement makes progress, or has just ended. Notifications wait for it.
	Changing bool

	// Pending are the problems that this observation shows, but that are not among Problems yet. Recoveries wait for them.
	Pending []message.Code

	// NeedsListing reports that such a run has ended, which outdates what is known of the stores.
	NeedsListing bool

	// Undecided reports whether a problem that is not among Problems may still exist: the watcher has not looked for
	// long enough. nil: no other problem exists.
	Undecided func(name message.Code) bool

	Quorum  decide.Quorum // for the page
	Members []MemberState // for the page
	Agents  []AgentState  // for the page; nil: unknown

	// Present has, for the page, those of Problems that this observation contradicts, with its own words. The zero
	// Finding means that it does not show the problem.
	Present map[message.Code]message.Finding

	Detail json.RawMessage // for the API, may be nil
	// Accepted is called if this replica still works for the cluster. It can be nil.
	Accepted func()
}

package restore

import (
	"encoding/json"
	"fmt"
	"strings"
	"time"

	"github.com/requorum/requorum/agents"
	"github.com/requorum/requorum/internal/history"
	"github.com/requorum/requorum/restore/hostapi"
	"github.com/requorum/requorum/storage/catalog"
)

// A Report is what a run did and proved: the JSON output of `restore` and `rollback`.
type Report struct {
	Run     string   `json:"run"`
	Kind    PlanKind `json:"kind"`
	OK      bool     `json:"ok"`
	Resumed bool     `json:"resumed"`
	// The cluster that this one, under another name, is a copy of.
	Elsewhere      string                 `json:"elsewhere,omitempty"`
	Source         ReportSource           `json:"source"`
	Effect         *history.RestoreEffect `json:"effect,omitempty"` // as in the plan
	TargetRevision int64                  `json:"target_revision"`
	Bump           int64                  `json:"bump"`
	ClusterID      string                 `json:"cluster_id"` // 16 hex digits
	Ghosts         []ReportGhost          `json:"ghosts_removed"`
	Edits          []EditNote             `json:"edits,omitempty"` // what agents decided about their keys, as in the plan
	RPOSeconds     float64                `json:"rpo_seconds"`
	RPOBasis       string                 `json:"rpo_basis"`
	// from the command's start to agents proven, without Waiting
	RTOSeconds float64 `json:"rto_seconds"`
	// from the command's start to etcd proven, without Waiting
	HealthySeconds float64 `json:"healthy_seconds"`
	// WritableSeconds is the time from the command's start until every primary accepts writes, without Waiting. It is
	// nil if that is unknown.
	WritableSeconds *float64 `json:"writable_seconds,omitempty"`
	// APISeconds is the same until the Kubernetes API answers.
	APISeconds *float64 `json:"api_seconds,omitempty"`

	Waiting   Waiting          `json:"waiting"`
	Stages    []ReportStage    `json:"stages"`
	Members   []ReportMember   `json:"members"`
	Proof     Checks           `json:"proof"`
	Agents    []agents.Verdict `json:"agents"`
	Backup    string           `json:"backup,omitempty"` // id of the new line's first one
	Without   []string         `json:"without,omitempty"`
	Discarded *Discards        `json:"discarded,omitempty"`
	// Gone has the names and addresses of the machines that --gone has given up, by their members.
	Gone map[string][]string `json:"gone,omitempty"`
	// Unrecorded is why [ProveHostless] has written nothing to the stores, or "".
	Unrecorded string `json:"unrecorded,omitempty"`
	// What was not done beside a proven restore; also among Notes.
	Partly []string `json:"partly,omitempty"`
	// PartlyKinds has the kind of each entry of Partly: "left_out", "no_first_backup", "down", "store" or "other".
	PartlyKinds []string  `json:"partly_kinds,omitempty"`
	Notes       []string  `json:"notes,omitempty"`
	Error       string    `json:"error,omitempty"`
	Started     time.Time `json:"started"`
	Ended       time.Time `json:"ended"`

	// Routine are those of Notes that every such run has, and that need no action.
	Routine []string `json:"-"`
	// Times are the stages of [Restorer.Run]. They are complete even if it returns an error and no other field is set.
	Times []StageTime `json:"-"`
}

// HasRPO reports whether the time of the source is known. No one knows what a cluster had that is replaced by an empty
// one, nor when a revision was written that is older than the first backup, or that a wrong clock has dated ahead.
func (r Report) HasRPO() bool {
	isAhead := !r.Ended.IsZero() && catalog.IsFuture(r.Source.Time, r.Ended)
	return r.Source.Kind != FromEmpty && !r.Source.Time.IsZero() && !isAhead
}

// MarshalJSON writes null as the RPO if the time of the source is unknown.
func (r Report) MarshalJSON() ([]byte, error) {
	type fields Report
	out := struct {
		fields
		RPOSeconds *float64 `json:"rpo_seconds"`
	}{fields: fields(r)}
	if r.HasRPO() {
		out.RPOSeconds = &r.RPOSeconds
	}
	return json.Marshal(out)
}

// ReportSource is what was restored.
type ReportSource struct {
	Kind     string    `json:"kind"`
	ID       string    `json:"id"`
	Revision int64     `json:"revision"`
	Past     bool      `json:"past,omitempty"`     // as in [Source]
	Captured int64     `json:"captured,omitempty"` // the same
	Time     time.Time `json:"time"`
	Note     string    `json:"note,omitempty"`
}

// ReportGhost is a group of leased keys that were removed.
type ReportGhost struct {
	Prefix string `json:"prefix"`
	Count  int    `json:"count"`
}

// Waiting is the time, in seconds, that a run spent waiting for others.
type Waiting struct {
	Person float64 `json:"person_seconds"`
	Gate   float64 `json:"gate_seconds"`
	// Away is the time between attempts of a run that was interrupted.
	Away float64 `json:"away_seconds"`
}

// String describes the waiting time for a person, or returns "".
func (w Waiting) String() string {
	var parts []string
	for _, p := range []struct {
		seconds float64
		what    string
	}{{w.Person, "for answers"}, {w.Gate, "for agents at the gate"}, {w.Away, "between attempts"}} {
		if p.seconds >= 0.1 {
			parts = append(parts, fmt.Sprintf("%.1f s %s", p.seconds, p.what))
		}
	}
	if parts == nil {
		return ""
	}
	return "; not counted: " + strings.Join(parts, ", ")
}

// ReportStage is the time that one step took.
type ReportStage struct {
	Name    string  `json:"name"`
	Seconds float64 `json:"seconds"`
}

// ReportMember is the state of a member in the proof.
type ReportMember struct {
	Name     string `json:"name"`
	Healthy  bool   `json:"healthy"`
	Leader   bool   `json:"leader"`
	Revision int64  `json:"revision"`
	Hash     string `json:"hash"` // 8 hex digits at the opened revision, or "unknown"
	Detail   string `json:"detail,omitempty"`
}

// StageTime is the time of one stage of a run, named as in [Progress]. Stages can overlap.
type StageTime struct {
	Name    string
	Detail  string // the result, for a person
	Started time.Time
	Seconds float64
	Done    bool // false if the stage failed, or was cancelled
}

// Discards are the writes to the new cluster that a rollback discards.
type Discards struct {
	Revisions int64     `json:"revisions"`
	Known     bool      `json:"known"` // false: the new cluster could not be asked
	Changes   []Changed `json:"changes,omitempty"`
	Detail    string    `json:"detail"`
}

// Changed are the changes of keys in one directory.
type Changed struct {
	Prefix  string `json:"prefix"`            // their [agents.Directory]; "" for what is not listed by itself
	Leased  int    `json:"leased,omitempty"`  // written under a lease, as registrations are
	Plain   int    `json:"plain,omitempty"`   // written without one
	Deleted int    `json:"deleted,omitempty"` // deleted, or gone with their leases
}

func (c Changed) count() int { return c.Leased + c.Plain + c.Deleted }

func (c Changed) String() string {
	var parts []string
	for _, p := range []struct {
		n    int
		what string
	}{{c.Plain, "written"}, {c.Leased, "written under leases"}, {c.Deleted, "deleted"}} {
		if p.n > 0 {
			parts = append(parts, fmt.Sprintf("%d %s", p.n, p.what))
		}
	}
	where := fmt.Sprintf("%q", c.Prefix)
	if c.Prefix == "" {
		where = "other keys"
	}
	return fmt.Sprintf("%s (%s)", where, strings.Join(parts, ", "))
}

// A HostRun is a run according to the journals on the hosts.
type HostRun struct {
	Plan     Plan          `json:"plan"`
	Ended    bool          `json:"ended"`
	Members  []string      `json:"members"`        // that hold its journal
	Lock     *hostapi.Lock `json:"lock,omitempty"` // of the process that works on it, if any
	LockDead bool          `json:"lock_dead,omitempty"`
}

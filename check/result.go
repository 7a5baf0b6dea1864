package check

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/requorum/requorum/agents"
	"github.com/requorum/requorum/internal/archive"
	"github.com/requorum/requorum/internal/decide"
	"github.com/requorum/requorum/internal/diagnosis"
	"github.com/requorum/requorum/internal/history"
	"github.com/requorum/requorum/internal/message"
	"github.com/requorum/requorum/storage/catalog"
	"github.com/requorum/requorum/storage/repository"
)

// Result is the JSON contract of check.
type Result struct {
	Cluster    string           `json:"cluster"`
	OK         bool             `json:"ok"`
	Serving    decide.Quorum    `json:"serving"` // whether the cluster has a quorum: yes, no, unknown
	Members    []Member         `json:"members"`
	Agents     []agents.Verdict `json:"agents"`
	LastBackup *Backup          `json:"last_backup"`
	Capture    *Capture         `json:"capture,omitempty"`
	Problems   Problems         `json:"problems"`
	// Readiness is the last answer to whether a restore would work, or nil if that is unknown.
	Readiness *diagnosis.Readiness `json:"readiness,omitempty"`
	// Unseen is what could not be examined, and why; or "".
	Unseen string `json:"unseen,omitempty"`
	// NeverSeen is what no check from this machine examines, and why; or "".
	NeverSeen string `json:"-"`
	// MaintenanceUntil is when announced maintenance ends, or zero without any.
	MaintenanceUntil time.Time `json:"maintenance_until,omitzero"`
	// First is a step that cannot wait, or "".
	First string `json:"first,omitempty"`
	// Notes are worth knowing, and are no problems.
	Notes []string `json:"notes,omitempty"`
	// Survey is what the members have shown. Facts add the stores to it, and Diagnosis follows from them.
	Survey    diagnosis.Survey    `json:"-"`
	Facts     diagnosis.Facts     `json:"-"`
	Diagnosis diagnosis.Diagnosis `json:"-"`
	// History is what the stores have listed for this check, or nil if they could not be opened.
	History *history.History `json:"-"`

	// Unread reports that a store could not be listed, and that the others have no backup.
	Unread bool `json:"-"`
	// IsUnrelated reports that the cluster at the endpoints shares no member and no address with its backups.
	IsUnrelated bool `json:"-"`

	round    Round
	repo     *repository.Repository // of History
	finder   *history.Finder        // see openFinder
	records  *repository.RecordList // see listRecords
	services []archive.Sighting     // see findServices
	gone     [][]string             // see findGoneMachines

	isSearchCut bool // the search for deleted keys or missed writes has failed, and can succeed later
}

// A Member is the state of one member.
type Member struct {
	Name     string `json:"name"`
	Endpoint string `json:"endpoint"`
	Healthy  bool   `json:"healthy"`
	Leader   bool   `json:"leader"`
	Learner  bool   `json:"learner"`
	Version  string `json:"version"`
	Revision int64  `json:"revision"`
	DBBytes  int64  `json:"db_bytes"`
	Error    string `json:"error,omitempty"`
}

// Backup is the newest backup.
type Backup struct {
	ID         string  `json:"id"`
	AgeSeconds float64 `json:"age_seconds"`
}

// Capture is the last moment at which everything was known to be stored.
type Capture struct {
	StoredUntil time.Time `json:"stored_until"`
	AgeSeconds  float64   `json:"age_seconds"`
}

// Problems are the findings of a check. Their first step is in [Result].First instead of their JSON.
type Problems []message.Finding

// MarshalJSON implements [json.Marshaler].
func (ps Problems) MarshalJSON() ([]byte, error) {
	type view struct {
		Severity message.Severity `json:"severity"`
		Name     message.Code     `json:"name"` // see docs/alerts.md
		What     string           `json:"what"`
		Advice   string           `json:"advice,omitempty"`
		Offer    *message.Offer   `json:"choices,omitempty"`
		IsRemedy bool             `json:"repair_runs_first_choice,omitempty"`
	}
	return message.MarshalViews(ps, func(f message.Finding) view {
		return view{f.Severity, f.Name, f.What, f.Advice, f.Offer, f.IsRemedy && f.Offer != nil}
	})
}

func (r *Result) add(problems ...message.Finding) { r.Problems = append(r.Problems, problems...) }

// warn adds a warning that commands answer.
func (r *Result) warn(name message.Code, what string, choices ...message.Choice) {
	r.add(warning(name, what, choices...))
}

func warning(name message.Code, what string, choices ...message.Choice) message.Finding {
	return NewFinding(message.Warning, name, what, "").Offering(choices...)
}

// finish sorts the problems, the worst first, and sets First and OK. command is as in [Target].
func (r *Result) finish(command string) {
	slices.SortStableFunc(r.Problems, func(a, b message.Finding) int { return b.Severity.Rank() - a.Severity.Rank() })
	for i, f := range r.Problems {
		if f.Offer != nil { // advice must work as it is printed
			r.Problems[i].Advise(f.Offer.Through(command).Choices...)
		}
		r.First = cmp.Or(r.First, f.First)
	}
	r.OK = r.Worst() == ""
}

// Worst returns the highest severity, or "" without problems.
func (r *Result) Worst() message.Severity { return WorstSeverity(r.Problems) }

// DescribeMembers returns how many voting members are healthy, and how many learners there are. It leaves out the
// members that listen only on their own machines.
func (r *Result) DescribeMembers() string {
	if len(r.Survey.Members) == 0 {
		return "etcd was not asked"
	}
	voters, learners, unanswered := r.Survey.Voters-r.Survey.Unaskable(), 0, 0
	for _, m := range r.Survey.Distinct() {
		if m.Learner && m.Answered { // no learner can answer the read that shows a healthy member
			learners++
		} else if m.Learner {
			unanswered++
		}
	}
	if r.Survey.Healthy == 0 && r.Serving != decide.QuorumNo {
		return fmt.Sprintf("health of %s unknown", catalog.Count(voters+learners+unanswered, "member"))
	}
	text := fmt.Sprintf("%d of %d members healthy", r.Survey.Healthy, voters)
	if learners > 0 {
		text += ", and " + catalog.Count(learners, "learner")
	}
	if unanswered > 0 {
		text += ", and " + catalog.Count(unanswered, "learner") + " without an answer"
	}
	return text
}

// HasAllStored reports whether the stores have all changes that the members had when they were asked.
func (r *Result) HasAllStored() bool {
	return r.Capture != nil && r.Survey.Answered() && !r.Capture.StoredUntil.Before(r.Survey.Time)
}

// Critical returns the problems with which etcd itself is not healthy, may not be, or has no redundancy. Those of its
// backups and agents do not count.
func (r *Result) Critical() (problems []message.Finding) {
	for _, p := range r.Problems {
		isOfStores := slices.Contains([]message.Code{ProblemRPO, ProblemStores, ProblemTampered, ProblemCapture,
			ProblemAgents, ProblemNotReady, ProblemTwoWriters}, p.Name)
		if p.Name == ProblemAccess || p.Escalates || p.Severity == message.Critical && !isOfStores {
			problems = append(problems, p)
		}
	}
	return problems
}

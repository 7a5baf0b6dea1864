// Package readiness has the answer to one question: if the cluster died now, would a restore work? It defines the
// result and how it is stored, and makes the checks that need no login on a host. check.Target.Readiness asks the
// question, and restore.Survey adds the checks of the planner.
package readiness

import (
	"slices"
	"strings"
	"time"

	"github.com/requorum/requorum/internal/text/advice"
)

// A State is what is known of a part, or what a check has found.
type State string

// The states. Only a finding can be a note.
const (
	Proven   State = "proven"
	Failed   State = "failed"
	NotTried State = "not_tried"
	Note     State = "note"
)

// Text returns the state for a person.
func (s State) Text() string { return strings.ReplaceAll(string(s), "_", " ") }

// A Subject names one of the parts of a restore that are stated apart.
type Subject string

// The subjects.
const (
	Data    Subject = "data"    // backups, captured changes, keys and signatures
	Hosts   Subject = "hosts"   // the machines on which the members are rebuilt
	Clients Subject = "clients" // the real programs that use the cluster
)

// Subjects are in the order of every report.
var Subjects = []Subject{Data, Hosts, Clients}

// A Finding is the result of one check.
type Finding struct {
	Check  string        `json:"check"`
	Member string        `json:"member,omitempty"`
	State  State         `json:"state"`
	What   string        `json:"what"`
	Offer  *advice.Offer `json:"choices,omitempty"`
	Err    error         `json:"-"` // that What quotes, or nil

	NeedsNoAction bool `json:"-"` // it is a note about what time resolves
}

// Offering returns the finding with these choices as its advice.
func (f Finding) Offering(choices ...advice.Choice) Finding {
	f.Offer = advice.Of(choices...)
	return f
}

// String returns the finding without its state and its advice.
func (f Finding) String() string {
	if f.Member != "" {
		return f.Member + ": " + f.Check + ": " + f.What
	}
	return f.Check + ": " + f.What
}

// A Part is what is known about one subject.
type Part struct {
	Subject  Subject   `json:"name"`
	State    State     `json:"state"`
	Time     time.Time `json:"time,omitzero"`  // of the attempt; zero if there was never one
	Host     string    `json:"host,omitempty"` // that made the attempt
	Findings []Finding `json:"findings"`
	// Members is a digest of the configured members that the attempt has tried. Only the hosts have it.
	Members string `json:"members_digest,omitempty"`

	isOutdated bool // the attempt had an answer, which no longer counts
}

// In returns the findings with a state.
func (p Part) In(state State) []Finding {
	return slices.DeleteFunc(slices.Clone(p.Findings), func(f Finding) bool { return f.State != state })
}

// judge sets the state from the findings. A part is proven only if no check was left out.
func (p *Part) judge() {
	switch {
	case len(p.In(Failed)) > 0:
		p.State = Failed
	case len(p.In(NotTried)) > 0, len(p.In(Proven)) == 0:
		p.State = NotTried
	default:
		p.State = Proven
	}
}

// isAnswered reports whether the attempt has failed, or has tried all that can be tried without a restore.
func (p Part) isAnswered() bool {
	return p.State == Failed || len(p.Findings) > 0 && len(p.In(NotTried)) == 0
}

// LastAnswer returns when an attempt has last answered the part, also if that answer is outdated, or zero.
func (p Part) LastAnswer() time.Time {
	if p.isAnswered() || p.isOutdated {
		return p.Time
	}
	return time.Time{}
}

// A Result is the readiness of one cluster. It is a part of the JSON output of several commands.
type Result struct {
	Cluster string `json:"cluster"`
	// Ready reports that the data and the hosts are proven, and that every client which can be asked has answered.
	Ready bool   `json:"ready"`
	Parts []Part `json:"parts"` // one for each of Subjects
	// Needs are what a new machine needs besides the store and the key of the backups.
	Needs []string `json:"needs"`

	Unread error `json:"-"` // why a store may have a newer result, or nil
}

// New returns the result of an attempt that has found nothing yet.
func New(cluster, host string, now time.Time) *Result {
	r := &Result{Cluster: cluster, Needs: []string{}}
	for _, s := range Subjects {
		r.Parts = append(r.Parts, Part{Subject: s, State: NotTried, Time: now.UTC(), Host: host, Findings: []Finding{}})
	}
	return r
}

// Part returns the part with a subject.
func (r *Result) Part(s Subject) *Part { return &r.Parts[slices.Index(Subjects, s)] }

// Add adds findings to a part.
func (r *Result) Add(s Subject, findings ...Finding) {
	p := r.Part(s)
	p.Findings = append(p.Findings, findings...)
	r.judge()
}

// Need adds to what a new machine needs.
func (r *Result) Need(things ...string) { r.Needs = append(r.Needs, things...) }

func (r *Result) judge() {
	for i := range r.Parts {
		r.Parts[i].judge()
	}
	r.Ready = r.Part(Data).State == Proven && r.Part(Hosts).State == Proven && !r.HasFailed() &&
		r.Part(Clients).isAnswered()
}

// HasFailed reports whether a part has failed. r can be nil.
func (r *Result) HasFailed() bool {
	return r != nil && slices.ContainsFunc(r.Parts, func(p Part) bool { return p.State == Failed })
}

// Clone returns a copy to which findings can be added.
func (r *Result) Clone() *Result {
	own := *r
	own.Parts, own.Needs = slices.Clone(r.Parts), slices.Clone(r.Needs)
	for i, p := range own.Parts {
		own.Parts[i].Findings = append([]Finding{}, p.Findings...)
	}
	return &own
}

// Summary returns the states in one line: "data proven, hosts failed, clients not tried".
func (r *Result) Summary() string {
	var words []string
	for _, p := range r.Parts {
		words = append(words, string(p.Subject)+" "+p.State.Text())
	}
	return strings.Join(words, ", ")
}

// Verdict returns the answer to the question for a person.
func (r *Result) Verdict() string {
	switch {
	case r.Ready:
		return "a restore would work"
	case r.HasFailed():
		return "a restore would NOT work as it should"
	}
	return "not all of a restore was tried"
}

// Update takes over the parts of another result that are later. A part that was not tried replaces no answer,
// unless it is a later answer that is outdated.
func (r *Result) Update(other *Result) {
	for _, p := range other.Parts {
		own := r.Part(p.Subject)
		isBetter := p.isAnswered() && !own.isAnswered()
		isLater := p.Time.After(own.Time) && p.isAnswered() == own.isAnswered()
		if isBetter || isLater || p.isOutdated && !p.Time.Before(own.Time) {
			*own = p
		}
	}
	r.judge()
}

// Failures returns what has failed in one line, or "".
func (r *Result) Failures() string {
	var all []string
	for _, p := range r.Parts {
		for _, f := range p.In(Failed) {
			all = append(all, f.String())
		}
	}
	return strings.Join(all, "; ")
}

package diagnosis

import (
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/requorum/requorum/internal/message"
	"github.com/requorum/requorum/internal/progress"
	"github.com/requorum/requorum/storage/catalog"
)

// Shown returns what has failed, what was not tried, and the notes. Of what is proven it returns only the clients,
// because that names the primaries.
func (p ReadinessPart) Shown() []message.Finding {
	shown := slices.Concat(p.In(message.Critical), p.In(message.UnknownSeverity), joinMembers(p.In(message.Warning)))
	if p.Subject == SubjectClients {
		return append(p.In(message.OK), shown...)
	}
	return shown
}

// AgentsCheck names the note that no client can be asked without a restore.
const AgentsCheck message.Code = "agents"

// SpaceCheck names the finding with the free disk space of a member.
const SpaceCheck message.Code = "disk space"

// hasNothingToTry reports whether the note of [AgentsCheck] is the only finding.
func (p ReadinessPart) hasNothingToTry() bool {
	return len(p.Findings) == 1 && p.Findings[0].Severity == message.Warning && p.Findings[0].Name == AgentsCheck
}

// Remarks returns only the parts and findings that need attention.
func (r *Readiness) Remarks() *Readiness {
	remarks := new(Readiness)
	for _, p := range r.Parts {
		if p.hasNothingToTry() {
			continue
		}
		p.Findings = slices.DeleteFunc(slices.Clone(p.Findings), func(f message.Finding) bool {
			return f.Severity == message.OK || f.Quiet && p.State == ReadinessProven
		})
		if len(p.Findings) > 0 || p.State != ReadinessProven {
			remarks.Parts = append(remarks.Parts, p)
		}
	}
	return remarks
}

// joinMembers returns one finding for those that differ only in their member.
func joinMembers(all []message.Finding) (joined []message.Finding) {
	for _, f := range all {
		i := slices.IndexFunc(joined, func(other message.Finding) bool {
			return other.Subject != "" && other.Name == f.Name && other.What == f.What && other.Offer == f.Offer
		})
		if i >= 0 && f.Subject != "" {
			joined[i].Subject += ", " + f.Subject
		} else {
			joined = append(joined, f)
		}
	}
	return joined
}

// headline returns the text of a state, in capitals if it is a failure.
func (s ReadinessState) headline() string {
	if s == ReadinessFailed {
		return strings.ToUpper(s.Text())
	}
	return s.Text()
}

// explainProof returns the end of the line of a proven part. The clients have their own lines.
func (p ReadinessPart) explainProof() string {
	switch {
	case p.State != ReadinessProven, p.Subject == SubjectClients:
		return ""
	case p.Subject == SubjectData:
		return ": the newest backup can be opened"
	default:
		return ": they answer, and are set up for a restore"
	}
}

// Write writes the parts for a person. call completes the commands in the advice, and shorten leaves out
// the failures that were printed before.
func (r *Readiness) Write(w io.Writer, call message.Call, shorten func(progress.FailureNote) string) {
	last := "" // one obstacle can keep several parts from being tried
	for _, p := range r.Parts {
		if p.hasNothingToTry() {
			message.SafeLinef(w, "  %-9s %s: %s", p.Subject, p.State.headline(), p.Findings[0].What)
			continue
		}

		message.SafeLinef(w, "  %-9s %s%s", p.Subject, p.State.headline(), p.explainProof())
		for _, f := range p.Shown() {
			if f.Severity == message.UnknownSeverity && f.String() == last {
				continue
			}
			last = f.String()
			message.SafeLinef(w, "    %s: %s", StateOf(f).Text(), shorten(progress.FailureNote{Text: f.String(), Err: f.Err}))
			if f.Offer != nil {
				fmt.Fprint(w, f.Offer.Map(call.Complete).List("      try"))
			}
		}
	}
	for _, need := range r.Needs {
		message.SafeLinef(w, "  %-9s %s", "needs", need)
	}
}

// describe returns the state of a part with the age of its attempt: "hosts proven 3h ago".
func (p ReadinessPart) describe(now time.Time) string {
	text := string(p.Subject) + " " + p.State.Text()
	if p.HasAge() {
		text += " " + catalog.Age(max(0, now.Sub(p.Time))) + " ago"
	}
	return text
}

// HasAge reports whether the state is that of the attempt at Time, and not only of a later [ReadinessProbe].
func (p ReadinessPart) HasAge() bool {
	for _, f := range p.In(message.Critical) {
		if !IsOfGlance(f) {
			return true
		}
	}
	return p.State == ReadinessProven
}

// ProvenAt returns the time of the oldest proof, or zero unless all that can be tried is proven.
func (r *Readiness) ProvenAt() (oldest time.Time) {
	for _, p := range r.Parts {
		switch {
		case p.hasNothingToTry():
		case p.State != ReadinessProven, !p.isAnswered():
			return time.Time{}
		case oldest.IsZero(), p.Time.Before(oldest):
			oldest = p.Time
		}
	}
	return oldest
}

// Describe returns the states with their ages in one line, and the command that tries what was not tried.
func (r *Readiness) Describe(call message.Call, now time.Time) string {
	var parts []string
	try := ""
	isElsewhere := func(f message.Finding) bool { return f.Name == ElsewhereCheck }
	for _, p := range r.Parts {
		if parts = append(parts, p.describe(now)); !p.isAnswered() && !slices.ContainsFunc(p.Findings, isElsewhere) {
			try = "; " + call.Mention("config check") + " tries it"
		}
	}
	return strings.Join(parts, ", ") + try
}

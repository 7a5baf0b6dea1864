package readiness

import (
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/requorum/requorum/internal/text/safetext"
	"github.com/requorum/requorum/storage/catalog"
)

// Write writes the parts for a person, each with what has failed, what was not tried, and its notes. Of what is proven
// it shows only the clients, because that names the primaries. program calls requorum in the advice; it can be empty.
func (r *Result) Write(w io.Writer, program string) {
	for _, p := range r.Parts {
		safetext.Linef(w, "  %-9s %s", p.Subject, strings.Replace(p.State.Text(), string(Failed), "FAILED", 1))
		shown := []State{Failed, NotTried, Note}
		if p.Subject == Clients {
			shown = append(shown, Proven)
		}
		for _, state := range shown {
			for _, f := range p.In(state) {
				safetext.Linef(w, "    %s: %s", state.Text(), f)
				if f.Offer != nil {
					fmt.Fprint(w, f.Offer.Through(program).List("      try"))
				}
			}
		}
	}
	for _, need := range r.Needs {
		safetext.Linef(w, "  %-9s %s", "needs", need)
	}
}

// Describe returns the state of a part with the age of its attempt: "hosts proven 3h ago".
func (p Part) Describe(now time.Time) string {
	text := string(p.Subject) + " " + p.State.Text()
	if p.HasAge() {
		text += " " + catalog.Age(max(0, now.Sub(p.Time))) + " ago"
	}
	return text
}

// HasAge reports whether the state is that of the attempt at Time, and not only of a later [Glance].
func (p Part) HasAge() bool {
	for _, f := range p.In(Failed) {
		if !f.IsOfGlance() {
			return true
		}
	}
	return p.State == Proven
}

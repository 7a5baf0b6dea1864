package patroni

import (
	"net/url"
	"slices"
	"strings"

	"github.com/requorum/requorum/internal/text/advice"
)

// isFenced reports whether a node does not answer, and has the address or the name of a machine that stays off.
func (r *release) isFenced(n contender) bool {
	u, err := url.Parse(n.URL)
	if n.err == nil || err != nil {
		return false
	}
	return slices.Contains(r.done.Fenced, u.Hostname()) || slices.Contains(r.done.Fenced, r.base.Names[n.URL])
}

// offerGivingUp returns the choice to give up the awaited nodes if all are fenced, and otherwise nil. Only a person can
// take it: --fenced asserts that a machine is off, but not that its rows may be lost.
func (r *release) offerGivingUp(s *sample) *advice.Offer {
	var names []string
	for _, n := range r.awaited {
		if !r.isFenced(n) {
			return nil
		}
		names = append(names, n.label)
	}
	othersMayRegister := s.at.Sub(r.done.HealthyAt) < r.wait
	if len(names) == 0 || othersMayRegister {
		return nil
	}
	return advice.Of(offerUnverified(s.scope.name()).
		OnlyIf("the PostgreSQL data of " + strings.Join(names, " and ") + " is lost for good").
		Losing("the rows that only " + strings.Join(names, " or ") + " had"))
}

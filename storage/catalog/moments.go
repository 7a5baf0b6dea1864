package catalog

import (
	"encoding/json"
	"fmt"
	"slices"
	"time"
)

// Moment is a time at which a cluster had a revision. All changes up to Revision were written before Time.
type Moment struct {
	Time     time.Time // UTC, in whole seconds
	Revision int64
}

// Moments show when a cluster had which revision, in the order of revisions. Times go back only where a clock has
// stepped; see [Moments.Read]. In JSON, they are an object with a revision for each time.
type Moments []Moment

// maxMoments is the number of moments in a manifest. [Moments.thin] keeps those that are needed most.
const maxMoments = 1000

// Add adds what was observed at a time, which is rounded up. A moment between two others with the same revision is left
// out, because they already show that nothing was written. If the revision went back, the cluster has another history,
// and the earlier moments are removed.
func (m Moments) Add(at time.Time, revision int64) Moments {
	at = at.UTC().Add(time.Second - 1).Truncate(time.Second)
	n := len(m)
	switch {
	case n > 0 && revision < m[n-1].Revision:
		return Moments{{at, revision}}
	case n > 0 && at.Equal(m[n-1].Time) && revision > m[n-1].Revision: // each second has its last revision
		replaced := m[n-1]
		if m = m[:n-1]; n > 1 && m[n-2].Revision == replaced.Revision {
			m = m.Add(at.Add(-time.Second), replaced.Revision) // nothing was written until then
		}
	case n > 0 && revision > m[n-1].Revision && IsFuture(m[n-1].Time, at): // it shows that the clock has stepped
	case n > 0 && !at.After(m[n-1].Time):
		return m
	case n > 1 && m[n-2].Revision == revision && m[n-1].Revision == revision:
		m = m[:n-1]
	}
	return append(m, Moment{at, revision}).thin()
}

// Join returns the moments of both that have a revision from first to last.
func (m Moments) Join(later Moments, first, last int64) (joined Moments) {
	all := slices.Concat(m, later)
	slices.SortFunc(all, compareMoments)
	for _, next := range all {
		if next.Revision < first || next.Revision > last {
			continue
		}
		// An observation can be dated a little late. The higher revision then shows more.
		for n := len(joined); n > 0 && joined[n-1].Time.After(next.Time) && !IsFuture(joined[n-1].Time, next.Time); n-- {
			joined = joined[:n-1]
		}
		joined = joined.Add(next.Time, next.Revision)
	}
	return joined
}

// thin removes moments until there are at most maxMoments. The distances that remain are proportional to the age, so
// that the moments just before a backup stay exact.
func (m Moments) thin() Moments {
	for len(m) > maxMoments {
		newest := m[len(m)-1].Time
		best, least := 1, 0.0
		for i := 1; i < len(m)-1; i++ {
			span := m[i+1].Time.Sub(m[i].Time).Abs() + m[i].Time.Sub(m[i-1].Time).Abs() // a step of the clock stays
			gap := float64(span) / float64(newest.Sub(m[i].Time).Abs()+1)
			if i == 1 || gap < least {
				best, least = i, gap
			}
		}
		m = slices.Delete(m, best, best+1)
	}
	return m
}

// Around returns the first moment after a time, and the one before it. They are zero if there are none.
func (m Moments) Around(at time.Time) (before, after Moment) {
	i := slices.IndexFunc(m, func(m Moment) bool { return m.Time.After(at) })
	if i < 0 {
		i = len(m)
	}
	if i > 0 {
		before = m[i-1]
	}
	if i < len(m) {
		after = m[i]
	}
	return before, after
}

// Written returns the times between which a revision was written. They are zero if unknown.
func (m Moments) Written(revision int64) (after, before time.Time) {
	i, _ := slices.BinarySearchFunc(m, revision, func(m Moment, revision int64) int {
		if m.Revision >= revision {
			return 1
		}
		return -1
	})
	if i > 0 {
		after = m[i-1].Time.Add(-time.Second) // it was rounded up
	}
	if i < len(m) {
		before = m[i].Time
	}
	return after, before
}

// MarshalJSON implements [json.Marshaler].
func (m Moments) MarshalJSON() ([]byte, error) {
	revisions := make(map[time.Time]int64, len(m))
	for _, one := range m {
		revisions[one.Time.UTC()] = one.Revision // of two with one time, the higher one shows the step of the clock
	}
	return json.Marshal(revisions)
}

// UnmarshalJSON implements [json.Unmarshaler].
func (m *Moments) UnmarshalJSON(b []byte) error {
	var revisions map[time.Time]int64
	if err := json.Unmarshal(b, &revisions); err != nil {
		return fmt.Errorf("moments: %w", err)
	}
	*m = make(Moments, 0, len(revisions))
	for at, revision := range revisions {
		*m = append(*m, Moment{at.UTC(), revision})
	}
	slices.SortFunc(*m, compareMoments)
	return nil
}

package catalog

import (
	"cmp"
	"slices"
	"time"
)

// This file reads times that a stepped clock may have written. Revisions give the order, and times are only labels.

// ClockSkew is how far the clocks of two machines, or two readings of a clock in one command, may differ. A clock that
// goes back further has stepped.
const ClockSkew = time.Minute

// IsFuture reports whether a clock that was ahead has written a time.
func IsFuture(t, now time.Time) bool { return t.After(now.Add(ClockSkew)) }

// A Reading is what the times of one line show about a moment. A part that no time shows is zero.
//
// If a higher revision has an earlier time, the clock was either ahead before that revision, or behind from there on.
// The times do not show which.
type Reading struct {
	Early Moment // the last state before the moment, if the clock was behind
	Late  Moment // the same if the clock was ahead
	Next  Moment // the first state after Late
	// IsStepped reports that the first time after the moment, or the last one before it, does not show its state.
	IsStepped bool
}

// IsAmbiguous reports whether the moment can mean two states.
func (r Reading) IsAmbiguous() bool { return r.Early.Revision != r.Late.Revision }

// Read returns what the moments show about a time. They can be in any order. Those from the future do not count.
func (m Moments) Read(at, now time.Time) (r Reading) {
	var latest time.Time // of all lower revisions
	var hasPassed, wentBack, wasAhead bool
	for _, one := range slices.SortedFunc(slices.Values(m), compareMoments) {
		if IsFuture(one.Time, now) {
			wasAhead = true
			continue
		}
		isSetBack := IsFuture(latest, one.Time)
		latest = laterOf(latest, one.Time)

		if one.Time.After(at) {
			hasPassed, r.Next = true, cmp.Or(r.Next, one)
			continue
		}
		wentBack = isSetBack || wentBack && hasPassed
		r.Late, r.Next, r.IsStepped = one, Moment{}, wentBack || wasAhead
		if !wentBack {
			r.Early = one
		}
	}
	return r
}

func compareMoments(a, b Moment) int {
	return cmp.Or(cmp.Compare(a.Revision, b.Revision), a.Time.Compare(b.Time))
}

// SharesStore reports whether one store has both backups. A backup of a cluster that went back opens a new line if its
// store shows that. So in one line, the revisions of such backups give their order, whatever their times are.
func (s Snapshot) SharesStore(other Snapshot) bool {
	return slices.ContainsFunc(s.Stores, func(store string) bool { return slices.Contains(other.Stores, store) })
}

// Beside returns a backup of the timeline, and those that share a store with it.
func (t Timeline) Beside(b Snapshot) Timeline {
	return slices.DeleteFunc(slices.Clone(t), func(s Snapshot) bool { return s.ID != b.ID && !s.SharesStore(b) })
}

// Moments returns the time and the revision of each backup.
func (t Timeline) Moments() (m Moments) {
	for _, s := range t {
		m = append(m, Moment{s.Time, s.Revision})
	}
	return m
}

// DateOf returns the time from which the age of a backup counts. It is not older than the backups before it in its
// line. If its own time is in the future, another backup of the same revision can show a better one.
func DateOf(b Snapshot, snaps []Snapshot, now time.Time) time.Time {
	date := b.Time
	for _, s := range snaps {
		switch {
		case s.Line != b.Line || s.Revision > b.Revision || s.Failed() || IsFuture(s.Time, now) || !s.SharesStore(b):
		case s.Time.After(date), IsFuture(date, now) && s.Revision == b.Revision:
			date = s.Time
		}
	}
	return date
}

package service

import (
	"fmt"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/requorum/requorum/internal/history"
	"github.com/requorum/requorum/internal/message"
	"github.com/requorum/requorum/storage/catalog"
)

// A choice is a moment that the reader has chosen on a timeline.
type choice struct {
	At      string // the value of --at, or the text that is no moment
	Title   string
	Result  styledText // what a restore would return to, or why there is no command
	Command string     // "" if nothing can be restored
	X       float64    // on the timeline, in percent

	time time.Time // zero if At is no moment
}

// IsValid reports whether the choice has a place on the timeline.
func (c choice) IsValid() bool { return !c.time.IsZero() }

// choose returns the timeline with the zoom and the moment of a query. call completes the command.
func (t timelineView) choose(query url.Values, call message.Call) timelineView {
	z, shown := t.zoom, t.now
	if i := slices.IndexFunc(zooms, func(z zoom) bool { return z.name == query.Get("zoom") }); i >= 0 {
		z = zooms[i]
	}
	if text := strings.TrimSpace(query.Get("at")); text != "" {
		c, isStored := t.findChoice(text)
		if isStored {
			c.Command = call.Complete(message.Run("restore", t.cluster.Cluster).With(message.At(c.At)).Command).String()
		}
		if t.Choice = &c; c.IsValid() {
			shown = c.time
		}
	}

	if t.window = z.windowAt(shown, t.now); t.Choice != nil {
		t.Choice.X = t.x(shown)
	}
	return t
}

// findChoice reads the ID of a backup, the revision before a mass deletion, or a time as --at does. A time without a
// zone is in UTC, like all times of the page. isStored is false if the stores are known to have no state for it.
func (t timelineView) findChoice(text string) (_ choice, isStored bool) {
	for _, b := range t.cluster.Past.Backups {
		if b.ID == text {
			c := choice{At: text, time: b.Time, Title: fmt.Sprintf("Backup %s of %s", b.ID, when(b.Time)),
				Result: styledText{"The restore returns to this backup.", "good"}}
			if b.Failed {
				c.Result = styledText{"This backup has failed its verification.", "bad"}
			}
			return c, !b.Failed
		}
	}
	for _, d := range t.cluster.Past.Deletions {
		if fmt.Sprint(d.Before) == text {
			return choice{At: text, time: d.Time, Title: "Before the deletion of " + when(d.Time),
				Result: t.describeRevision(d.Before)}, true
		}
	}

	at, err := history.ParseTime(text, t.now.UTC())
	switch {
	case err != nil:
		return choice{At: text, Title: "No moment", Result: styledText{err.Error(), "bad"}}, false
	case at.After(t.now):
		return choice{At: text, Title: when(at), Result: styledText{"This moment is in the future.", "bad"}}, false
	}
	at = at.UTC().Truncate(time.Second)
	result, isStored := t.describeMoment(at)
	return choice{At: at.Format(time.RFC3339), time: at, Title: when(at), Result: result}, isStored
}

// describeRevision returns what a restore of the last revision before a mass deletion returns to.
func (t timelineView) describeRevision(revision int64) styledText {
	if slices.ContainsFunc(t.cluster.Ranges, func(r catalog.Range) bool {
		return r.State == catalog.RangeExact && r.First <= revision && revision <= r.Last
	}) {
		return styledText{fmt.Sprintf("Revision %d still has the keys, and is stored.", revision), "good"}
	}
	return styledText{fmt.Sprintf("Revision %d still has the keys, but the last listing of the stores lacks it. "+
		"The plan of the restore names the state that it finds.", revision), "fair"}
}

// describeMoment returns what a restore of a moment returns to.
func (t timelineView) describeMoment(at time.Time) (_ styledText, isStored bool) {
	isIn := func(state catalog.RangeState) bool {
		return slices.ContainsFunc(t.datedPeriods(), func(r catalog.Range) bool {
			return r.State == state && !at.Before(r.From) && !at.After(r.Until)
		})
	}
	switch last := t.lastStored(at); {
	case isIn(catalog.RangeExact):
		return styledText{"Every revision of this time is stored. The restore takes the last one that is known to be " +
			"from before this moment; its plan shows which.", "good"}, true
	case isIn(catalog.RangeUnknown), t.cluster.Backups == nil, last.IsZero() && t.cluster.hasStoreProblem():
		return styledText{"Not all that the stores have of this time has been read. " +
			"The plan of the restore names the state that it finds.", "fair"}, true
	case last.IsZero():
		return styledText{"Nothing is stored of this moment, or of an earlier one.", "bad"}, false
	default:
		return styledText{fmt.Sprintf("This moment is not stored. The last stored state before it is of %s, %s earlier.",
			when(last), brief(at.Sub(last))), "fair"}, true
	}
}

// lastStored returns the last end of an exact range, or time of a good backup, that is not after a moment, or zero.
func (t timelineView) lastStored(at time.Time) (last time.Time) {
	consider := func(stored time.Time) {
		if stored.After(last) && !stored.After(at) {
			last = stored
		}
	}
	for _, r := range t.cluster.periods() {
		if r.State == catalog.RangeExact {
			consider(r.Until)
		}
	}
	for _, b := range t.cluster.Past.Backups {
		if !b.Failed {
			consider(b.Time)
		}
	}
	return last
}

package summary

import (
	"time"

	"github.com/requorum/requorum/internal/decide"
	"github.com/requorum/requorum/internal/history"
	"github.com/requorum/requorum/restore"
	"github.com/requorum/requorum/storage/catalog"
)

// describeLoss writes which writes a plan loses, and what speaks against its source.
func (w *Writer) describeLoss(p restore.Plan) {
	loss := p.Loss()
	switch loss.Extent {
	case decide.AllKeys:
		w.line("  All keys are lost, except the settings of Patroni.")
	case decide.LaterWrites:
		w.describeLaterWrites(p.Source)
	}
	w.describeEffect(loss)
	if e := loss.Effect; e != nil && e.UntilStop {
		w.line("  Writes until etcd stops are undone. The old data dirs keep them.")
	}

	note := p.Source.Note
	if p.Source.ShortNote != nil {
		note = *p.Source.ShortNote
	}
	if note != "" {
		w.line("  Source: %s.", note)
	}

	// The caller has warned of the members that are gone.
	lacksOnlyGoneLogs := len(w.Gone) > 0 &&
		loss.FewLogs == history.FewLogs{Read: len(p.Members), Voters: len(p.Members) + len(w.Gone)}
	if loss.Gap != "" && !lacksOnlyGoneLogs {
		w.line("  warning: %s", loss.Gap)
	}

	if d := p.Discards; d != nil && (d.Revisions > 0 || !d.Known) {
		w.line("  Given up: %s.", d.Detail)
	}
}

// describeLaterWrites writes where a source ends, with the time if that is exact. The time of a source is not called
// that of its last write, because it is earlier if the capture has received the write late.
func (w *Writer) describeLaterWrites(s restore.Source) {
	isNewestStored := s.Kind == "store" && !s.Past && !s.Time.IsZero()
	switch until := w.savedUntil(s); {
	case !isNewestStored && s.Captured == 0:
		w.line("  If there were writes after revision %d, they are lost.", s.Revision)
	case until.After(s.Time):
		w.line("  If there were writes after %s, when serve last saw etcd, they are lost.", FormatMoment(until, w.Now))
	default:
		w.line("  If there were writes after %s, they are lost.", FormatMoment(until, w.Now))
	}
}

// savedUntil returns the last time at which a source is known to have had all writes.
func (w *Writer) savedUntil(s restore.Source) time.Time {
	if w.SeenUntil == nil || w.plan.Request.At != "" {
		return s.Time
	}
	return w.SeenUntil(catalog.Moment{Time: s.Time, Revision: s.Revision})
}

// describeEffect writes what the comparison has found.
func (w *Writer) describeEffect(loss decide.Loss) {
	e := loss.Effect
	switch {
	case e == nil:
	case e.IsClean() && (loss.Extent != decide.CountedWrites || e.UntilStop): // the last writes were not compared
	case e.Unknown != "":
		w.line("  What this undoes %s.", e.Summary)
	case e.IsEmpty() && e.Later+e.AfterPlan == "" && e.Doubt != "":
		if loss.Extent == decide.LaterWrites { // describeLaterWrites has named the loss
			w.line("  Caution: %s.", e.Doubt)
		} else {
			w.line("  Writes may be lost: %s.", e.Doubt)
		}
	case e.IsClean() && loss.Gap != "": // the warning of the gap follows
	case e.LostAfter > 0: // describeLaterWrites has named these writes
		counted := *e
		counted.LostAfter = 0
		if !counted.IsEmpty() || counted.Later+counted.AfterPlan != "" {
			w.line("  This %s.", counted.Summarize().Summary)
		}
	default:
		w.line("  This %s.", e.Summary)
	}
}

package restore

import (
	"context"
	"fmt"
	"slices"

	"github.com/requorum/requorum/storage/catalog"
)

// checkDrill reports what the latest drill found about the chosen backup, or nothing without a drill. A failed drill
// is a warning: the restore compares every byte itself, and there may be no better backup.
func (ar *archive) checkDrill(ctx context.Context, history *storedHistory, src *databaseSource) []Check {
	if src == nil || src.Kind != "store" {
		return nil
	}
	i := slices.IndexFunc(history.snaps, func(s catalog.Snapshot) bool { return s.ID == src.ID })
	if i < 0 || !history.snaps[i].Drilled.Known() {
		return nil
	}
	chosen := history.snaps[i]
	check := Check{Name: "drill", Status: CheckOK, Detail: fmt.Sprintf("backup %s was restored in drill %s at %s",
		chosen.ID, chosen.Drilled.ID, stamp(chosen.Drilled.Time))}
	if !chosen.Drilled.Failed {
		return []Check{check}
	}
	why, err := ar.backupRepository().DrillFailure(ctx, chosen.Drilled.Drill)
	if err != nil {
		why = "why is in its report, for the record cannot be read: " + err.Error()
	}
	check.Status = CheckWarning
	check.Detail = fmt.Sprintf("the latest drill of backup %s, %s at %s, failed: %s; ", chosen.ID, chosen.Drilled.ID,
		stamp(chosen.Drilled.Time), why)
	if better := newestRestored(history.snaps, chosen); better != nil {
		check.Detail += fmt.Sprintf("the newest backup that a drill restored is %s of %s, revision %d: --at %s",
			better.ID, stamp(better.Time), better.Revision, ar.refInstead(ctx, history, *better, src.Source))
	} else {
		check.Detail += "no other backup was restored in a drill"
	}
	return []Check{check}
}

// newestRestored returns the newest backup that its latest drill restored, preferably of the same line as chosen. It
// returns nil if there is none.
func newestRestored(snaps []catalog.Snapshot, chosen catalog.Snapshot) (best *catalog.Snapshot) {
	for _, s := range snaps { // the oldest first
		if s.Failed() || s.Drilled.Failed || !s.Drilled.Known() || best != nil && best.Line == chosen.Line &&
			s.Line != chosen.Line {
			continue
		}
		best = &s
	}
	return best
}

package restore

import (
	"slices"

	"github.com/requorum/requorum/internal/history"
	"github.com/requorum/requorum/storage/catalog"
)

// describeSight returns what a plan has seen of the stores, or nil if it has seen them all.
func (sb *storedBackups) describeSight(stored *storedHistory, plan *Plan) *catalog.Sight {
	if sb.Sandbox || sb.Elsewhere != nil { // the run replaces no history of these stores
		return nil
	}

	stores := sb.holdings(stored)
	unseen := slices.Concat(stores.Names(history.StoreUnreachable), stores.Names(history.StoreObscured),
		stores.Names(history.StoreEmpty), stores.Names(history.StoreNew))
	if len(unseen) == 0 && stored.captured.Err != nil {
		unseen = stores.Names(history.StoreKnown)
	}
	if len(unseen) == 0 {
		return nil
	}

	sight := &catalog.Sight{Unseen: unseen, Reached: map[string]int64{}}
	for line, end := range history.LineEnds(stored.Snaps, stored.captured) {
		sight.Reached[line] = end.Revision
	}

	// The person who starts without data has given up all that a store can have.
	if plan.Source.Kind != FromEmpty {
		sight.Empty = stores.MayBeUnmounted()
	}
	if plan.LastServed.Kind == MomentServing {
		sight.Served = plan.LastServed.Time
	}
	return sight
}

// sightOfLine returns the sight of the plan with the revision that the run has installed, or nil.
func (p *Plan) sightOfLine() *catalog.Sight {
	// If the source is the disk of a restore that no store has recorded, the doubt about that restore passes on.
	isUnrecorded := p.Source.Kind == "survivor" && p.Source.Line == "" && p.Source.Revision >= catalog.RestoreRaise
	if isUnrecorded && p.Elsewhere == "" {
		sight := &catalog.Sight{Source: p.Source.Revision}
		if p.Sight != nil {
			sight.Empty = p.Sight.Empty
		}
		return sight
	}
	if p.Sight == nil {
		return nil
	}

	sight := *p.Sight
	sight.Source = p.Source.Revision
	return &sight
}

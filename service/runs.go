package service

import (
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/requorum/requorum/internal/diagnosis"
	"github.com/requorum/requorum/storage/catalog"
)

const (
	// progressTimeout is how long notifications wait for the next progress of a run. etcd may be down meanwhile.
	progressTimeout = 2 * time.Minute
	// stallTime is how long a run can show no progress before it is reported. Copying a large database shows none.
	stallTime = 10 * time.Minute
)

// runProgress follows restores, rollbacks and replacements. The service has no login on the hosts, so progress is that
// a run appears, or that the members reach a state which they have not had during it. It is safe for concurrent use.
type runProgress struct {
	mu   sync.Mutex
	runs map[string]*runState // by id
}

type runState struct {
	movedAt time.Time       // zero if the run has recorded that it stopped
	states  map[string]bool // see describeState
}

func newRunProgress() *runProgress { return &runProgress{runs: map[string]*runState{}} }

// find returns the state of a run, which appears now if it is unknown. The caller holds the mutex.
func (p *runProgress) find(id string, now time.Time) *runState {
	if p.runs[id] == nil {
		p.runs[id] = &runState{movedAt: now, states: map[string]bool{}}
	}
	return p.runs[id]
}

// isMoving records a state of the members, and reports whether one of these runs makes progress. A run that has stalled
// makes none, so that it delays no later outage.
func (p *runProgress) isMoving(holds []catalog.Hold, state string, now time.Time) (moves bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, h := range holds {
		run := p.find(h.Run, now)
		if !run.states[state] && now.Sub(run.movedAt) < stallTime {
			run.states[state], run.movedAt = true, now
		}
		moves = moves || now.Sub(run.movedAt) < progressTimeout
	}
	return moves
}

// hasStalled reports whether a run had stopped, or shown no progress for long, when the stores were listed.
func (p *runProgress) hasStalled(s Stored) (stalled bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if len(s.Holds) == 0 {
		maps.DeleteFunc(p.runs, func(_ string, run *runState) bool { return s.At.Sub(run.movedAt) >= stallTime })
	}
	for _, h := range s.Holds {
		run := p.find(h.Run, s.At)
		if slices.ContainsFunc(s.Restores, func(r catalog.Run) bool { return r.ID == h.Run && r.Outcome == "stopped" }) {
			run.movedAt = time.Time{}
		}
		stalled = stalled || s.At.Sub(run.movedAt) >= stallTime
	}
	return stalled
}

// describeState returns a text that changes when a member stops, starts, joins or gets its vote.
func describeState(o diagnosis.Survey) string {
	state := fmt.Sprint(o.ClusterIDs, o.Voters)
	for _, m := range o.Members {
		state += fmt.Sprint(" ", m.ID, m.Proves, m.Learner)
	}
	return state
}

// A runWatch decides for one watcher when notifications wait for a run.
type runWatch struct {
	progress *runProgress
	cluster  string
	settle   int // the observations after which the problems that a run has solved have ended

	state    string         // at the last observation
	holds    []catalog.Hold // when they were last read
	isMoving bool           // a run has shown progress, and its end was not seen yet
	left     int            // of settle
}

// needsHolds records an observation, and reports whether a run may have begun or ended since the last one.
func (w *runWatch) needsHolds(o diagnosis.Survey) bool {
	before := w.state
	w.state = describeState(o)
	return w.isMoving || before != "" && before != w.state
}

// update sets Changing and NeedsListing. A replacement does not explain a cluster that is down.
func (w *runWatch) update(o *Observation, now time.Time) {
	own := slices.DeleteFunc(slices.Clone(w.holds), func(h catalog.Hold) bool {
		return h.Cluster != w.cluster || h.Member != "" && o.Down
	})
	w.left = max(0, w.left-1)
	if o.NeedsListing = w.isMoving && len(w.holds) == 0; o.NeedsListing {
		w.left = w.settle
	}
	w.isMoving = w.progress.isMoving(own, w.state, now)
	o.Changing = w.isMoving || w.left > 0
}

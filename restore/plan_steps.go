package restore

import (
	"maps"
	"slices"
	"time"

	"github.com/requorum/requorum/restore/hostapi"
)

// StepKind names a step of a plan.
type StepKind string

// The steps. Each is a barrier: it is done on every member before the next one begins.
const (
	StepLock     StepKind = "lock"     // in no plan: what every command begins with
	StepPrepare  StepKind = "prepare"  // fetch, check, edit, predict
	StepStage    StepKind = "stage"    // build the new dirs beside the old ones
	StepStop     StepKind = "stop"     // starts forbidden, processes gone, ports closed
	StepGate     StepKind = "gate"     // ask the agents once more, for the baseline
	StepRemove   StepKind = "remove"   // replace: the cluster forgets the lost member
	StepAdd      StepKind = "add"      // replace: the cluster gets a learner in its place
	StepJoin     StepKind = "join"     // replace: its identity is staged
	StepPromote  StepKind = "promote"  // replace: it gets its vote when it has caught up
	StepExchange StepKind = "exchange" // the new dirs take the old ones' place
	StepAllow    StepKind = "allow"    // starts are allowed again
	StepStart    StepKind = "start"
	StepProve    StepKind = "prove"   // health, identity, hash, write and read
	StepResume   StepKind = "resume"  // with static pods: the control plane that was stopped with etcd comes back
	StepAgents   StepKind = "agents"  // each agent's own verdict
	StepBackup   StepKind = "backup"  // a first backup of the new line
	StepRevert   StepKind = "revert"  // rollback before the start: the old dirs return
	StepDiscard  StepKind = "discard" // rollback before the start: staged dirs are removed
	StepEnd      StepKind = "end"     // record, release holds and locks
)

// The steps that only a live drill has.
const (
	stepRehearse StepKind = "rehearse"
	stepFailsafe StepKind = "failsafe"
	stepCatchUp  StepKind = "catch-up"
)

// A Step is the record of one step of a plan. Done is for the report: the state of the hosts decides whether a step is
// repeated.
type Step struct {
	Kind    StepKind  `json:"kind"`
	Does    string    `json:"does"` // for a person
	Begun   time.Time `json:"begun,omitzero"`
	Done    time.Time `json:"done,omitzero"`
	Seconds float64   `json:"seconds"`         // of all attempts
	Notes   []string  `json:"notes,omitempty"` // what happened on the way
}

func (p *Plan) step(kind StepKind) *Step {
	for i := range p.Steps {
		if p.Steps[i].Kind == kind {
			return &p.Steps[i]
		}
	}
	return nil
}

func (p *Plan) recordStep(kind StepKind, begun, now time.Time) {
	if s := p.step(kind); s != nil {
		s.Begun, s.Done, s.Seconds = begun.UTC(), now.UTC(), now.Sub(begun).Seconds()
	}
}

// seconds returns how long the steps took, in all attempts.
func (p *Plan) seconds() (sum float64) {
	for _, s := range p.Steps {
		sum += s.Seconds
	}
	return sum
}

// progress returns the number of steps that are recorded as done.
func (p Plan) progress() int {
	n := 0
	for _, s := range p.Steps {
		if !s.Done.IsZero() {
			n++
		}
	}
	return n
}

// reverts reports whether the plan only puts old data dirs back.
func (p *Plan) reverts() bool { return p.step(StepRevert) != nil }

// retires reports whether the plan takes members out of service that a rollback could not reach.
func (p *Plan) retires() bool { return p.reverts() && p.step(StepStart) == nil && !p.abandons() }

// abandons reports whether the plan gives a replacement up that has removed the old member.
func (p *Plan) abandons() bool { return p.Abandoned && p.step(StepRemove) != nil }

// opened reports whether clients may have used the run's new cluster. No member starts before all are exchanged: once
// the journals record the exchange as done, a host without a journal has lost it, and its member may have run.
func (p *Plan) opened(states map[string]hostapi.State) bool {
	if start := p.step(StepStart); start != nil && !start.Done.IsZero() {
		return true
	}
	exchange := p.step(StepExchange)
	lost, known := 0, map[string]hostapi.State{}
	for _, m := range p.Members {
		if s, ok := states[m.Name]; ok && s.Journal != nil {
			known[m.Name] = s
		} else if exchange != nil && !exchange.Done.IsZero() {
			lost++
		}
	}
	return mayHaveServed(known, lost)
}

// mayHaveServed reports whether the new cluster may have answered a client: this run began to start it, or others have
// started a quorum of its members. Lost members count as started.
func mayHaveServed(states map[string]hostapi.State, lost int) bool {
	opened := lost
	for _, s := range states {
		if s.Journal != nil && !s.Journal.Here.StartBegun.IsZero() {
			return true
		}
		if s.Opened() {
			opened++
		}
	}
	return opened > (len(states)+lost)/2
}

// noneExchanged reports whether all members have the dirs that they had before the run.
func noneExchanged(states map[string]hostapi.State) bool {
	for _, s := range states {
		if s.Place != hostapi.PlaceOld {
			return false
		}
	}
	return true
}

// proven reports whether the run has proven its cluster.
func (p *Plan) proven() bool {
	s := p.step(StepProve)
	return s != nil && !s.Done.IsZero()
}

// isRemovalBegun reports whether a replacement has begun to remove the old member: etcd never readmits it.
func (p *Plan) isRemovalBegun() bool {
	s := p.step(StepRemove)
	return s != nil && !s.Begun.IsZero()
}

// stoppedAt returns from when on the old cluster cannot have served because of the run: when it had stopped every
// member, or else was planned.
func (p *Plan) stoppedAt() time.Time {
	if stop := p.step(StepStop); stop != nil && stop.Done.After(p.Started) {
		return stop.Done
	}
	return p.Started
}

// writtenSince returns the old members whose raft logs were written to after the run was planned or had stopped them.
func (p *Plan) writtenSince(states map[string]hostapi.State) (names []string) {
	for _, name := range slices.Sorted(maps.Keys(states)) {
		s := states[name]
		if s.Journal == nil || s.Place != hostapi.PlaceOld {
			continue
		}
		last := s.Journal.Here.LastWrite
		stopped := s.Journal.Here.StopWrite
		if at := p.stoppedAt(); stopped.IsZero() && at.After(p.Started) { // earlier versions do not record StopWrite
			stopped = at
		}
		if stopped.After(last) {
			last = stopped
		}
		if s.LastWrite.After(last) {
			names = append(names, name)
		}
	}
	return names
}

// mayHold reports whether agents may still wait for the run to release them.
func (p *Plan) mayHold() bool {
	step := p.step(StepAgents)
	return step != nil && step.Done.IsZero() && p.holdsAgents()
}

func (p *Plan) holdsAgents() bool {
	return slices.ContainsFunc(p.Edits, func(e EditNote) bool { return e.Action == "write" })
}

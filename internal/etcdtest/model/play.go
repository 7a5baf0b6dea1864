package model

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/requorum/requorum/internal/diagnosis"
	"github.com/requorum/requorum/repair"
)

// A Play is a person who repairs a world with the real loop of package repair, and answers truthfully.
type Play struct {
	World *World
	// FailsOnce lets the first remedy fail.
	FailsOnce bool
	// Distort changes the facts before the diagnosis gets them. It can be nil.
	Distort func(*diagnosis.Facts)

	Calls      []Call
	Story      []string // what has happened, for a person
	Violations []string // of the invariants
	gone       []string
	isAsked    bool    // the person has confirmed the condition of the present remedy
	waived     []write // the person has said that no one needs them
	dropped    []write // the person has given them up, and could see that a store has them
}

// A Call is one call of requorum repair.
type Call struct {
	repair.Result
	Answers  map[string]bool   // by the conditions that were asked about
	Remedies []diagnosis.Cause // also one that has failed
	Gone     []string          // the members that the person has given up so far
	Err      error
}

var errFailed = errors.New("the remedy has failed")

func (p *Play) tell(format string, args ...any) {
	p.Story = append(p.Story, fmt.Sprintf(format, args...))
}

func (p *Play) violate(invariant int, format string, args ...any) {
	p.Violations = append(p.Violations, fmt.Sprintf("invariant %d: ", invariant)+fmt.Sprintf(format, args...))
}

func (p *Play) facts(known repair.Known) diagnosis.Facts {
	f := p.World.Facts(known)
	if p.Distort != nil {
		p.Distort(&f)
	}
	return f
}

// Repair is one call of requorum repair.
func (p *Play) Repair(ctx context.Context) (repair.Result, error) {
	var shown diagnosis.Cause
	call := Call{Answers: map[string]bool{}}
	result, err := repair.Loop{
		Gone: p.gone,
		Gather: func(_ context.Context, known repair.Known) (diagnosis.Diagnosis, error) {
			p.gone = known.Gone
			f := p.facts(known)
			p.checkHiding(f)
			found := diagnosis.Find(f)
			p.checkEconomy(found, known)
			return found, nil
		},
		Show: func(c diagnosis.Cause) {
			shown, p.isAsked = c, false
			p.tell("%s: %s: %s %s", c.Kind, c.What, c.Remedy.Choice().Intro(), c.Remedy.Command())
		},
		Ask: func(_ context.Context, condition string) (bool, error) {
			p.isAsked = p.World.isTrue(shown)
			if p.isAsked && shown.Kind == diagnosis.TwoClusters { // it asks about all members of the old cluster
				p.waived = append(p.waived, p.World.onlyOn(shown.Members)...)
			}
			call.Answers[condition] = p.isAsked
			p.tell("the answer is %t", p.isAsked)
			return p.isAsked, nil
		},
		CheckGone: func(context.Context, []string) error { return nil },
		Apply: func(_ context.Context, c diagnosis.Cause, _ repair.Known) (map[string]string, error) {
			call.Remedies = append(call.Remedies, c)
			return p.apply(c)
		},
		Wait: func(context.Context) error { return nil },
	}.Run(ctx)
	if err == nil {
		p.checkVerdict(result)
	}
	call.Result, call.Gone, call.Err = result, p.gone, err
	p.Calls = append(p.Calls, call)
	return result, err
}

// isTrue answers the question about a remedy. No one gives up a write that some other choice keeps, and everyone gives
// up what was written to a cluster that went back, or that a restore had replaced.
func (w *World) isTrue(c diagnosis.Cause) bool {
	switch c.Kind {
	case diagnosis.Unreachable, diagnosis.GoneBack, diagnosis.TwoClusters, diagnosis.Removed:
		return true
	}
	after := w.clone()
	if _, err := after.apply(c); !hasActed(err) {
		return true // the command asks again
	}
	isBehindQueue := w.queued != nil && w.leader() == nil && len(after.lacks(w.queued.writes())) > 0
	return len(w.givenUpIn(after)) == 0 && !isBehindQueue
}

// hasActed reports whether a remedy that ends with this error has changed the members as planned.
func hasActed(err error) bool { return err == nil || errors.Is(err, ErrUnproven) }

func (p *Play) apply(c diagnosis.Cause) (map[string]string, error) {
	if p.FailsOnce {
		p.FailsOnce = false
		p.World.fail(c)
		return nil, errFailed
	}
	before := p.World.clone()
	started, err := p.World.apply(c)
	if hasActed(err) && c.Kind != diagnosis.Unfinished { // its run has asked before
		p.checkLoss(before, c)
	}
	return started, err
}

// Finish repeats the repair after a failure, and after the person has done the tasks that it names.
func (p *Play) Finish(ctx context.Context) {
	for range 3 + len(p.World.members) {
		result, err := p.Repair(ctx)
		switch {
		case errors.Is(err, errFailed), errors.Is(err, ErrUnproven):
			p.tell("%v", err)
		case errors.Is(err, ErrChoice), errors.Is(err, ErrNothing):
			p.tell("%v", err)
			return
		case err != nil:
			p.violate(3, "a remedy cannot work: %v", err)
			return
		case p.checkEnd(result) && p.World.doTasks(result.Causes):
			p.tell("the person does the tasks")
		default:
			return
		}
	}
	p.violate(3, "it does not end")
}

// Describe returns the story with its violations.
func (p *Play) Describe() string {
	return "  " + strings.Join(slices.Concat(p.Story, p.Violations), "\n  ")
}

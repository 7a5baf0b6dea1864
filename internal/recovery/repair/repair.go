// Package repair applies the remedies of a diagnosis, one after the other. It stores nothing: after each remedy, and
// after an interruption, a new diagnosis shows what is left.
package repair

import (
	"context"
	"fmt"
	"slices"

	"github.com/requorum/requorum/internal/history/diagnosis"
)

// A Repair has what [Repair.Run] needs from the program.
type Repair struct {
	Gone []string // see [diagnosis.Facts]
	Plan bool     // Apply changes nothing, so the repair ends after its first call

	// Gather returns the present facts, without a login on the machines that are gone.
	Gather func(ctx context.Context, gone []string) (diagnosis.Facts, error)
	// Show shows a cause with its remedy.
	Show func(diagnosis.Cause)
	// Ask reports whether a person has confirmed a condition. It returns false if no one can be asked.
	Ask func(ctx context.Context, condition string) (bool, error)
	// CheckGone returns an error if anything answers on the machines of these members.
	CheckGone func(ctx context.Context, members []string) error
	// Apply carries out the remedy of a cause, after the ordinary question. An error ends the repair.
	Apply func(ctx context.Context, c diagnosis.Cause, gone []string) error
	// Wait waits before facts are gathered again that may show members in the middle of their start.
	Wait func(context.Context) error
}

// A Result is the end of a repair.
type Result struct {
	Applied []diagnosis.Cause
	Left    []diagnosis.Cause // by the last diagnosis
	// Unanswered reports that a cause is left because no one has confirmed the condition of its remedy.
	Unanswered bool
}

// looks is how often facts are gathered while they show no cause for a member that does not serve.
const looks = 3

// Run repairs until no remedy is left. It applies none twice, so it ends also if a remedy does not help.
func (r Repair) Run(ctx context.Context) (result Result, err error) {
	if err := r.CheckGone(ctx, r.Gone); err != nil {
		return result, err
	}
	facts, err := r.gatherSettled(ctx)
	tried := map[string]bool{}
	for err == nil {
		facts.Gone = r.Gone
		result.Left = diagnosis.Find(facts)
		next := slices.IndexFunc(result.Left, func(c diagnosis.Cause) bool { return c.Remedy != nil && !tried[keyOf(c)] })
		if next < 0 {
			break
		}
		c, isConfirmed := result.Left[next], true
		tried[keyOf(c)] = true
		if r.Show(c); c.Remedy.If != "" {
			isConfirmed, err = r.Ask(ctx, c.Remedy.If)
		}
		switch {
		case err != nil || !isConfirmed:
			result.Unanswered = true
		case c.Kind == diagnosis.Unreachable:
			r.Gone = slices.Concat(r.Gone, c.Members)
			err = r.CheckGone(ctx, c.Members)
		default:
			if err = r.Apply(ctx, c, r.Gone); err != nil {
				return result, err
			}
			if result.Applied = append(result.Applied, c); r.Plan {
				return result, nil
			}
			facts, err = r.gatherSettled(ctx)
		}
	}
	return result, err
}

func keyOf(c diagnosis.Cause) string { return fmt.Sprint(c.Kind, c.Members, c.Remedy.Command.Verb) }

// gatherSettled gives members that run a moment to join, or to crash again.
func (r Repair) gatherSettled(ctx context.Context) (diagnosis.Facts, error) {
	isUnknown := func(c diagnosis.Cause) bool { return c.Kind == diagnosis.Unknown }
	for look := 1; ; look++ {
		facts, err := r.Gather(ctx, r.Gone)
		facts.Gone = r.Gone
		if err != nil || look == looks || facts.Disks == nil || !slices.ContainsFunc(diagnosis.Find(facts), isUnknown) {
			return facts, err
		}
		if err := r.Wait(ctx); err != nil {
			return facts, err
		}
	}
}

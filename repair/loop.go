package repair

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/requorum/requorum/internal/diagnosis"
)

// A Loop diagnoses and applies remedies in turn. Its functions do all I/O, so that a model can stand in for a cluster.
type Loop struct {
	Gone   []string         // see [diagnosis.Facts]
	Source diagnosis.Source // if a restore is needed; can be zero
	Plan   bool             // nothing is changed, so the repair ends after its first remedy
	// LacksHosts means that only a person can stop etcd for a restore, so that its condition is not asked.
	LacksHosts bool

	// Gather returns the diagnosis of a new survey, without a login on the machines that are gone. Its facts have what
	// is known.
	Gather func(context.Context, Known) (diagnosis.Diagnosis, error)
	// Show shows a cause with its remedy. Apply gets the same value.
	Show func(diagnosis.Cause)
	// Ask reports whether a person has confirmed a condition. It returns false if no one can be asked.
	Ask func(ctx context.Context, condition string) (bool, error)
	// CheckGone returns an error if anything answers on the machines of these members.
	CheckGone func(ctx context.Context, members []string) error
	// Apply carries out the remedy of a cause, after the ordinary question. An error ends the repair. Apply returns the
	// members that it has tried to start, each with the error of its start, or "".
	Apply func(context.Context, diagnosis.Cause, Known) (started map[string]string, err error)
	// Wait waits before facts are gathered again that may show members in the middle of their start.
	Wait func(context.Context) error
}

// Known are the facts that only the repair has.
type Known struct {
	Gone    []string
	Started map[string]string
}

// A Result is the end of a repair.
type Result struct {
	Seen    []Seen // at the first diagnosis
	Applied []diagnosis.Cause
	// Diagnosis is the last one. It also has what was not compared before a remedy, because the backup after a restore
	// makes an empty store look like one that has answered.
	diagnosis.Diagnosis
	// Unanswered reports that a cause is left because no one has confirmed the condition of its remedy.
	Unanswered bool
	// Emptied is why the etcd of Kubernetes may have started empty, or "".
	Emptied string
}

// looks is how often facts are gathered while they show no cause for a member that does not serve.
const looks = 3

// Run repairs until no remedy is left. It applies none twice, so it ends also if a remedy does not help.
func (l Loop) Run(ctx context.Context) (result Result, err error) {
	if err := l.CheckGone(ctx, l.Gone); err != nil {
		return result, err
	}
	known := Known{Gone: l.Gone, Started: map[string]string{}}
	tried := map[string]bool{}
	var uncompared []string
	for err = l.diagnose(ctx, known, &result); err == nil; {
		next := slices.IndexFunc(result.Causes, func(c diagnosis.Cause) bool { return c.Remedy != nil && !tried[keyOf(c)] })
		if next < 0 {
			break
		}
		c, isConfirmed := result.Causes[next], true
		tried[keyOf(c)] = true

		hasCondition := c.Remedy.Condition != ""
		if hasCondition && l.LacksHosts && c.Remedy.Action == diagnosis.Restore {
			result.Unanswered = true
			continue
		}

		l.Show(c)
		if hasCondition {
			isConfirmed, err = l.Ask(ctx, c.Remedy.Condition)
		}

		switch {
		case err != nil || !isConfirmed:
			result.Unanswered = true
			continue
		case hasCondition && len(result.Unseen) > 0 && l.hasStoreReturned(ctx, known, result):
			delete(tried, keyOf(c))
		case c.Remedy.Action == diagnosis.GiveUpMachines:
			known.Gone = c.Remedy.Gone
			err = l.CheckGone(ctx, c.Members)
		default:
			var started map[string]string
			if started, err = l.Apply(ctx, c, known); err != nil {
				return result, err
			}
			if result.Applied = append(result.Applied, c); l.Plan {
				return result, nil
			}
			known.note(*c.Remedy, started)
			uncompared = append(uncompared, result.Unseen...)
		}
		if err == nil {
			err = l.diagnose(ctx, known, &result)
		}
	}
	result.Uncompared = slices.Compact(slices.Sorted(slices.Values(append(uncompared, result.Uncompared...))))
	return result, err
}

// hasStoreReturned reports whether more stores answer than before a question, which may then be needless.
func (l Loop) hasStoreReturned(ctx context.Context, known Known, before Result) bool {
	now, err := l.Gather(ctx, known)
	return err == nil && len(now.Unseen) < len(before.Unseen) // the next step reports an interruption
}

// note records the starts of a remedy. Any other remedy can give the members new data, on which they have not failed.
func (k Known) note(remedy diagnosis.Remedy, started map[string]string) {
	switch remedy.Action {
	case diagnosis.Restore:
		clear(k.Started)
	case diagnosis.ReplaceMember:
		delete(k.Started, remedy.Member)
	}
	maps.Copy(k.Started, started)
}

func keyOf(c diagnosis.Cause) string { return fmt.Sprint(c.Kind, c.Members, c.Agent, c.Remedy.Action) }

// diagnose gathers the facts, and gives members that run a moment to join, or to crash again.
func (l Loop) diagnose(ctx context.Context, known Known, result *Result) error {
	isUnknown := func(c diagnosis.Cause) bool { return c.Kind == diagnosis.Unknown }
	for look := 1; ; look++ {
		found, err := l.Gather(ctx, known)
		if err != nil {
			return err
		}

		facts := found.Facts
		result.Diagnosis, result.Causes = found, slices.Clone(found.Causes)
		for i, c := range result.Causes {
			if c.Remedy != nil {
				result.Causes[i].Remedy = new(l.completeRemedy(*c.Remedy, known))
			}
		}

		if look == looks || facts.Hosts.Access != diagnosis.HostsAsked || !slices.ContainsFunc(result.Causes, isUnknown) {
			if result.Seen == nil {
				result.Seen = describeMembers(facts)
			}
			return nil
		}
		if err := l.Wait(ctx); err != nil {
			return err
		}
	}
}

// completeRemedy adds to a restore what the person has stated: the machines that are gone, and the source. This is the
// last change of a remedy, and it comes before the remedy is shown.
func (l Loop) completeRemedy(remedy diagnosis.Remedy, known Known) diagnosis.Remedy {
	if remedy.Action != diagnosis.Restore {
		return remedy
	}

	remedy.Gone = known.Gone

	isSourceFixed := remedy.Purpose == diagnosis.ToFinishRun
	if l.Source == (diagnosis.Source{}) || isSourceFixed {
		return remedy
	}
	return remedy.WithSource(l.Source)
}

// HasRestored reports whether a restore is among the applied remedies.
func (r Result) HasRestored() bool {
	return slices.ContainsFunc(r.Applied, func(c diagnosis.Cause) bool {
		return c.Remedy != nil && c.Remedy.Action == diagnosis.Restore
	})
}

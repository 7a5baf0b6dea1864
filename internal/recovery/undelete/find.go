// Package undelete creates a deleted object of Kubernetes again, with all that was deleted with it. It writes only
// through the API server, and keeps no record: each call compares the past state with what exists, so a second call
// continues.
package undelete

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/requorum/requorum/agents"
	"github.com/requorum/requorum/internal/history/objects"
	"github.com/requorum/requorum/internal/history/state"
	"github.com/requorum/requorum/storage/catalog"
)

// A Past is an object in the state from which it returns.
type Past struct {
	state.Point
	Cluster string // its name in commands; the caller sets it
	Root    objects.Stored
	// Deletion is the beginning of the deletion. It is zero if a person has named the state.
	Deletion objects.Change
	Doubts   []string // why another deletion may be meant

	going objects.Stored // what was being deleted in this state, and takes the root with it
}

// windows are searched one after the other, because most mistakes are noticed soon.
var windows = []string{"1h ago", "24h ago", "7d ago"}

// At returns the object that q names in a state that a person has named.
func At(ctx context.Context, r *objects.Reader, q objects.Query, p state.Point) (Past, error) {
	root, err := r.Get(ctx, p, q)
	going := root
	for _, id := range containersOf(root.ID) {
		if err == nil && !going.Terminating {
			going, err = r.Get(ctx, p, objects.Only(id))
		}
	}
	switch {
	case err != nil:
	case root.Revision == 0:
		err = fmt.Errorf("%w: there is no %s at revision %d", catalog.ErrNothingToRestore, q, p.Revision)
	case root.Unread != nil:
		err = fmt.Errorf("read %s: %w", root.ID, root.Unread)
	case going.Terminating:
		err = fmt.Errorf("%w: the deletion of %s had begun before revision %d: leave --at out, or name an earlier state",
			catalog.ErrNothingToRestore, going.ID, p.Revision)
	}
	return Past{Point: p, Root: root, going: going}, err
}

// containersOf returns the namespace and the definition of an object, if it has these. It is deleted with each.
func containersOf(id objects.ID) (all []objects.ID) {
	if id.Namespace != "" {
		all = append(all, objects.ID{Dir: objects.Namespaces, Name: id.Namespace})
	}
	if id.IsCustom() {
		all = append(all, objects.ID{Dir: objects.Definitions, Name: id.Kind()})
	}
	return all
}

// Find returns the last state before the last deletion of the object that q names began. If only an earlier state is
// known, the error is an [agents.Refusal].
func Find(ctx context.Context, r *objects.Reader, q objects.Query) (Past, error) {
	var last int64
	var doubts []string
	if _, err := r.Live(ctx); err != nil {
		doubts = []string{"etcd cannot be read, so a recent deletion may be missed"}
	}
	for _, since := range windows {
		first, err := r.FirstChange(ctx, since)
		if err != nil {
			return Past{}, err
		}
		if last > 0 && first > last {
			continue
		}
		parts, err := r.Parts(ctx, first, last)
		if err != nil {
			return Past{}, err
		}
		for i, part := range slices.Backward(parts) {
			if deletion, err := findDeletion(ctx, r, q, part); err != nil {
				return Past{}, err
			} else if deletion.Revision > 0 {
				past, err := before(ctx, r, q, deletion)
				past.Doubts = append(doubts, describeEarlier(ctx, r, q, parts[max(0, i-1):i+1], past.Revision)...)
				return past, err
			}
			if part.IsGap() && part.NextLine == "" && doubts == nil {
				doubts = []string{fmt.Sprintf("revisions %d to %d are in no backup: a version that was created and deleted "+
					"in them is lost", part.First, part.Last)}
			}
		}
		if last = first - 1; last < 1 {
			break
		}
	}
	return Past{}, fmt.Errorf("%w: no deletion of %s is known in the last seven days; %s", catalog.ErrNothingToRestore, q,
		state.JoinNotes(append(doubts, "--at names a state in which it existed, and kube log shows all namespaces")...))
}

// describeEarlier returns a doubt if the parts have another deletion up to a revision. What was deleted last may then
// be an empty replacement.
func describeEarlier(ctx context.Context, r *objects.Reader, q objects.Query, parts []state.Part, last int64) []string {
	for _, part := range slices.Backward(parts) {
		if part.Last = min(part.Last, last); part.IsGap() || part.First > part.Last {
			continue
		}
		if c, _ := findDeletion(ctx, r, q, part); c.Revision > 0 {
			return []string{fmt.Sprintf("it had been deleted before, by %s, and was created anew; the earlier one is --at %d",
				c.Before.Format(time.RFC3339), c.Revision-1)}
		}
	}
	return nil
}

// findDeletion returns the last deletion in a part of the history, or the zero value. For a gap, it has no What.
func findDeletion(ctx context.Context, r *objects.Reader, q objects.Query, part state.Part) (
	last objects.Change, _ error) {
	if part.IsGap() {
		p, err := resolve(ctx, r, part.First-1)
		if err != nil {
			return last, context.Cause(ctx) // nothing is known before the gap
		}
		earlier, err := r.Get(ctx, p, q)
		if err != nil || earlier.Revision == 0 {
			return last, err
		}
		if p, err = resolve(ctx, r, part.Last); err == nil && p.Exact() {
			if later, err := r.Get(ctx, p, q); err != nil || later.UID == earlier.UID && !later.Terminating {
				return last, err
			}
		}
		return objects.Change{Revision: part.First}, nil
	}
	isTerminating := false
	for c, err := range r.Changes(ctx, []state.Part{part}, q, func(objects.ID) bool { return true }) {
		if err != nil {
			return last, err
		}
		if !isTerminating && (c.What == objects.Deleting || c.What == objects.Deleted) {
			last = c
		}
		isTerminating = c.What == objects.Deleting || isTerminating && c.What != objects.Deleted
	}
	return last, nil
}

// before returns the last state before a deletion in which neither the object nor a container was terminating.
func before(ctx context.Context, r *objects.Reader, q objects.Query, deletion objects.Change) (Past, error) {
	for { // the revision falls in each round
		p, err := resolve(ctx, r, deletion.Revision-1)
		if err != nil {
			return Past{}, err
		}
		past, err := At(ctx, r, q, p)
		if past.going.Terminating {
			deletion = objects.Change{What: objects.Deleting, Revision: past.going.Revision}
			continue
		}
		if past.Deletion = deletion; err == nil && (!p.Exact() || deletion.What == "") {
			err = agents.Refusal{
				What: fmt.Sprintf("the state just before the deletion of %s is in no backup; the last one before is %s", q, p),
				Risk: "objects return as they were then, and later ones do not return",
			}.Offering(p.Offer().Losing("later changes of these objects"))
		}
		return past, err
	}
}

func resolve(ctx context.Context, r *objects.Reader, revision int64) (state.Point, error) {
	return r.Resolve(ctx, state.Request{At: strconv.FormatInt(revision, 10), Writes: true})
}

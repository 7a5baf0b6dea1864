package undelete

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/requorum/requorum/agents"
	"github.com/requorum/requorum/config"
	"github.com/requorum/requorum/internal/history"
	"github.com/requorum/requorum/internal/kube"
	"github.com/requorum/requorum/internal/timeout"
	"github.com/requorum/requorum/storage/catalog"
)

// A Past is an object in the state from which it returns.
type Past struct {
	history.Point
	Cluster string        // its name in commands; the caller sets it
	Root    ObjectVersion // of a release, its newest record
	// Deletion is the beginning of the deletion, or the last change. It is zero if the operator has named the state.
	Deletion ObjectChange
	Warnings []string // why another deletion may be meant

	release kube.Release  // zero unless a release was asked for
	going   ObjectVersion // what was being deleted in this state, and takes the root with it
	later   ObjectChange  // the last change of an object that was created again after Deletion, or zero
}

// subject returns what was asked for, as in a command.
func (p Past) subject() string {
	switch {
	case p.release != kube.Release{}:
		return p.release.String()
	case p.Partial():
		return "what " + p.ID + " has saved"
	}
	return p.Root.ObjectID.String()
}

// A target is what the operator asks for: the one object that its query selects, or a release.
type target struct {
	Query
	// OrChange lets [ObjectReader.findPast] take the last change of an object, if no deletion follows it.
	OrChange bool

	release kube.Release
}

func (t target) isRelease() bool { return t.release != kube.Release{} }

func (t target) String() string {
	if t.isRelease() {
		return fmt.Sprintf("release/%s in namespace %s", t.release.Name, t.release.Namespace)
	}
	return t.Query.String()
}

// get returns the object at a point, or the zero value.
func (t target) get(ctx context.Context, r *ObjectReader, p history.Point) (ObjectVersion, error) {
	if t.isRelease() {
		return t.getNewestRecord(ctx, r, p)
	}
	return r.Get(ctx, p, t.Query)
}

// hasChanges reports whether a change can name a state. That of a container shows nothing about its contents.
func (t target) hasChanges() bool {
	return !t.isRelease() && t.Kinds[0].Dir != namespaces && t.Kinds[0].Dir != definitions
}

// windows are searched one after the other, because most mistakes are noticed soon.
var windows = []string{"1h ago", "24h ago", "7d ago"}

// pastAt returns the object that q names in a state that the operator has named.
func (r *ObjectReader) pastAt(ctx context.Context, q target, p history.Point) (Past, error) {
	if p.Partial() {
		return Past{}, p.RefusePartial()
	}
	root, err := q.get(ctx, r, p)
	going := root
	for _, id := range containersOf(root.ObjectID) {
		if err == nil && !going.IsGoing() {
			going, err = r.Get(ctx, p, queryFor(id))
		}
	}
	switch {
	case err != nil:
	case root.Revision == 0:
		err = fmt.Errorf("%w: there is no %s at revision %d", catalog.ErrNothingToRestore, q, p.Revision)
	case root.Unread != nil:
		err = fmt.Errorf("read %s: %w", root.ObjectID, root.Unread)
	case going.IsGoing():
		err = fmt.Errorf("%w: the deletion of %s had begun before revision %d: leave --at out, or name an earlier state",
			catalog.ErrNothingToRestore, going.ObjectID, p.Revision)
	}
	return Past{Point: p, Root: root, release: q.release, going: going}, err
}

// containersOf returns the namespace and the definition of an object, if it has these. It is deleted with each.
func containersOf(id ObjectID) (all []ObjectID) {
	if id.Namespace != "" {
		all = append(all, ObjectID{Dir: namespaces, Name: id.Namespace})
	}
	if id.IsCustom() {
		all = append(all, ObjectID{Dir: definitions, Name: id.Kind()})
	}
	return all
}

// The limits of [ObjectReader.awaitCapture].
const (
	uploadTime     = 2 * time.Second // that the service gets for storing its changes
	maxCaptureWait = time.Minute
)

// awaitCapture waits until the stores can have a deletion from just before the command, and lists them again. It waits
// only if etcd cannot be read, and then returns a warning. No state must have been read before.
func (r *ObjectReader) awaitCapture(ctx context.Context) (warnings []string, _ error) {
	if _, err := r.Live(ctx); err == nil {
		return nil, nil
	}

	interval := time.Duration(r.cluster.Settings.Capture)
	if r.cluster.IsByFlags() { // the interval of the service is unknown
		interval = time.Duration(config.DefaultCapture)
	}
	if interval > 0 && len(r.Snaps) > 0 {
		if wait := time.Until(r.Now.Add(min(interval+uploadTime, maxCaptureWait))); wait > 0 {
			r.Say("waiting %s, so that the last changes are stored", wait.Round(time.Second))
			if err := timeout.Sleep(ctx, wait); err != nil {
				return nil, err
			}
		}
		if h := history.Load(ctx, r.Backups); h.Unlisted() == nil {
			r.History, r.Now = h, time.Now()
		}
	}
	return []string{"etcd cannot be read, so a recent deletion may be missed"}, nil
}

// findPast returns the last state before the last deletion of the object that q names began. If only an earlier state
// is known, the error is an [agents.Refusal]. With OrChange, a later change counts instead. The warnings are those
// of [ObjectReader.awaitCapture].
func (r *ObjectReader) findPast(ctx context.Context, q target, warnings []string) (Past, error) {
	var last int64
	var later ObjectChange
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
			if change, err := r.findChange(ctx, q, part); err != nil {
				return Past{}, err
			} else if change.Revision > 0 && q.OrChange {
				past, err := r.pastBefore(ctx, q, change)
				past.Warnings = warnings
				return past, err
			} else if later.Revision == 0 {
				later = change
			}
			if deletion, err := r.findDeletion(ctx, q, part); err != nil {
				return Past{}, err
			} else if deletion.Revision > 0 {
				past, err := r.pastBefore(ctx, q, deletion)
				past.later = later
				past.Warnings = append(warnings, r.describeEarlier(ctx, q, parts[max(0, i-1):i+1], past.Revision)...)
				past.Warnings = append(past.Warnings, r.describeUninstalled(ctx, past, parts[max(0, i-1):i+1])...)
				return past, err
			}
			if part.IsGap() && part.NextLine == "" && warnings == nil {
				warnings = []string{fmt.Sprintf("revisions %d to %d are in no backup: a version that was created and deleted "+
					"in them is lost", part.First, part.Last)}
			}
		}
		if last = first - 1; last < 1 {
			break
		}
	}
	return Past{}, fmt.Errorf("%w: no deletion of %s is known in the last seven days; %s", catalog.ErrNothingToRestore, q,
		history.JoinNotes(append(warnings, q.describeOtherWays())...))
}

// describeOtherWays returns what the operator can try if no deletion is known.
func (t target) describeOtherWays() string {
	const at = "--at names a state in which it existed, and kube log shows all namespaces"
	switch dir := t.Kinds[0].Dir; {
	case dir == namespaces:
		return "release/NAME undoes helm uninstall; " + at
	case t.isRelease(), t.OrChange, dir == definitions:
		return at
	}
	return "--overwrite undoes its last change; " + at
}

// findChange returns the last change of more than the status, or the zero value if a deletion follows it. An overwrite
// is no change, so that the same command does not bring the mistake back.
func (r *ObjectReader) findChange(ctx context.Context, q target, part history.Part) (last ObjectChange, _ error) {
	if !q.hasChanges() || part.IsGap() {
		return last, nil
	}
	for c, err := range r.Changes(ctx, []history.Part{part}, q.Query, func(ObjectID) bool { return true }) {
		if err != nil {
			return last, err
		}
		if c.What == Changed && !c.IsOwn {
			last = c
		} else if c.What == Deleted {
			last = ObjectChange{}
		}
	}
	return last, nil
}

// describeEarlier returns a warning if the parts have another deletion up to a revision. What was deleted last may then
// be an empty replacement.
func (r *ObjectReader) describeEarlier(ctx context.Context, q target, parts []history.Part, last int64) []string {
	for _, part := range slices.Backward(parts) {
		if part.Last = min(part.Last, last); part.IsGap() || part.First > part.Last {
			continue
		}
		if c, _ := r.findDeletion(ctx, q, part); c.Revision > 0 {
			return []string{fmt.Sprintf("it had been deleted before, by %s, and was created anew; the earlier one is --at %d",
				c.Before.Format(time.RFC3339), c.Revision-1)}
		}
	}
	return nil
}

// findDeletion returns the last deletion in a part of the history, or the zero value. For a gap, it has no What.
func (r *ObjectReader) findDeletion(ctx context.Context, q target, part history.Part) (last ObjectChange, _ error) {
	if part.IsGap() {
		p, err := r.pointOf(ctx, part.First-1)
		if err != nil {
			return last, context.Cause(ctx) // nothing is known before the gap
		}
		earlier, err := q.get(ctx, r, p)
		if err != nil || earlier.Revision == 0 || q.isRelease() && earlier.IsGoing() {
			return last, err
		}
		if p, err = r.pointOf(ctx, part.Last); err == nil && p.Exact() {
			if later, err := q.get(ctx, r, p); err != nil || q.continues(earlier, later) {
				return last, err
			}
		}
		return ObjectChange{Revision: part.First}, nil
	}
	if q.isRelease() {
		return q.findUninstall(ctx, r, part)
	}
	isTerminating := false
	for c, err := range r.Changes(ctx, []history.Part{part}, q.Query, func(ObjectID) bool { return true }) {
		if err != nil {
			return last, err
		}
		if !isTerminating && (c.What == Deleting || c.What == Deleted) {
			last = c
		}
		isTerminating = c.What == Deleting || isTerminating && c.What != Deleted
	}
	return last, nil
}

// continues reports whether a later version shows that there was no deletion since an earlier one.
func (t target) continues(earlier, later ObjectVersion) bool {
	isUpgrade := t.isRelease() && t.versionOf(later.ObjectID) > t.versionOf(earlier.ObjectID)
	return (later.UID == earlier.UID || isUpgrade) && !later.IsGoing()
}

// pastBefore returns the last state before a deletion in which neither the object nor a container was terminating.
func (r *ObjectReader) pastBefore(ctx context.Context, q target, deletion ObjectChange) (Past, error) {
	for { // the revision falls in each round
		p, err := r.pointOf(ctx, deletion.Revision-1)
		if err != nil {
			return Past{}, err
		}
		past, err := r.pastAt(ctx, q, p)
		if past.going.IsGoing() {
			deletion = ObjectChange{What: Deleting, Revision: past.going.Revision}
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

func (r *ObjectReader) pointOf(ctx context.Context, revision int64) (history.Point, error) {
	return r.Resolve(ctx, history.Request{At: strconv.FormatInt(revision, 10), Writes: true})
}

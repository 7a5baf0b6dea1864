package undelete

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/requorum/requorum/internal/history"
	"github.com/requorum/requorum/internal/kube"
	"github.com/requorum/requorum/internal/message"
	"github.com/requorum/requorum/storage/catalog"
)

// An ObjectsRequest configures [RestoreObjects]. Most fields are the flags of kube undelete.
type ObjectsRequest struct {
	Selector Selector // one object, or release/NAME; its login reaches the API server
	At       string   // default just before the deletion
	Skip     []string // KIND[/NAME] of objects that do not return

	Overwrite    bool // also put changed objects back
	OtherCluster bool // allow the API server of another cluster
	DryRun, Yes  bool
	Timeout      time.Duration // for the end of the deletion, and again for the workloads

	Form   Form           // of the differences
	Access []message.Flag // that offered commands need for the same stores and API server
}

// An ObjectsOperator follows [RestoreObjects].
type ObjectsOperator interface {
	// ShowPlan is called before anything is written, also if nothing will be.
	ShowPlan(*Plan)
	// Confirm reports whether the objects may be written.
	Confirm(context.Context) (bool, error)
	// ShowSaved is called with the ID of a safety copy before the writes, so that no interruption hides it.
	ShowSaved(id string)
	// Output returns the writer for the final report.
	Output() io.Writer
}

// RestoreObjects creates a deleted object again through the API server, with all that was deleted with it, and waits
// until the workloads are ready. It saves what it overwrites. The steps of the returned plan have their results, also
// with an error such as [ErrPartly]. The plan is nil if the run has ended before it could write.
func RestoreObjects(ctx context.Context, reader *ObjectReader, r ObjectsRequest, op ObjectsOperator) (*Plan, error) {
	plan, err := r.plan(ctx, reader)
	if err != nil {
		return nil, err
	}
	op.ShowPlan(plan)
	if r.DryRun {
		return plan, nil
	}
	if !r.Yes && plan.Writes() > 0 {
		if confirmed, err := op.Confirm(ctx); err != nil || !confirmed {
			return nil, errors.Join(err, errNotConfirmed)
		}
	}

	saved, err := plan.save(ctx, reader)
	if err != nil {
		return nil, fmt.Errorf("nothing was written, because the present objects cannot be saved first: %w", err)
	}
	if saved != "" {
		op.ShowSaved(saved)
	}
	if err := plan.apply(ctx); err != nil {
		return plan, err
	}
	waits := func(what string) { reader.Say("waiting up to %s for %s", r.Timeout, what) }
	if err := plan.await(ctx, r.Timeout, waits); err != nil {
		return plan, err
	}
	return plan, plan.report(op.Output())
}

// plan compares the past with the objects of the API server, after a deletion that is under way has ended.
func (r ObjectsRequest) plan(ctx context.Context, reader *ObjectReader) (*Plan, error) {
	api, err := r.Selector.Login.Connect()
	if err != nil {
		return nil, err
	}
	past, err := r.findPast(ctx, reader)
	if err == nil && !r.OtherCluster {
		err = reader.refuseOtherServer(ctx, api, past)
	}
	if err != nil {
		return nil, err
	}
	reader.Say("%s", past.Point)

	skipped := make([]Query, len(r.Skip))
	for i, word := range r.Skip {
		if skipped[i], err = reader.NewQuery(ctx, r.Selector.withWords(word), past.Point); err != nil {
			return nil, err
		}
		skipped[i].Namespace = ""
	}
	if !r.DryRun {
		waits := func(obstacle string) {
			if obstacle == "" {
				reader.Say("waiting until the deletion of %s has ended", past.Root.ObjectID)
			} else {
				reader.Say("the deletion of %s cannot end: %s", past.Root.ObjectID, obstacle)
			}
		}
		if err := awaitRootGone(ctx, api, past.Root, r.Timeout, waits); err != nil {
			return nil, err
		}
	}
	past.Cluster = reader.cluster.Settings.Name
	return newPlan(ctx, reader, api, past,
		planOptions{Skip: skipped, Overwrite: r.Overwrite || reader.undo != "", Form: r.Form, Access: r.Access})
}

// findPast returns what the request names, in the state from which it returns.
func (r ObjectsRequest) findPast(ctx context.Context, reader *ObjectReader) (past Past, err error) {
	var points []history.Point
	if at := cmp.Or(reader.undo, r.At); at != "" {
		p, err := reader.cluster.Resolve(ctx, reader.Finder, history.Request{At: at, Writes: true})
		if err != nil {
			return past, err
		}
		points = append(points, p)
	}
	if reader.undo != "" {
		return reader.savedPast(ctx, points[0])
	}
	var warnings []string
	if r.At == "" {
		if warnings, err = reader.awaitCapture(ctx); err != nil {
			return past, err
		}
	}
	find := func(t target) (Past, error) {
		if r.At != "" {
			return reader.pastAt(ctx, t, points[0])
		}
		return reader.findPast(ctx, t, warnings)
	}

	var noRelease error
	if name, ok := strings.CutPrefix(strings.Join(r.Selector.Words, "/"), "release/"); ok && name != "" {
		scope, err := reader.NewQuery(ctx, r.Selector.withWords())
		if err != nil {
			return past, err
		}
		past, noRelease = find(releaseTarget(kube.Release{Namespace: scope.Namespace, Name: name}))
		if !errors.Is(noRelease, catalog.ErrNothingToRestore) { // otherwise, a custom kind can have this name
			return past, noRelease
		}
	}
	q, err := reader.NewQuery(ctx, r.Selector, points...)
	switch {
	case err != nil:
		return past, cmp.Or(noRelease, err)
	case q.Name == "" || len(q.Kinds) != 1:
		return past, message.Usage("expected one KIND/NAME; namespace/NAME with --at brings back all that a namespace lacks")
	}
	return find(target{Query: q, OrChange: r.Overwrite})
}

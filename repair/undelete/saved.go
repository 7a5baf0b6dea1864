package undelete

import (
	"context"
	"encoding/json"
	"fmt"
	"reflect"
	"slices"
	"strings"

	"go.etcd.io/etcd/api/v3/mvccpb"

	"github.com/requorum/requorum/internal/dbfile"
	"github.com/requorum/requorum/internal/history"
	"github.com/requorum/requorum/internal/kubeapi"
	"github.com/requorum/requorum/internal/message"
	"github.com/requorum/requorum/storage/catalog"
)

// Before an overwrite, the present objects are saved as a partial database, in JSON under their own keys. The undo is
// an overwrite with this state.
const (
	revisionLandmarks = 2 // what identifies the cluster
	revisionSaved     = 3
	revisionAdded     = 4 // the records that the overwrite adds to the history of a release
)

// save stores the present version of all that the plan overwrites. It returns the ID for [ObjectReader.savedPast], or
// "" if the plan overwrites nothing.
func (p *Plan) save(ctx context.Context, r *ObjectReader) (string, error) {
	steps := slices.DeleteFunc(slices.Clone(p.Steps), func(s *Step) bool { return s.Action != overwrite })
	if len(steps) == 0 {
		return "", nil
	}
	slices.SortFunc(steps, func(a, b *Step) int { return strings.Compare(r.keyOf(a.ObjectID), r.keyOf(b.ObjectID)) })
	file, err := r.Temp()
	if err != nil {
		return "", err
	}
	err = dbfile.WriteHistory(file, func(yield func(*mvccpb.Event, error) bool) {
		for _, id := range landmarks(steps[0].ObjectID) { // the first is the root of the undo
			isSaved := p.steps[id] != nil && p.steps[id].Action == overwrite
			live, _ := p.api.Get(ctx, pathOf(id, "v1")) // without it, the undo asks for --other-cluster
			if live != nil && !isSaved && !yield(putEvent(r.keyOf(id), live, revisionLandmarks)) {
				return
			}
		}
		for _, s := range steps {
			if !yield(putEvent(r.keyOf(s.ObjectID), s.live, revisionSaved)) {
				return
			}
		}
		for _, s := range p.Steps {
			_, version := recordOf(s.ObjectID)
			if version > 0 && s.Action == create && !yield(putEvent(r.keyOf(s.ObjectID), s.fresh, revisionAdded)) {
				return
			}
		}
	})
	if err != nil {
		return "", err
	}
	to := r.places
	to.Take.Saved.Partial, to.Decrypted = true, len(r.Keys) > 0
	count := catalog.Count(len(steps), "object")
	result, err := to.Store(ctx, file, count+" before kube undelete --overwrite")
	if err != nil {
		return "", err
	}
	for _, warning := range result.Warnings {
		r.Say("warning: %s", warning)
	}
	r.Say("saved the present version of %s as %s in %s", count, result.ID, result.Stores[0])
	return result.ID, nil
}

func putEvent(key string, o kubeapi.Object, revision int64) (*mvccpb.Event, error) {
	value, err := json.Marshal(o)
	kv := &mvccpb.KeyValue{Key: []byte(key), Value: value, CreateRevision: revision, ModRevision: revision, Version: 1}
	return &mvccpb.Event{Kv: kv}, err
}

// planRemovals lets an undo remove the records that the overwrite has added. Helm would take them for the newest ones.
func (p *Plan) planRemovals(ctx context.Context, r *ObjectReader) error {
	if !p.Partial() {
		return nil
	}
	for stored, err := range r.listAll(ctx, p.Point) {
		if err != nil {
			return err
		}
		if stored.Revision != revisionAdded {
			continue
		}
		s := p.add(stored)
		s.live, err = p.api.Get(ctx, s.path())
		switch {
		case err != nil:
			return fmt.Errorf("ask %s for %s: %w", p.api.Server(), s.ObjectID, err)
		case s.live == nil:
			s.Action, s.Note = skip, "it is already gone"
		case reflect.DeepEqual(s.live["data"], s.past["data"]):
			s.Action = remove
		default:
			release, _ := recordOf(s.ObjectID)
			return fmt.Errorf("nothing was written: Helm has changed %s since the overwrite, and an undo would mix two "+
				"of its histories. helm rollback returns to an earlier revision; single objects return with "+
				"KIND/NAME --overwrite --at TIME", release)
		}
	}
	return nil
}

func (p *Plan) remove(ctx context.Context, s *Step) error {
	err := p.api.Delete(ctx, s.path(), s.live.UID())
	if err == nil {
		s.live = nil
	}
	return err
}

// savedPast returns the objects that [Plan.save] has stored at a point.
func (r *ObjectReader) savedPast(ctx context.Context, p history.Point) (Past, error) {
	if p.Partial() {
		for s, err := range r.List(ctx, p, Query{}) {
			if err != nil || s.Revision == revisionSaved {
				return Past{Point: p, Root: s}, err
			}
		}
	}
	return Past{}, fmt.Errorf("%w: --undo needs the ID that --overwrite printed, which %s also shows; "+
		"for other states, give KIND/NAME and --at", catalog.ErrReference, message.Mention(ctx, "list"))
}

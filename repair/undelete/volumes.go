package undelete

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"reflect"

	"github.com/requorum/requorum/internal/kubeapi"
)

// planVolume plans the volume that a claim had. In doubt the claim still names it and stays pending, so that no
// workload starts on an empty volume by surprise.
func (p *Plan) planVolume(ctx context.Context, claim *Step, volume ObjectVersion) error {
	live, err := p.api.Get(ctx, pathOf(volume.ObjectID, "v1"))
	if kubeapi.Code(err) == http.StatusForbidden {
		claim.Note = fmt.Sprintf("it is NOT checked that %s still has its data, because you may not read it: an "+
			"administrator must repeat this", volume.ObjectID)
		return nil
	} else if err != nil {
		return fmt.Errorf("ask %s for %s: %w", p.api.Server(), volume.ObjectID, err)
	}

	past, _ := volume.Decode() // add reports the error
	p.decideVolume(claim, volume, past, live)
	return nil
}

// decideVolume plans how a claim gets its volume back. past and live are the volume as it was and as it is, or nil.
func (p *Plan) decideVolume(claim *Step, volume ObjectVersion, past, live kubeapi.Object) {
	retains := func(v kubeapi.Object) bool { return v.Text("spec", "persistentVolumeReclaimPolicy") == "Retain" }
	gone := fmt.Sprintf("the data of %s was DELETED with it", volume.ObjectID)
	switch holder := live.Part("spec", "claimRef"); {
	case claim.Action == exists && claim.live.Text("spec", "volumeName") != volume.Name:
		if live != nil || retains(past) {
			claim.Note, claim.Problem = "", fmt.Sprintf("it was created anew, and does not use %s with its data",
				volume.ObjectID)
		} else {
			claim.Note, claim.hasLostData = gone, true
		}
	case live == nil && !retains(past) && past.Annotations()["pv.kubernetes.io/provisioned-by"] != nil:
		claim.fresh.Part("spec").Remove("volumeName")
		claim.Note, claim.hasLostData = gone+"; it gets a new volume", true
	case live == nil:
		if s := p.add(volume); s.past != nil && s.Action != skip {
			s.Action, claim.volume = create, s
		}
		if !retains(past) {
			claim.Note, claim.hasLostData = gone, true
		}
	case past != nil && live.UID() != past.UID() && !reflect.DeepEqual(sourceOf(live), sourceOf(past)):
		claim.Action, claim.Problem = skip, fmt.Sprintf("%s was created anew, on other storage", volume.ObjectID)
	case holder != nil && (holder.Text("namespace") != claim.Namespace || holder.Text("name") != claim.Name):
		claim.Problem = fmt.Sprintf("%s belongs to the claim %s/%s now", volume.ObjectID, holder.Text("namespace"),
			holder.Text("name"))
	case claim.Action == exists && holder.Text("uid") == claim.live.UID():
	case live.IsTerminating():
		claim.Problem = fmt.Sprintf("%s is being deleted", volume.ObjectID)
	default:
		if !retains(live) {
			claim.Note = fmt.Sprintf("the data of %s may have been DELETED with it", volume.ObjectID)
		}
		if holder.Text("uid") != "" {
			s := p.add(volume)
			s.Action, s.past, s.live, claim.volume = bind, live, live, s
		}
	}
}

// sourceOf returns the fields of a volume that say where its data is.
func sourceOf(volume kubeapi.Object) kubeapi.Object {
	source := volume.Part("spec").Clone()
	source.Remove("claimRef", "capacity", "accessModes", "persistentVolumeReclaimPolicy", "storageClassName",
		"mountOptions", "volumeAttributesClassName")
	return source
}

// bind reserves a released volume for the next claim with the name of its old one.
func (p *Plan) bind(ctx context.Context, s *Step) error {
	now, err := p.api.Get(ctx, s.path())
	if err != nil {
		return err
	}
	if now.Text("spec", "claimRef", "uid") != s.past.Text("spec", "claimRef", "uid") {
		return errors.New("it has changed since the plan")
	}
	if now.Text("status", "phase") == "Bound" {
		return fmt.Errorf("%w: it is not released", errWait)
	}
	s.live, err = p.api.Patch(ctx, s.path(), kubeapi.Object{}.
		Set(now.Text("metadata", "resourceVersion"), "metadata", "resourceVersion").
		Set(nil, "spec", "claimRef", "uid").Set(nil, "spec", "claimRef", "resourceVersion"))
	return err
}

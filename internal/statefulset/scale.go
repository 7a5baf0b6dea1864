package statefulset

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"

	"github.com/requorum/requorum/internal/kubeapi"
)

const (
	// scaleNote is the annotation of a StatefulSet that a restore has scaled to zero. It has a [scale].
	scaleNote = "requorum.io/scaled-from"
	retention = "persistentVolumeClaimRetentionPolicy"
)

// A scale is what a restore puts back.
type scale struct {
	Replicas   int64  `json:"replicas"`
	WhenScaled string `json:"whenScaled,omitempty"`
}

func (v view) saved() (s scale) {
	_ = json.Unmarshal([]byte(v.object.Annotations().Text(scaleNote)), &s) // without the note, nothing is saved
	return s
}

// scaleDown scales the set to zero once all members are stopped. The same change keeps the volumes, and notes
// the old values.
func (s *Set) scaleDown(ctx context.Context) error {
	s.scaling.Lock()
	defer s.scaling.Unlock()
	v, err := s.read(ctx)
	if err != nil || v.object.Number("spec", "replicas") == 0 {
		return err
	}
	for _, name := range v.pods() {
		if pod, err := v.api.Get(ctx, v.pathOf("pods", name)); err != nil || !isHeld(pod) || !isStopped(pod) ||
			pod.Owners() != nil {
			return err
		}
	}
	note, _ := json.Marshal(cmp.Or(v.saved(),
		scale{v.object.Number("spec", "replicas"), v.object.Text("spec", retention, "whenScaled")})) // it is plain
	return v.rescale(ctx, scale{0, "Retain"}, string(note))
}

// scaleUp undoes scaleDown. With start, it also raises a set that had no replicas.
func (s *Set) scaleUp(ctx context.Context, start bool) error {
	s.scaling.Lock()
	defer s.scaling.Unlock()
	v, err := s.read(ctx)
	if err != nil || v.saved() == (scale{}) && (!start || v.object.Number("spec", "replicas") > 0) {
		return err
	}
	return v.rescale(ctx, scale{int64(len(v.pods())), v.saved().WhenScaled}, nil)
}

func (v view) rescale(ctx context.Context, to scale, note any) error {
	patch := kubeapi.Object{}.Set(v.object.UID(), "metadata", "uid").Set(note, "metadata", "annotations", scaleNote).
		Set(to.Replicas, "spec", "replicas")
	if to.WhenScaled != "" && v.object.Part("spec", retention) != nil {
		patch.Set(to.WhenScaled, "spec", retention, "whenScaled")
	}
	if _, err := v.api.Patch(ctx, v.path(), patch); err != nil {
		return fmt.Errorf("scale StatefulSet %s to %d: %w", v.Set, to.Replicas, err)
	}
	return nil
}

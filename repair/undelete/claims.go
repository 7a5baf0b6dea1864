package undelete

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/requorum/requorum/internal/kubeapi"
)

// claimsOf returns the claims among all that a workload mounts. It adds those that it needs now and that are missing.
func claimsOf(id ObjectID, workload kubeapi.Object, all []ObjectID) (claims []ObjectID) {
	add := func(name string) {
		claims = append(claims, ObjectID{Dir: Claims, Namespace: id.Namespace, Name: name})
	}
	spec := workload.Part("spec")
	for _, pod := range []kubeapi.Object{workload, spec.Part("template"), spec.Part("jobTemplate", "spec", "template")} {
		for _, volume := range pod.Parts("spec", "volumes") {
			if name := volume.Text("persistentVolumeClaim", "claimName"); name != "" {
				add(name)
			}
		}
	}
	for _, template := range spec.Parts("volumeClaimTemplates") {
		prefix := template.Name() + "-" + id.Name + "-"
		for i := range max(spec.Number("replicas"), 1) {
			add(fmt.Sprint(prefix, spec.Number("ordinals", "start")+i))
		}
		for _, claim := range all {
			if claim.Namespace == id.Namespace && strings.TrimRight(claim.Name, "0123456789") == prefix {
				add(claim.Name)
			}
		}
	}
	return claims
}

// addEarlierClaims reports the claims of workloads that the past state lacks. If a volume still waits for one, the
// workload waits, too: it would take another volume.
func (p *Plan) addEarlierClaims(ctx context.Context, volumes map[string]ObjectVersion) {
	reserved := map[ObjectID]ObjectID{}
	for _, v := range volumes {
		o, _ := v.Decode() // without it, less is known
		holder := o.Part("spec", "claimRef")
		reserved[ObjectID{Dir: Claims, Namespace: holder.Text("namespace"), Name: holder.Text("name")}] = v.ObjectID
	}
	for _, s := range p.Steps {
		var others []ObjectID
		if s.past.Number("spec", "replicas") == 0 { // it is unknown how many it will have
			others = slices.Collect(maps.Keys(reserved))
		}
		for _, claim := range claimsOf(s.ObjectID, s.past, others) {
			if p.steps[claim] != nil || s.IsCustom() || s.controller() != "" {
				continue
			}
			live, _ := p.api.Get(ctx, pathOf(claim, "v1"))
			if volume, known := reserved[claim]; known && live.Text("spec", "volumeName") != volume.Name {
				p.steps[claim] = &Step{ObjectID: claim, Action: skip, Problem: fmt.Sprintf(
					"it was deleted earlier, and its data was on %s: first undelete %s", volume, claim)}
				p.Steps = append(p.Steps, p.steps[claim])
			} else if live == nil {
				p.Warnings = append(p.Warnings, fmt.Sprintf("%s had no data then; if it had some earlier, first undelete %s",
					s.Ref(), claim))
			}
		}
	}
}

package undelete

import "testing"

func TestDecideVolume(t *testing.T) {
	const policy = "spec.persistentVolumeReclaimPolicy"
	retained, deleted := fields{policy: "Retain"}, fields{policy: "Delete"}
	provisioned := fields{policy: "Delete", "metadata.annotations": map[string]any{"pv.kubernetes.io/provisioned-by": "a"}}
	heldBy := func(claim, uid, reclaim string) fields {
		return fields{policy: reclaim, "spec.claimRef": map[string]any{"namespace": "shop", "name": claim, "uid": uid}}
	}
	onOwn, onOther := fields{"spec.volumeName": "pv"}, fields{"spec.volumeName": "other"}

	type result struct {
		claim                      outcome
		volume                     string // its action, or ""
		hasLostData, getsNewVolume bool
	}
	for name, test := range map[string]struct {
		past, live fields // of the volume
		newClaim   fields // that has taken the name
		want       result
	}{
		"released": {retained, heldBy("data", "data", "Retain"), nil,
			result{claim: outcome{create, silent}, volume: bind}},
		"released, and about to be deleted": {deleted, heldBy("data", "data", "Delete"), nil,
			result{claim: outcome{create, withNote}, volume: bind}},
		"available": {retained, retained, nil,
			result{claim: outcome{create, silent}}},
		"only the object is gone": {retained, nil, nil,
			result{claim: outcome{create, silent}, volume: create}},
		"gone with its data": {deleted, nil, nil,
			result{claim: outcome{create, withNote}, volume: create, hasLostData: true}},
		"gone, and a provisioner makes another one": {provisioned, nil, nil,
			result{claim: outcome{create, withNote}, hasLostData: true, getsNewVolume: true}},
		"created anew on other storage": {retained, fields{"metadata.uid": "new", "spec.nfs.path": "/b"}, nil,
			result{claim: outcome{skip, withProblem}}},
		"taken by another claim": {retained, heldBy("other", "other", "Retain"), nil,
			result{claim: outcome{create, withProblem}}},
		"terminating": {retained, terminating, nil,
			result{claim: outcome{create, withProblem}}},
		"a new claim has it": {retained, heldBy("data", "new", "Retain"), onOwn,
			result{claim: outcome{exists, silent}}},
		"a new claim ignores the data": {retained, retained, onOther,
			result{claim: outcome{exists, withProblem}}},
		"a new claim, and the data is gone": {deleted, nil, onOther,
			result{claim: outcome{exists, withNote}, hasLostData: true}},
	} {
		p := emptyPlan()
		volume, claim := p.addPast(Volumes, "pv", test.past), p.addPast(Claims, "data", onOwn)
		volume.Action = ""
		if test.newClaim != nil {
			claim.Action, claim.live = exists, test.newClaim.build("new")
		}

		p.decideVolume(claim, ObjectVersion{ObjectID: volume.ObjectID}, volume.past, test.live.build("pv"))
		got := result{outcomeOf(claim), volume.Action, claim.hasLostData, claim.fresh.Text("spec", "volumeName") == ""}
		if got != test.want {
			t.Errorf("%s: %+v, want %+v", name, got, test.want)
		}
	}
}

package undelete

import (
	"testing"

	"github.com/requorum/requorum/internal/kube"
)

// The past release has two records, and the second one is deleted. Two histories must not be mixed.
func TestPlanHistory(t *testing.T) {
	record := fields{"data.release": "old"}
	reinstalled := fields{"data.release": "new", "metadata.uid": "new"}
	uninstalled := fields{"metadata.labels." + kube.ReleaseStatusLabel: "uninstalled"}

	for name, test := range map[string]struct {
		first     fields // as it is now
		present   int    // the highest version now
		overwrite bool
		want      [2]string
	}{
		"uninstalled":                      {nil, 0, false, [2]string{create, create}},
		"uninstalled with --keep-history":  {uninstalled, 1, false, [2]string{revive, create}},
		"one record is missing":            {record, 1, false, [2]string{exists, create}},
		"upgraded since":                   {record, 3, true, [2]string{skip, skip}},
		"installed anew":                   {reinstalled, 1, false, [2]string{exists, skip}},
		"installed anew, with --overwrite": {reinstalled, 1, true, [2]string{exists, create}},
	} {
		p := emptyPlan()
		p.options.Overwrite = test.overwrite
		first := p.addPast(secrets, "sh.helm.release.v1.web.v1", record)
		second := p.addPast(secrets, "sh.helm.release.v1.web.v2", record)
		if test.first != nil {
			first.Action, first.live = exists, test.first.build(first.Name)
		}

		p.planHistory(kube.Release{Namespace: "shop", Name: "web"}, p.Steps, test.present)
		if got := [2]string{first.Action, second.Action}; got != test.want {
			t.Errorf("%s: %v, want %v", name, got, test.want)
		}
	}
}

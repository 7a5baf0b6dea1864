package diagnosis

import (
	"fmt"
	"slices"

	"github.com/requorum/requorum/internal/history/decide"
	"github.com/requorum/requorum/internal/text/advice"
)

func (f Facts) findNoSpace() []Cause {
	if !f.NoSpace {
		return nil
	}
	return []Cause{{Kind: NoSpace, What: "the database has reached its quota (NOSPACE), so the cluster takes no writes",
		Remedy: new(f.run("defrag").With(advice.Switch("--compact")).
			Noting("takes a backup, and frees the space of old revisions"))}}
}

func (f Facts) findDeletion() []Cause {
	if f.Missing > 0 {
		return []Cause{{Kind: Deletion, What: fmt.Sprintf("the cluster has %d keys fewer than its stored state", f.Missing),
			Remedy: new(f.run("backup").Noting("finds out which keys were deleted, and when"))}}
	}
	d := f.Deletion
	if d == nil {
		return nil
	}
	const mistake = "the deletion was a mistake"
	c := Cause{Kind: Deletion, What: d.String(),
		Otherwise: []advice.Choice{d.Acknowledge(decide.Request{Cluster: f.Cluster})}}
	if f.Kubernetes { // objects return through the API server, or with the whole cluster
		c.Otherwise = slices.Insert(c.Otherwise, 0,
			f.run("kube log").OnlyIf(mistake).Noting("shows the deleted objects, for kube undelete"))
		return []Cause{c}
	}
	c.Remedy = new(d.Undo(decide.Request{Cluster: f.Cluster}).OnlyIf(mistake))
	return []Cause{c}
}

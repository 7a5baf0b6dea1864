package decide

import (
	"fmt"
	"time"

	"github.com/requorum/requorum/internal/text/advice"
)

// A Deletion is a mass deletion that is still open. Keys under leases are not counted.
type Deletion struct {
	Time    time.Time `json:"time"`    // by when it had happened; zero if that is unknown
	Deleted int64     `json:"deleted"` // keys
	Of      int64     `json:"of"`      // the keys just before it
	Prefix  string    `json:"prefix"`  // that all deleted keys share; it can be empty
	Before  int64     `json:"before"`  // the last revision before it that can be restored
	Ref     string    `json:"ref"`     // the value of --at for that revision
}

func (d Deletion) String() string {
	text := fmt.Sprintf("%d of %d keys were deleted", d.Deleted, d.Of)
	if d.Prefix != "" {
		text += fmt.Sprintf(" below %q", d.Prefix)
	}
	text += fmt.Sprint(" after revision ", d.Before)
	if !d.Time.IsZero() {
		text += ", by " + d.Time.UTC().Format(time.RFC3339)
	}
	return text
}

// lacksDeletedKeys reports whether the source is from after an open mass deletion.
func (f Facts) lacksDeletedKeys() bool {
	return f.Deletion != nil && f.Source != nil && f.Source.Revision > f.Deletion.Before
}

func (f Facts) ofStateBeforeDeletion() candidate {
	d := f.Deletion
	return candidate{flag: advice.At(d.Ref), name: fmt.Sprintf("the %d keys from just before the deletion", d.Of),
		revision: d.Before, standing: beforeMistake}
}

// withStateBeforeDeletion adds the last state before an open mass deletion, and marks the later ones. In one history,
// it replaces the earlier ones.
func (f Facts) withStateBeforeDeletion(named []candidate, isForked bool) []candidate {
	if f.Deletion == nil {
		return named
	}
	var states []candidate
	for _, c := range named {
		c.isShrunk = c.isShrunk || c.revision > f.Deletion.Before
		if isContained := !isForked && c.revision > 0 && c.revision <= f.Deletion.Before; !isContained {
			states = append(states, c)
		}
	}
	return append(states, f.ofStateBeforeDeletion())
}

// putKeysBack returns the choice to write deleted keys into the cluster that serves, if restore-keys can do that.
func (f Facts) putKeysBack(r Request, ref, prefix string) []advice.Choice {
	if !f.Cluster.Serves() || f.Cluster.WentBack != nil || f.Cluster.Kubernetes {
		return nil
	}
	keys := advice.Switch("--all-keys")
	if prefix != "" {
		keys = advice.Flag{Name: "--prefix", Value: prefix}
	}
	return []advice.Choice{{Command: r.Command("restore-keys").With(keys, advice.At(ref)),
		Keeps: "the deleted keys and all later writes, while etcd serves", Loses: "nothing"}}
}

// findDeletion finds a source that lacks the keys of an open mass deletion.
func findDeletion(f Facts, r Request) []Finding {
	if !f.lacksDeletedKeys() {
		return nil
	}
	found := Finding{What: f.Deletion.String(), Risk: "this state lacks them, too. To bring them back",
		instead: f.putKeysBack(r, f.Deletion.Ref, f.Deletion.Prefix)}
	if found.instead == nil {
		found.Risk = "this state lacks them, too. For the state before, repeat the command with"
	}
	found.answers = []advice.Choice{f.ofStateBeforeDeletion().choice()}
	return []Finding{found}
}

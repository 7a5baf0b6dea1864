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
	Last    int64     `json:"last"`    // the revision at which it had ended
}

// DeletionID, followed by [Deletion.Last], names a deletion for "runs acknowledge".
const DeletionID = "deletion@"

// Acknowledge returns the choice that closes the deletion.
func (d Deletion) Acknowledge(r Request) advice.Choice {
	command := r.Command("runs acknowledge")
	command.Args = []string{command.Args[0], fmt.Sprint(DeletionID, d.Last)} // the cluster of the backups, without --as
	return advice.Choice{Command: command, If: "the deletion was intended"}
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

func (f Facts) ofStateBeforeDeletion() candidate {
	d := f.Deletion
	return candidate{flag: advice.At(d.Ref), name: fmt.Sprintf("the %d keys from just before the deletion", d.Of),
		revision: d.Before, standing: beforeMistake}
}

// withStateBeforeDeletion adds the last state before an open mass deletion, and marks the later ones. In one history,
// it replaces the earlier ones, unless it lacks most of their keys because of another deletion.
func (f Facts) withStateBeforeDeletion(named []candidate, isForked bool) []candidate {
	if f.Deletion == nil {
		return named
	}
	var states []candidate
	before := f.ofStateBeforeDeletion()
	for _, c := range named {
		c.isShrunk = c.isShrunk || c.revision > f.Deletion.Before
		switch isEarlier := !isForked && c.revision > 0 && c.revision <= f.Deletion.Before; {
		case !isEarlier:
			states = append(states, c)
		case c.keys > 2*f.Deletion.Of:
			states, before = append(states, c.as(beforeMistake)), before.as(ordinary)
		}
	}
	return append(states, before)
}

// putKeysBack returns the choice to write deleted keys into the cluster that serves, if restore-keys can do that.
func (f Facts) putKeysBack(r Request, ref, prefix string) []advice.Choice {
	isElsewhere := r.Target != nil
	if !f.Cluster.Serves() || f.Cluster.WentBack != nil || f.Cluster.Kubernetes || isElsewhere {
		return nil
	}
	return []advice.Choice{r.PutBack(ref, prefix)}
}

// PutBack returns the choice to write the keys below a prefix from a state into the cluster that serves.
func (r Request) PutBack(ref, prefix string) advice.Choice {
	keys := advice.Switch("--all-keys")
	if prefix != "" {
		keys = advice.Flag{Name: "--prefix", Value: prefix}
	}
	return advice.Choice{Command: r.Command("restore-keys").With(keys, advice.At(ref)),
		Keeps: "the deleted keys and all later writes, while etcd serves", Loses: "nothing"}
}

// findDeletion finds a source that lacks the keys of an open mass deletion, or that a restore has chosen although it
// lacks writes from before the deletion.
func findDeletion(f Facts, r Request) []Finding {
	d := f.Deletion
	if d == nil || f.Source == nil {
		return nil
	}
	found := Finding{What: d.String(), instead: f.putKeysBack(r, d.Ref, d.Prefix),
		answers: []advice.Choice{f.ofStateBeforeDeletion().choice()}, otherwise: []advice.Choice{d.Acknowledge(r)}}
	switch isChosen := r.Action == Restore && r.WantsNewest() && f.sourceIs(FromStore); {
	case f.Source.Revision > d.Before && f.Cluster.Serves() && f.Source.Revision == f.Cluster.Revision:
		found.Risk = "this state lacks them, too, so the restore would change nothing in the keys"
	case f.Source.Revision > d.Before:
		found.Risk = "this state lacks them, too"
	case isChosen && f.Source.Revision < d.Before:
		found.Risk = "this state lacks the last writes before that"
	default:
		return nil
	}
	if found.instead != nil {
		found.Risk += ". To bring the keys back"
	} else {
		found.Risk += ". For the state just before, repeat the command with"
	}
	return []Finding{found}
}

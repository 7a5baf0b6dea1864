package decide

import (
	"fmt"
	"slices"
	"strings"

	"github.com/requorum/requorum/internal/history"
	"github.com/requorum/requorum/internal/message"
)

// Remains are what is left of a cluster that is about to be replaced by an empty one.
type Remains struct {
	StoreError error           // of the stores that did not answer
	Readable   *history.Backup // the newest backup that can be read to its end, or nil
	IsLatest   bool            // a restore takes Readable without --at
	Unreadable string          // if no backup can be read: which ones exist, and why they cannot
	Members    []MemberRemains
	// NoScope means that no configured agent can start from an empty cluster.
	NoScope bool
}

// MemberRemains are what is left on the host of one member.
type MemberRemains struct {
	Name    string
	Error   string   // why the host could not be inspected
	DataDir string   // if it has data
	KeptBy  []string // the runs whose old data dirs it has
}

// findRemains finds everything of the old cluster that can be read, or that could not be inspected.
func findRemains(f Facts, r Request) (all []Objection) {
	left := f.Remains
	if left == nil {
		return nil
	}
	if b := left.Readable; b != nil {
		restore := message.Choice{Command: r.Command("restore"), Keeps: "the newest backup or disk"}
		if !left.IsLatest {
			restore = message.Choice{Command: restore.Command.With(message.At(b.Ref())), Keeps: "backup " + b.String()}
		}
		all = append(all, Objection{
			What:    fmt.Sprintf("backup %s can be read", b),
			Risk:    "a new, empty etcd has nothing of what the backup has, and Patroni starts just as safely from the backup",
			answers: []message.Choice{restore},
		})
	}
	for _, m := range left.Members {
		all = append(all, m.find(r)...)
	}
	return all
}

func (m MemberRemains) find(r Request) []Objection {
	const risk = "a new, empty etcd has nothing of it"
	isGone := slices.Contains(r.values("--fenced"), m.Name) && slices.Contains(r.values("--without"), m.Name)
	switch {
	case m.Error != "" && !isGone:
		return []Objection{{
			What:    fmt.Sprintf("the disk of %s could not be inspected: %s", m.Name, m.Error),
			Risk:    "its data may be all that is left of the cluster: repair the connection if you can",
			answers: giveUp(Voters{{Name: m.Name}}, message.Each("--without", m.Name)...),
		}}
	case m.DataDir != "":
		return []Objection{{
			What:    fmt.Sprintf("member %s has data in %s", m.Name, m.DataDir),
			Risk:    risk + "; only if a restore reports that the data is damaged, move it away and try again",
			answers: []message.Choice{{Command: r.Command("restore"), Keeps: "the newest backup or disk"}},
			otherwise: []message.Choice{
				{Command: r.Command("restore").With(SurvivorFlag(m.Name)), Keeps: "all that is on the disk of " + m.Name},
			},
		}}
	case len(m.KeptBy) > 0 && !r.gives(discardBackups):
		return []Objection{{
			What:      fmt.Sprintf("%s has the old data dir that run %s kept", m.Name, strings.Join(m.KeptBy, ", ")),
			Risk:      risk,
			answers:   []message.Choice{{Command: r.Command("rollback").With(discardWrites.flag()), Keeps: "that data dir"}},
			otherwise: allowIf("that older state is of no use", notPatronis, discardBackups.flag()),
		}}
	}
	return nil
}

// notPatronis is what an empty cluster loses.
const notPatronis = "every key that Patroni does not write again"

// EmptyWithoutStore returns the choices for a cluster without data whose store cannot be listed. unlisted is the error,
// or nil. flags are those that the call lacks for an empty cluster, except for the answer.
func EmptyWithoutStore(unlisted error, flags ...message.Flag) []message.Choice {
	return []message.Choice{message.After(history.AdviseUnlisted(unlisted)),
		message.Repeat(append(flags, discardBackups.flag())...).OnlyIf("Patroni cannot wait for the store").
			Losing(notPatronis + ", and all users and roles; backups and old data dirs stay where they are")}
}

func findUnreadableBackups(f Facts, _ Request) (all []Objection) {
	if f.Remains == nil {
		return nil
	}
	if f.Remains.StoreError != nil {
		choices := EmptyWithoutStore(f.Remains.StoreError)
		all = append(all, Objection{
			What:    "not every store answered, so there may be a backup: " + f.Remains.StoreError.Error(),
			Risk:    "a new, empty etcd has nothing of what the backup has",
			instead: choices[:1],
			answers: choices[1:],
		})
	}
	if f.Remains.Unreadable != "" {
		all = append(all, Objection{
			What: f.Remains.Unreadable,
			Risk: "they may have keys that Patroni does not write again, such as data of applications: find the key or " +
				"the store first, because a new, empty etcd has nothing of what they have",
			answers: allowIf("these backups are lost for good", notPatronis, discardBackups.flag()),
		})
	}
	return all
}

func findNoScope(f Facts, r Request) []Objection {
	if f.Remains == nil || !f.Remains.NoScope || len(findRemains(f, r)) > 0 {
		return nil
	}
	return []Objection{{
		What: "the configuration names no Patroni scope of cluster " + r.Cluster,
		Risk: "an empty etcd lets a PostgreSQL node that lags behind become the primary: committed rows are lost",
		answers: []message.Choice{
			message.After("add `- patroni: {scope: NAME, rest: [URL of each node]}` under agents in the configuration"),
		},
	}}
}

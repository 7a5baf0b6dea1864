// Package diagnosis names the causes of an outage, each with its least destructive remedy. check, serve and repair
// share it, and differ only in how many facts they gather. It does no I/O.
//
// A remedy is a proposal. Its command gathers the facts again, and package decide can still refuse it.
package diagnosis

import (
	"slices"
	"strings"
	"time"

	"github.com/requorum/requorum/internal/history/decide"
	"github.com/requorum/requorum/internal/text/advice"
)

// Facts are what is known of a cluster. A fact that was not gathered causes nothing.
type Facts struct {
	Cluster string
	Serves  bool // a member has a quorum
	Members []Member
	NoSpace bool // the alarm is raised

	// WentBack and Diverged are the results of the comparisons with the backups and between the members.
	WentBack, Diverged *Comparison

	Deletion   *decide.Deletion // that is open
	Missing    int64            // keys that the stores have, if the cluster lacks many and no deletion is stored yet
	Kubernetes bool             // the keys belong to an API server

	// Local has the free space of the members on this machine, by their names, if the hosts were not asked.
	Local map[string]decide.Machine

	Disks  *decide.Outage // nil unless the hosts were asked
	Gone   []string       // the members whose machines stay off, as a person has stated
	Unseen []string       // what could not be gathered, and why
}

// A Member is what the client URL of a member shows.
type Member struct {
	Name      string
	Healthy   bool
	Silent    bool   // nothing answers there, not even with a closed port
	ClusterID string // "" without an answer
	Unlisted  bool   // the cluster serves, and has no such member

	Fsync       time.Duration // the present mean for the raft log; 0 if it was not measured
	PeerExpired bool          // the certificate at its peer port
}

// A Comparison is a difference between two copies of the data, with its choices.
type Comparison struct {
	What    string
	Choices []advice.Choice
}

// A Kind names a cause in JSON.
type Kind string

// The kinds of causes.
const (
	Unfinished  Kind = "unfinished_run"
	WentBack    Kind = "went_back"
	Diverged    Kind = "diverged"
	Moved       Kind = "addresses_changed"
	QuorumLost  Kind = "quorum_lost"
	Unreachable Kind = "unreachable"
	Gone        Kind = "gone"
	Stopped     Kind = "stopped"
	DataLost    Kind = "data_lost"
	DataUnfit   Kind = "data_unfit"
	Removed     Kind = "removed"
	OwnCluster  Kind = "own_cluster"
	NoSpace     Kind = "no_space"
	Deletion    Kind = "deletion"
	Certificate Kind = "certificate"
	DiskFull    Kind = "disk_full"
	Settings    Kind = "settings"
	SlowDisk    Kind = "slow_disk"
	Unknown     Kind = "unknown"
)

// A Cause is one reason why a cluster is not healthy.
type Cause struct {
	Kind    Kind     `json:"kind"`
	Members []string `json:"members,omitempty"`
	What    string   `json:"what"`
	// Remedy is what repair does, or nil if only a person can help. Only a person can answer its condition.
	Remedy *advice.Choice `json:"remedy,omitempty"`
	// Otherwise is what a person can do without the remedy.
	Otherwise []advice.Choice `json:"otherwise,omitempty"`
}

// Choices returns the remedy and its alternatives.
func (c Cause) Choices() []advice.Choice {
	if c.Remedy == nil {
		return slices.Clone(c.Otherwise)
	}
	return append([]advice.Choice{*c.Remedy}, c.Otherwise...)
}

// Find returns the causes in the order in which they are repaired.
func Find(f Facts) []Cause {
	obstacles := f.findObstacles()
	switch run := f.disks().Unfinished; {
	case run != nil && (f.Serves || run.Resume.Verb != string(decide.ReplaceMember)): // a replacement needs the quorum
		return append(obstacles, Cause{Kind: Unfinished, What: "run " + run.ID + " is unfinished",
			Remedy: &advice.Choice{Command: run.Resume, Note: "finishes it"}})
	case slices.ContainsFunc(f.Members, f.needsOtherSettings):
		return obstacles
	case !f.Serves:
		return append(obstacles, f.findQuorumLoss(obstacles)...)
	case f.WentBack != nil: // a member that is started or replaced would join the wrong history
		return append(obstacles, f.compareWithDisks(*f.WentBack).cause(WentBack, "the cluster went back by accident"))
	case f.Diverged != nil:
		return append(obstacles, f.Diverged.cause(Diverged, "the data of the majority is right"))
	}
	return slices.Concat(obstacles, f.findLostMembers(obstacles), f.findNoSpace(), f.findDeletion())
}

// compareWithDisks replaces a restore that would only compare the disks with the backups by its known result.
func (f Facts) compareWithDisks(c Comparison) Comparison {
	if len(c.Choices) == 0 || len(f.disks().WaysBack) == 0 {
		return c
	}
	if first := c.Choices[0].Command; first.Verb == string(decide.Restore) && len(first.Flags) == 0 {
		c.Choices = f.Disks.WaysBack
	}
	return c
}

// cause makes the first choice the remedy, if that command changes the members and needs nothing else first.
func (c Comparison) cause(kind Kind, condition string) Cause {
	found := Cause{Kind: kind, What: c.What, Otherwise: c.Choices}
	if len(c.Choices) == 0 {
		return found
	}
	first := c.Choices[0]
	action := decide.Action(first.Command.Verb)
	isPlan := slices.Contains(first.Command.Flags, advice.Switch("--plan"))
	if (action == decide.Restore || action == decide.ReplaceMember) && first.First == "" && !isPlan {
		found.Remedy, found.Otherwise = new(first.OnlyIf(condition)), c.Choices[1:]
	}
	return found
}

func (f Facts) disks() decide.Outage {
	if f.Disks == nil {
		return decide.Outage{}
	}
	return *f.Disks
}

func (f Facts) run(verb string, args ...string) advice.Choice {
	return advice.Run(verb, append([]string{f.Cluster}, args...)...)
}

// byHand returns the choice to do something that requorum cannot do.
func (f Facts) byHand(step string) []advice.Choice {
	return []advice.Choice{f.run("repair").After(step)}
}

// list returns names such as "a, b and c".
func list(names []string) string {
	if last := len(names) - 1; last > 0 {
		return strings.Join(names[:last], ", ") + " and " + names[last]
	}
	return strings.Join(names, "")
}

package decide

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/requorum/requorum/internal/history/lineage"
	"github.com/requorum/requorum/internal/text/advice"
)

// An Outage is what is known of a cluster with members that do not serve. Only what has read the disks advises a start:
// members that start on empty or old disks form a cluster without the newest data, and overwrite its last copy.
type Outage struct {
	Cluster    string
	Serves     bool // the other members have a quorum
	Voters     int
	Leaderless int  // members that run without a quorum
	Promotes   bool // agents elect a primary as soon as etcd serves, unless a restore holds them
	// PrimariesWait means that the last primary of every such agent can lead as soon as etcd serves.
	PrimariesWait bool

	// What the disks have shown, by the names of members.
	Fit    []string          // stopped, with data that fits that of the others
	Empty  []string          // stopped, without data
	Unfit  map[string]string // why a start fails, or destroys data
	Unread map[string]string // why the disk is unknown
	Slow   bool              // a disk is unread only because its host needs more time
	Forked bool              // a disk or a store has writes that the next leader would lack

	Machines   map[string]Machine // of the members whose hosts were reached
	Serving    []string           // the members that serve
	Unfinished *OpenRun
	// WaysBack are the choices of a restore if the cluster serves and went back, and every disk was read.
	WaysBack []advice.Choice
}

// Check returns the choice to look at the cluster again.
func (o Outage) Check() advice.Choice { return advice.Run("check", o.Cluster) }

// ReadDisks returns the advice for stopped members of a caller that does not read disks.
func (o Outage) ReadDisks() advice.Choice {
	return o.Check().Noting("reads the disks, so run it before you start any member")
}

// Plan returns the choice to plan a restore without the members whose machines do not answer.
func (o Outage) Plan(gone ...string) advice.Choice {
	plan := advice.Run("restore", o.Cluster).With(advice.Switch("--plan"))
	if len(gone) == 0 {
		return plan
	}
	flag := "--gone"
	if len(gone) >= o.Voters { // their names return on other machines
		flag, plan = "--fenced", plan.After("put new machines into the configuration")
	}
	condition := strings.Join(gone, " and ") + " are destroyed, or stay powered off"
	if len(gone) == 1 {
		condition = gone[0] + " is destroyed, or stays powered off"
	}
	return plan.With(advice.Each(flag, gone...)...).OnlyIf(condition)
}

// Replace returns the choice to rebuild one member of a cluster that serves.
func (o Outage) Replace(member string) advice.Choice {
	return advice.Run("replace-member", o.Cluster, member)
}

// Starters returns on which members a start brings the quorum back without a loss, such as "m1 or m2", or "".
func (o Outage) Starters() string {
	switch needed := lineage.Majority(o.Voters) - o.Leaderless; {
	case o.Forked, len(o.Unread) > 0, needed <= 0, needed > len(o.Fit):
		return ""
	case needed == len(o.Fit):
		return strings.Join(o.Fit, " and ")
	case needed == 1:
		return strings.Join(o.Fit, " or ")
	default:
		return fmt.Sprintf("%d of %s", needed, strings.Join(o.Fit, ", "))
	}
}

// AdviseQuorum returns the choices for a cluster without a quorum. restores are those that [Assess] offers, if a
// restore needs flags.
func (o Outage) AdviseQuorum(restores ...advice.Choice) []advice.Choice {
	if len(restores) == 0 {
		restores = []advice.Choice{o.Plan()}
	}
	switch {
	case len(o.Unread) > 0:
		return slices.Concat([]advice.Choice{o.readAgain()}, restores)
	case o.Starters() == "":
		return restores
	case o.Promotes:
		return []advice.Choice{o.start(o.Fit...).OnlyIf("Patroni runs on the last primary"),
			advice.Run("restore", o.Cluster).Noting("waits for the primary, so that no replica leads that lacks rows")}
	}
	return []advice.Choice{o.start(o.Fit...)}
}

// AdviseMember returns what the disk of a stopped member has shown, or "", and the choices for this member. There is
// no choice if that for the quorum covers it.
func (o Outage) AdviseMember(name string) (found string, choices []advice.Choice) {
	choice := o.Replace(name)
	if !o.Serves {
		choice = choice.After("wait until the cluster serves")
	}
	switch {
	case slices.Contains(o.Empty, name):
		found = "its data dir has no database: do not start it"
	case o.Unfit[name] != "":
		found, choice = o.Unfit[name]+": do not start it", choice.Keeping("its data dir")
	case o.Unread[name] != "":
		found, choice = "its disk was not read ("+o.Unread[name]+")", o.readAgain()
	case o.Serves && !slices.Contains(o.Fit, name) && len(o.Unread) > 0:
		found, choice = "its disk was not compared with the others", o.readAgain()
	case !slices.Contains(o.Fit, name):
		choice = o.Check().After("see the log of its service")
	case !o.Serves:
		return "", nil
	default:
		choice = o.start(name)
	}
	if !o.Serves && o.Starters() == "" {
		return found, nil
	}
	if choices = []advice.Choice{choice}; o.Unread[name] != "" {
		choices = append(choices, o.Replace(name).OnlyIf("it is lost"))
	}
	return found, choices
}

func (o Outage) start(members ...string) advice.Choice {
	var steps, others []string
	for _, name := range members {
		if step := o.Machines[name].Start; step != "" {
			steps = append(steps, step)
		} else {
			others = append(others, name)
		}
	}
	if len(others) > 0 {
		steps = append(steps, "systemctl start etcd on "+strings.Join(others, ", ")+" (or however it is run there)")
	}
	return o.Check().After(strings.Join(steps, "; "))
}

func (o Outage) readAgain() advice.Choice {
	disk := "the disk of " + strings.Join(slices.Sorted(maps.Keys(o.Unread)), " or ")
	again := o.Check().After("start no member yet; repair what keeps requorum from that disk, such as the network")
	if o.Slow && !o.Serves {
		again = o.Plan().Noting("waits longer for it, so run it before you start any member")
	}
	return again.OnlyIf(disk + " still exists")
}

package decide

import (
	"fmt"
	"maps"
	"slices"
	"strings"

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

	// What the disks have shown, by the names of members.
	Fit    []string          // stopped, with data that fits that of the others
	Empty  []string          // stopped, without data
	Unfit  map[string]string // why a start fails, or destroys data
	Unread map[string]string // why the disk is unknown
	Forked bool              // a disk or a store has writes that the next leader would lack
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
	if len(gone) < o.Voters {
		plan = plan.With(advice.Each("--without", gone...)...)
	} else {
		plan = plan.After("put new machines into the configuration")
	}
	condition := strings.Join(gone, " and ") + " are destroyed, or stay powered off"
	if len(gone) == 1 {
		condition = gone[0] + " is destroyed, or stays powered off"
	}
	return plan.With(advice.Each("--fenced", gone...)...).OnlyIf(condition)
}

// Replace returns the choice to rebuild one member of a cluster that serves.
func (o Outage) Replace(member string) advice.Choice {
	return advice.Run("replace-member", o.Cluster, member)
}

// needed returns how many members must start for a quorum.
func (o Outage) needed() int { return o.Voters/2 + 1 - o.Leaderless }

// MayStart reports whether a start could bring the quorum back, if the unread disks turn out to fit.
func (o Outage) MayStart() bool {
	return !o.Forked && o.needed() > 0 && o.needed() <= len(o.Fit)+len(o.Unread)
}

// Starters returns on which members a start brings the quorum back without a loss, such as "m1 or m2", or "".
func (o Outage) Starters() string {
	switch needed := o.needed(); {
	case !o.MayStart() || len(o.Unread) > 0:
		return ""
	case needed == len(o.Fit):
		return strings.Join(o.Fit, " and ")
	case needed == 1:
		return strings.Join(o.Fit, " or ")
	default:
		return fmt.Sprintf("%d of %s", needed, strings.Join(o.Fit, ", "))
	}
}

// AdviseQuorum returns the choices for a cluster that has lost its quorum. gone are as in [Outage.Plan].
func (o Outage) AdviseQuorum(gone ...string) []advice.Choice {
	switch {
	case !o.MayStart() && len(gone) == 0:
		return []advice.Choice{o.Plan()}
	case o.Starters() == "":
		return []advice.Choice{o.readAgain(slices.Sorted(maps.Keys(o.Unread))...), o.Plan(gone...)}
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
		found, choice = "its disk was not read ("+o.Unread[name]+")", o.readAgain(name)
	case !slices.Contains(o.Fit, name):
		found, choice = "its disk was not compared with the others", o.Check().After("see the log of its service")
	case !o.Serves:
		return "", nil
	default:
		choice = o.start(name)
	}
	if !o.Serves && o.Starters() == "" {
		return found, nil
	}
	return found, []advice.Choice{choice}
}

// DescribeUnread names the disks that are unknown, or returns "".
func (o Outage) DescribeUnread() string {
	var found []string
	for _, name := range slices.Sorted(maps.Keys(o.Unread)) {
		found = append(found, fmt.Sprintf("the disk of %s was not read (%s)", name, o.Unread[name]))
	}
	return strings.Join(found, "; ")
}

func (o Outage) start(members ...string) advice.Choice {
	return o.Check().After("systemctl start etcd on " + strings.Join(members, " and ") + ", or however it is run there")
}

func (o Outage) readAgain(members ...string) advice.Choice {
	return o.Check().After("start no member yet; let requorum read the disk of " + strings.Join(members, " and "))
}

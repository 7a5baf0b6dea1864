package diagnosis

import (
	"slices"
	"strings"

	"github.com/requorum/requorum/internal/history/lineage"
	"github.com/requorum/requorum/internal/text/advice"
)

// findLostMembers finds why members are no part of a cluster that serves. Starts come first, because etcd adds a member
// only while enough others run.
func (f Facts) findLostMembers(obstacles []Cause) (causes []Cause) {
	var stopped []string
	for _, m := range f.Members {
		if m.Healthy && !f.isOwnCluster(m) || isBlocked(m.Name, obstacles) {
			continue
		}
		c := f.explain(m)
		if c.Members = []string{m.Name}; c.Kind == Stopped {
			stopped = append(stopped, m.Name)
		} else {
			causes = append(causes, c)
		}
	}
	if len(stopped) > 0 {
		causes = slices.Insert(causes, 0, f.start(stopped))
	}
	return causes
}

// explain returns why one member is no part of a cluster that serves.
func (f Facts) explain(m Member) Cause {
	disks := f.disks()
	replace := f.run("replace-member", m.Name).Noting("gives " + m.Name + " a copy of the others").
		Keeping("its old data dir")
	switch kind, what := f.judgeData(m.Name); {
	case f.isOwnCluster(m):
		return Cause{Kind: OwnCluster, What: m.Name + " runs as a cluster of its own, with the id " + m.ClusterID,
			Remedy: new(replace.With(advice.Flag{Name: "--replace-healthy", Value: m.Name}).
				OnlyIf(m.Name + " belongs to this cluster, and no one needs what was written to it alone")),
			Otherwise: []advice.Choice{f.run("check").After("correct endpoints in the configuration")}}
	case slices.Contains(f.Gone, m.Name):
		return Cause{Kind: Gone, What: "the machine of " + m.Name + " is gone",
			Otherwise: f.byHand("install etcd on new machines, and put them into the configuration")}
	case f.isUnreachable(m):
		return Cause{Kind: Unreachable, What: "the machine of " + m.Name + " does not answer",
			Otherwise: f.byHand("bring it back, or put a new machine into the configuration")}
	case m.Unlisted:
		return Cause{Kind: Removed, What: m.Name + " was removed from the cluster, so its etcd cannot start",
			Remedy:    new(replace.OnlyIf(m.Name + " is to be a member again")),
			Otherwise: []advice.Choice{f.run("check").After("drop " + m.Name + " from the configuration")}}
	case kind != "":
		return Cause{Kind: kind, What: what, Remedy: &replace}
	case slices.Contains(disks.Fit, m.Name):
		return Cause{Kind: Stopped}
	}
	return Cause{Kind: Unknown, What: f.describeUnknown(m.Name),
		Otherwise: append(f.byHand("see the log of its etcd, and remove the cause"), replace.OnlyIf("its data is the cause"))}
}

// judgeData returns why a member must not start on its data. kind is "" if no reason is known.
func (f Facts) judgeData(name string) (kind Kind, what string) {
	disks := f.disks()
	switch machine := disks.Machines[name]; {
	case slices.Contains(disks.Empty, name), machine.Blank && machine.Crashing:
		return DataLost, name + " has lost its data"
	case machine.Damage != "":
		return DataUnfit, name + " cannot start: its database is damaged (" + machine.Damage + ")"
	case disks.Unfit[name] != "":
		return DataUnfit, name + " must not start: " + disks.Unfit[name]
	}
	return "", ""
}

func (f Facts) describeUnknown(name string) string {
	switch machine, isReached := f.disks().Machines[name]; {
	case !isReached, f.disks().Unread[name] != "":
		return name + " does not serve, and its disk was not read"
	case machine.Crashing:
		return strings.TrimSuffix("the etcd of "+name+" keeps crashing: "+machine.Status, ": ")
	case machine.Running:
		return "the etcd of " + name + " runs, but does not serve"
	}
	return "the etcd of " + name + " is stopped"
}

// isOwnCluster reports whether a member serves, while most members serve another cluster.
func (f Facts) isOwnCluster(m Member) bool {
	others := map[string]int{}
	for _, other := range f.Members {
		if other.Healthy && other.ClusterID != "" && other.ClusterID != m.ClusterID {
			others[other.ClusterID]++
		}
		if others[other.ClusterID] >= lineage.Majority(len(f.Members)) {
			return m.Healthy && m.ClusterID != ""
		}
	}
	return false
}

func (f Facts) start(members []string) Cause {
	return Cause{Kind: Stopped, Members: members, What: "etcd is stopped on " + list(members) + ", and the data is whole",
		Remedy: new(f.run("repair").Noting("starts etcd there").Losing("nothing"))}
}

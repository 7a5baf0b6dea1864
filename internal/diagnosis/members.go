package diagnosis

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/requorum/requorum/internal/decide"
	"github.com/requorum/requorum/internal/etcd"
	"github.com/requorum/requorum/internal/message"
)

// This file has the causes for which single members are no part of a cluster that serves.

// findOtherMachines finds a cluster that serves only on members which the configuration lacks.
func (c *cluster) findOtherMachines() []Cause {
	serving := c.membersWith(func(m Member) bool { return m.Answer == Serves })
	if slices.ContainsFunc(c.Members, func(m Member) bool { return m.Answer == Serves && !m.Unconfigured }) {
		return nil
	}
	return []Cause{{Kind: Unconfigured, Members: serving,
		What:      "the cluster serves on " + list(serving) + ", which the configuration lacks",
		Otherwise: c.byHand("put the present members into endpoints and members of the configuration")}}
}

func (c *cluster) findStopped() []Cause {
	stopped := c.votersWith(c.mayStart)
	if len(stopped) == 0 {
		return nil
	}
	isUnread := func(m Member) bool { return m.Answer == Serves && m.Disk.State == Unread }
	if len(c.findUncompared()) > 0 || slices.ContainsFunc(c.Members, isUnread) {
		return []Cause{c.start(stopped, "")}
	}
	return []Cause{c.start(stopped, NoLoss)}
}

// start returns the cause whose remedy starts members. loses is the object of this verb.
func (c *cluster) start(members []string, loses string) Cause {
	what := "etcd is stopped on " + list(members) + ", and the data is intact"
	ends := c.lastEnds()
	for _, name := range members {
		if ends[name] != "" {
			what += "; the last run of " + name + " has ended with: " + ends[name]
		}
	}
	return Cause{Kind: Stopped, Members: members, What: what,
		Remedy: &Remedy{Action: StartMembers, Cluster: c.Cluster, Loses: loses}}
}

// lastEnds returns [Diagnosis].LastEnds.
func (f Facts) lastEnds() map[string]string {
	ends := map[string]string{}
	for _, m := range f.Members {
		if m.Machine != nil && m.Machine.LastEnd != nil {
			ends[m.Name] = m.Machine.LastEnd.Line
		}
	}
	return ends
}

func (c *cluster) findJoining() (causes []Cause) {
	for _, m := range c.Joining {
		causes = append(causes, Cause{Kind: NotStarted, Members: []string{m.PeerURLs},
			What:      "the member at " + m.PeerURLs + " was added, and has not started",
			Otherwise: c.byHand("start it, or remove it with etcdctl member remove " + m.ID)})
	}
	return causes
}

// findLostMembers finds the members that a start does not bring back.
func (c *cluster) findLostMembers() (causes []Cause) {
	causes = c.findSuccessors()
	for _, v := range c.voters {
		hasCause := slices.ContainsFunc(causes, func(found Cause) bool { return slices.Contains(found.Members, v.Name) })
		isExplained := hasCause || c.isBlocked(v.Name) || v.refuses() || c.mayStart(v)
		if (v.Answer != Serves || c.isOwnCluster(v.Member)) && !isExplained {
			found := c.explain(v)
			found.Members = []string{v.Name}
			causes = append(causes, found)
		}
	}
	return causes
}

// findSuccessors pairs the configured machines that are new to the cluster with the lost voters that are no longer
// configured.
func (c *cluster) findSuccessors() (causes []Cause) {
	added := c.votersWith(func(v voter) bool { return v.Unlisted && v.standing == lost && !c.isBlocked(v.Name) })
	vacant := c.membersWith(func(m Member) bool {
		return m.Unconfigured && (m.Answer == Silent || m.Answer == Closed || m.Answer == Unclear) && !m.refuses()
	})
	for i := range min(len(added), len(vacant)) {
		name, old := added[i], vacant[i]
		causes = append(causes, Cause{Kind: Renamed, Members: []string{name, old},
			What: "the voter " + old + " does not serve, and the configuration has the new machine " + name + " instead",
			Remedy: &Remedy{Action: ReplaceMember, Cluster: c.Cluster, Member: name, Fenced: []string{old},
				Condition: name + " takes the place of " + old + ", which stays powered off"}})
	}
	return causes
}

// isOwnCluster reports whether a member serves another cluster than the one that counts.
func (c *cluster) isOwnCluster(m Member) bool {
	return m.Answer == Serves && m.ClusterID != "" && c.history != "" && m.ClusterID != c.history
}

func (c *cluster) replace(name string) Remedy {
	return Remedy{Action: ReplaceMember, Cluster: c.Cluster, Member: name, Keeps: "any old data dir"}
}

func (c *cluster) replaceHealthy(name string) Remedy {
	remedy := c.replace(name)
	remedy.Flags = message.Each("--replace-healthy", name)
	return remedy
}

// offerNodeRemoval returns the command that makes room for kubeadm join, if kubeadm may run this etcd.
func (c *cluster) offerNodeRemoval(names []string) []message.Choice {
	if !c.Kubernetes {
		return nil
	}
	return []message.Choice{c.run("repair").With(message.Each("--gone", names...)...).
		OnlyIf("kubeadm runs its etcd, and the machine is lost for good").Noting("removes the member and the Node")}
}

// explain returns why one member is no part of a cluster that serves.
func (c *cluster) explain(v voter) Cause {
	replace := c.replace(v.Name)
	kind, what := c.judgeData(v)
	switch {
	case c.isOwnCluster(v.Member):
		return Cause{Kind: OwnCluster, What: v.Name + " runs as a cluster of its own, with the id " + v.ClusterID,
			Remedy: new(c.replaceHealthy(v.Name).
				onlyIf(v.Name + " belongs to this cluster, and no one needs what was written to it alone")),
			Otherwise: []message.Choice{c.run("check").After("correct endpoints in the configuration")}}
	case slices.Contains(c.Gone, v.Name):
		return Cause{Kind: Gone, What: "the machine of " + v.Name + " is gone",
			Otherwise: append(c.offerNodeRemoval(c.Gone),
				c.byHand("install etcd on new machines, leave it stopped, and list them in members")...)}
	case c.Hosts.Access != HostsAsked:
		return Cause{Kind: Unknown, What: v.Name + " does not serve, and its disk was not read", Otherwise: c.readDisks()}
	case v.Unconfigured:
		return Cause{Kind: Unconfigured, What: "the configuration lacks the voter " + v.Name + ", which does not serve",
			Otherwise: []message.Choice{c.run("config update")}}
	case c.isUnreachable(v.Member):
		return Cause{Kind: Unreachable, What: "the machine of " + v.Name + " does not answer",
			Otherwise: append(c.byHand("bring it back, or put a new machine into the configuration"),
				c.offerNodeRemoval(append(slices.Clone(c.Gone), v.Name))...)}
	case v.standing == unseen && !v.Unlisted:
		return Cause{Kind: Unknown, What: c.describeUnknown(v),
			Otherwise: c.byHand("before you start it, let requorum read its disk and those of the others")}
	case v.standing == forked, v.standing == foreign:
		return c.describeOtherWrites(v, what)
	case v.Unlisted && v.standing == lost:
		return Cause{Kind: Removed, What: v.Name + " is not in the cluster, and has no data",
			Remedy:    new(replace.onlyIf(v.Name + " is to be a member")),
			Otherwise: []message.Choice{c.run("config update").OnlyIf(v.Name + " has left for good")}}
	case v.standing == superseded && c.isLeftOut(v.Member):
		return Cause{Kind: Removed, What: "a restore has left " + v.Name + " out, and its old cluster may have served since",
			Remedy: new(replace.onlyIf("no one needs what only " + v.Name + " has").losing(writesOfOldCluster))}
	case v.Unlisted:
		return Cause{Kind: Removed, What: v.Name + " was removed from the cluster, so its etcd cannot start",
			Remedy:    new(replace.onlyIf(v.Name + " is to be a member again")),
			Otherwise: []message.Choice{c.run("config update").OnlyIf(v.Name + " has left for good")}}
	case kind != "":
		return Cause{Kind: kind, What: what, Remedy: &replace}
	case c.deathOf(v.Member) != nil:
		return Cause{Kind: StartFails, What: c.describeUnknown(v), Remedy: new(replace.onlyIf("its data is the cause")),
			Otherwise: c.byHand("see the log of its etcd, and remove the cause")}
	}

	isolation := c.explainIsolation(v)
	if isolation != nil {
		return *isolation
	}
	return Cause{Kind: Unknown, What: c.describeUnknown(v),
		Otherwise: append(c.byHand("restart its etcd if that hangs, or else see its log, and remove the cause"),
			replace.onlyIf("its data is the cause").Choice())}
}

// isLeftOut reports whether the cluster that serves lacks a member. While members of two clusters answer, only the best
// disk shows that.
func (c *cluster) isLeftOut(m Member) bool {
	hasList := c.best != nil && len(c.best.Disk.Voters) > 0
	return m.Unlisted || hasList && !slices.Contains(c.best.Disk.Voters, m.Name)
}

// describeOtherWrites returns the cause for a member whose disk has writes that the cluster lacks. Only a person knows
// which of the two histories is wanted.
func (c *cluster) describeOtherWrites(v voter, what string) Cause {
	found := Cause{Kind: DataUnfit, What: what, Remedy: new(c.replaceHealthy(v.Name).
		onlyIf("no one needs the writes that only " + v.Name + " has").losing("these writes"))}
	if v.standing == forked {
		found.Otherwise = []message.Choice{c.restoreFrom(v.Name).OnlyIf("etcd has lost data by accident")}
	}
	return found
}

// judgeData returns why a member must not start on its data. kind is "" if no reason is known.
func (c *cluster) judgeData(v voter) (kind Kind, what string) {
	member := v.Name
	if len(c.Members) == 1 { // its name is often "default", like that of a cluster
		member = fmt.Sprintf("member %q", v.Name)
	}

	if v.standing == lost {
		return DataLost, member + " has lost its data"
	}
	if why := c.describeUnfit(v); why != "" {
		return DataUnfit, member + " must not start: " + why
	}
	return "", ""
}

// describeUnfit returns why a start fails on the data of a member, or would destroy some of it; or "".
func (c *cluster) describeUnfit(v voter) string {
	switch death := c.deathOf(v.Member); {
	case v.standing == lost && v.Disk.State == NoData:
		return "its data dir has no database"
	case v.standing == lost:
		return "it is empty, and has forgotten what it had acknowledged"
	case v.standing == superseded:
		return "its data is from before a restore"
	case v.standing == foreign:
		return "its data has another cluster id than that of the others"
	case v.standing == forked:
		return "its disk has writes that " + c.best.Name + " lacks, and that may have been acknowledged"
	case v.hasDamagedDatabase():
		return "its database is damaged (" + v.Disk.Log.DBDamage + ")"
	case v.standing == unreadable:
		return "its raft log cannot be read (" + cmp.Or(v.Disk.Log.Problem, v.Disk.Log.Damage) + ")"
	case death != nil && death.Fault == etcd.FaultData:
		return "its etcd ends on this data: " + death.Line
	}
	return ""
}

// describeUnknown describes a member that does not serve, for no known reason.
func (c *cluster) describeUnknown(v voter) string {
	switch death := c.deathOf(v.Member); {
	case v.Disk.State == Unread:
		return withDetail(v.Name+" does not serve, and its disk was not read", v.Disk.Why)
	case death != nil:
		return "the etcd of " + v.Name + " crashes on start: " + death.Line
	case v.Machine.Running && v.Machine.LastEnd != nil && !v.Machine.LastEnd.IsLate:
		return "the etcd of " + v.Name + " runs, but does not serve; its last run has ended with: " + v.Machine.LastEnd.Line
	case v.Machine.Running:
		return "the etcd of " + v.Name + " runs, but does not serve"
	case v.standing == unseen && c.serves():
		return "the etcd of " + v.Name + " is stopped, and its disk was not compared with the others"
	}
	return "the etcd of " + v.Name + " is stopped"
}

// isUnreachable reports whether neither the etcd of a member nor its host has answered.
func (f Facts) isUnreachable(m Member) bool {
	return f.Hosts.Access == HostsAsked && m.Machine == nil && m.Answer == Silent
}

// findUnstartable returns [Diagnosis].MustNotStart.
func (c *cluster) findUnstartable() map[string]string {
	reasons := map[string]string{}
	for _, v := range c.voters {
		switch why := c.describeUnfit(v); {
		case v.Answer == Serves:
		case why != "":
			reasons[v.Name] = why
		case c.WentBack != nil:
			reasons[v.Name] = "its disk may be newer than the backup"
		case !c.serves() && v.isWitness() && c.isBehindStores():
			reasons[v.Name] = "its disk is older than what the stores have"
		case !c.serves() && v.standing == behind && !slices.Contains(c.startersWithoutLoss(), v.Name):
			reasons[v.Name] = "it lacks writes that " + c.best.Name + " has"
		}
	}
	return reasons
}

// readDisks returns what a person does if members do not serve, and no host was asked.
func (f Facts) readDisks() []message.Choice {
	if f.IsRepairedOnNode {
		return []message.Choice{decide.OfferNodeRepair(f.Cluster)}
	}
	switch f.Hosts.Access {
	case NoMembers:
		if d := f.Hosts.Distribution; d != "" {
			return []message.Choice{f.run("check").After("start " + string(d) + " on the servers that are down").
				OnlyIf("they still have etcd's data, because one without it can found an empty cluster"),
				d.Steps(f.Cluster).OnlyIf("most servers have lost their data, or stay off")}
		}
		add := decide.OfferInit(f.Cluster)
		add.Then = new(f.run("repair").Inheriting(message.NoFlags))
		return []message.Choice{add}
	case HostsFail:
		return f.byHand("start no member yet; repair what keeps requorum from the disks (" + f.Hosts.Why + ")")
	}
	return []message.Choice{f.run("repair").Noting("reads the disks, so run it before you start any member")}
}

package decide

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/requorum/requorum/internal/history"
	"github.com/requorum/requorum/internal/message"
)

// Cluster are the facts about the cluster that a command replaces.
type Cluster struct {
	Serving  []string // the client URLs of the members that serve with a quorum
	Revision int64    // that they serve; 0 if unknown
	Keys     int64    // that they have; 0 if unknown
	Missing  int64    // how many keys fewer than its stored state it has, if that is a mass deletion
	Idle     []string // the members of the run that do not serve
	// Strangers means that no etcd which serves runs on a configured data dir.
	Strangers bool
	// UnusedData are the failures of [UnusedDataCheck].
	UnusedData []string
	// Hidden are the members that serve and could be asked only on their hosts, by the reason.
	Hidden map[string][]string
	// Unnamed are the members that serve and are not configured. ListedBy is where they were found.
	Unnamed  []string
	ListedBy string
	WentBack *WentBack
	// Kubernetes means that the keys are objects of an API server, which restore-keys does not write.
	Kubernetes bool

	// Size is the number of voters by the cluster's own list or by the configuration, whichever has more.
	Size int
	// Lists are the clusters that may still serve: by the newest list of members, and at the configured addresses.
	Lists []Voters
	// Undone is the cluster that an earlier run has opened, if this run replaces it.
	Undone Voters
	// Unreachable are the members of the run whose hosts could not be inspected.
	Unreachable Voters
}

// Serves reports whether a member is known to serve with a quorum.
func (c Cluster) Serves() bool { return len(c.Serving) > 0 }

// DescribeServing describes where the cluster with this name serves.
func (c Cluster) DescribeServing(name string) string {
	urls := strings.Join(c.Serving, ", ")
	if c.Strangers {
		return "an etcd serves at " + urls + ", but not from a configured data dir"
	}
	text := fmt.Sprintf("cluster %s is healthy: it serves reads with a quorum at %s", name, urls)
	if len(c.Unnamed) > 0 {
		text += fmt.Sprintf("; the configuration does not name %s, which %s lists: correct its members",
			strings.Join(c.Unnamed, ", "), c.ListedBy)
	}
	for _, why := range slices.Sorted(maps.Keys(c.Hidden)) {
		text += fmt.Sprintf("; from here %s could not be asked: %s", strings.Join(c.Hidden[why], ", "), why)
	}
	return text
}

// WentBack describes a cluster that serves, and lacks what its backups have.
type WentBack struct {
	What   string
	Line   string         // of the history that runs now
	Backup history.Backup // the last one from before
}

func findServing(f Facts, r Request) []Objection {
	c := f.Cluster
	switch {
	case !c.Serves(), len(c.UnusedData) > 0: // findUnusedData refuses then, and offers no backup
		return nil
	case c.Strangers:
		return []Objection{{
			What:    c.DescribeServing(r.Cluster),
			Risk:    "it may be this cluster, or another one that has taken the port",
			answers: []message.Choice{message.After("correct data_dir, or end that process")},
		}}
	case c.WentBack != nil:
		return []Objection{f.describeWentBack(r)}
	}
	return []Objection{f.describeHealthy(r)}
}

// describeWentBack offers the fullest copy from before the cluster went back.
func (f Facts) describeWentBack(r Request) Objection {
	back := f.Cluster.WentBack
	found := Objection{
		What:    fmt.Sprintf("cluster %s serves, but %s", r.Cluster, back.What),
		Risk:    "what was written since it lost its data is lost too",
		answers: allow(replaceHealthy(r.Cluster), "", "what only the running cluster has"),
		otherwise: []message.Choice{{Command: r.Command("lines accept", back.Line), If: "the cluster was reset on purpose",
			Keeps: "what runs now", Loses: "what only the backups have"}},
	}
	if !r.WantsNewest() || f.Stores.Writers != nil { // then findTwoWriters offers the states
		return found
	}
	found.states = []candidate{f.ofBackup(back.Backup).as(beforeRestart)}
	found.states = append(found.states, f.disksBeyond(back.Backup)...)
	return found
}

// describeHealthy offers the remedies that keep a cluster running before a restore.
func (f Facts) describeHealthy(r Request) Objection {
	c, s := f.Cluster, f.Source
	found := Objection{
		What: c.DescribeServing(r.Cluster),
		Risk: "everything written since the backup would be lost, and clients would be interrupted",
	}
	if f.servesSource() {
		found.Risk = fmt.Sprintf("clients would be interrupted, and no key would change unless it is written "+
			"meanwhile: the cluster is at revision %d already", c.Revision)
	}
	switch {
	case s == nil:
	case c.Missing > 0 && f.Comparison == nil && r.WantsNewest():
		found.What += fmt.Sprintf("; but it has %d keys fewer than its stored state", c.Missing)
		found.instead = []message.Choice{{Command: r.Command("repair"), Keeps: "all writes, while etcd serves",
			Note: "finds the deletion, and offers to put the keys back"}}
	case f.Deletion != nil && r.WantsNewest():
		found.What += "; but " + f.Deletion.String()
		found.instead = f.whileServing(r, f.Deletion.Undo(r))
		found.states = []candidate{f.ofSource()}
		found.otherwise = []message.Choice{f.Deletion.Acknowledge(r)}
	case r.WantsNewest() && f.sourceIs(FromStore) && s.Backup.Captured == 0 &&
		history.LossOfKeys(c.Keys, s.Backup.Keys).IsMost():
		found.What += fmt.Sprintf("; it has %d keys, and %s only %d", c.Keys, s.Text, s.Backup.Keys)
		found.states = []candidate{f.ofSource()} // findFewKeys would ask for it next
	case !r.WantsNewest() && !r.gives(fromCopy) && s.Foreign == "" && s.Revision < c.Revision:
		for _, choice := range f.whileServing(r, r.putBack(s.Ref, "")) {
			choice.If = "you only want deleted keys back"
			found.instead = append(found.instead, choice)
		}
	}
	found.answers = allow(replaceHealthy(r.Cluster), "", "the watches and leases of all clients")
	found.runsOtherState = s != nil && s.Revision != c.Revision
	if len(c.Idle) > 0 && len(c.Hidden) == 0 && len(c.Unnamed) == 0 {
		lost := c.Idle[0]
		replace := message.Choice{Command: r.Command("replace-member", lost), If: "only " + lost + " has lost its data",
			Keeps: "all data, while the other members serve"}
		if slices.Contains(c.Unreachable.Names(), lost) {
			replace.First = "bring back the machine of " + lost + ", or install a new one"
		}
		found.instead = append(found.instead, replace)
	}
	return found
}

// giveUp returns the answer that declares machines gone, with the flags for that.
func giveUp(gone Voters, flags ...message.Flag) []message.Choice {
	names := strings.Join(gone.Names(), " and ")
	condition := names + " is powered off and stays off"
	if len(gone) > 1 {
		condition = names + " are powered off and stay off"
	}
	choices := allowIf(condition, "what only "+names+" had",
		append(flags, message.Each("--fenced", gone.Names()...)...)...)
	if running := gone.only(Voter.answers); len(running) > 0 {
		choices[0].First = "find out why etcd still answers on " + strings.Join(running.Names(), " and ")
	}
	return choices
}

// findUnreachableHosts finds members that cannot be rebuilt. A machine whose etcd answers is not offered as gone.
func findUnreachableHosts(f Facts, r Request) []Objection {
	hosts := f.Cluster.Unreachable.only(func(v Voter) bool { return !slices.Contains(r.values("--without"), v.Name) })
	if len(hosts) == 0 {
		return nil
	}
	names := strings.Join(hosts.Names(), " and ")
	found := Objection{What: "no login on the host of " + names, Risk: "a disk there may have later writes",
		answers: giveUp(hosts, message.Each("--without", hosts.Names()...)...)}
	if slices.ContainsFunc(hosts, Voter.answers) || len(hosts) == len(f.Cluster.Idle) && !f.Cluster.Serves() {
		found.answers = []message.Choice{message.After("repair what keeps requorum from " + names)}
	}

	lacksMostHosts := len(hosts) >= history.Majority(f.Cluster.Size)
	if lacksMostHosts && r.Action == Restore && r.Target == nil && !f.Cluster.Serves() {
		found.otherwise = []message.Choice{OfferDataDir(message.Choice{Command: r.Command("restore")})}
	}
	return []Objection{found}
}

// findUnfenced finds members that a restore cannot stop, and that are a quorum by themselves.
func findUnfenced(f Facts, r Request) (all []Objection) {
	fenced := r.values("--fenced")
	for i, voters := range append([]Voters{f.Cluster.Undone}, f.Cluster.Lists...) {
		loose := voters.Fence(fenced).unstoppable()
		if !voters.isMajority(loose) {
			continue
		}
		whose := "the old cluster's"
		if i == 0 {
			whose = "the undone cluster's"
		}
		all = append(all, Objection{
			What: fmt.Sprintf("%d of %s %d members cannot be proven stopped: %s, and together they are a quorum (%s)",
				len(loose), whose, len(voters), strings.Join(loose.Names(), ", "), loose),
			Risk: "if they still run, or are started again, there are two clusters, and clients write to both; " +
				"allow it only if each is surely powered off",
			answers: giveUp(loose),
		})
	}
	return all
}

// findUnreadVoters finds voters whose disks a restore would pass over, because they are not configured. Those that
// findUnfenced names do not count.
func findUnreadVoters(f Facts, r Request) (all []Objection) {
	for _, voters := range f.Cluster.Lists {
		loose := voters.Fence(r.values("--fenced")).unstoppable()
		unread := loose.only(func(v Voter) bool { return v.Unconfigured })
		if len(unread) == 0 || voters.isMajority(loose) {
			continue
		}
		names := strings.Join(unread.Names(), " and ")
		found := Objection{
			What: fmt.Sprintf("the configuration lacks %s, which %s lists as voting", names, f.Cluster.ListedBy),
			Risk: "a disk there may have later writes, and is neither read nor rebuilt",
			answers: []message.Choice{message.After("add " + names + " to members in the configuration, and remove those " +
				"that have left")},
		}
		if f.Cluster.Serves() {
			found.answers = nil
			found.instead = []message.Choice{{Command: r.Command("config update"), Keeps: "all data",
				Note: "corrects the members; then repeat the restore"}}
		}
		if !slices.ContainsFunc(unread, Voter.answers) {
			found.answers = append(found.answers, giveUp(unread)...)
		}
		all = append(all, found)
	}
	return all
}

// findMayServe finds a cluster of which too many members could not be asked. Those that findUnfenced names do not
// count.
func findMayServe(f Facts, r Request) (all []Objection) {
	if f.Cluster.Serves() {
		return nil
	}
	for _, voters := range f.Cluster.Lists {
		voters = voters.Fence(r.values("--fenced"))
		if voters.Quorum() != QuorumUnknown || voters.isMajority(voters.unstoppable()) {
			continue
		}
		unknown := voters.unknown()
		found := Objection{
			What: fmt.Sprintf("it is unknown whether cluster %s serves; %d of its %d members may, and could not be asked: %s",
				r.Cluster, len(unknown), len(voters), unknown),
			Risk: "if it serves, it is stopped, and everything written since the backup is lost; repair the connection " +
				"and look first: " + r.mention(r.Command("check")),
		}
		if gone := unknown.unstoppable(); voters.Fence(gone.Names()).Quorum() == QuorumNo {
			found.answers = giveUp(gone)
		}
		found.answers = append(found.answers,
			message.Repeat(replaceHealthy(r.Cluster)).OnlyIf("you know that the cluster does not serve"))
		if len(all) == 0 || all[0].What != found.What {
			all = append(all, found)
		}
	}
	return all
}

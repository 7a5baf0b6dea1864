package diagnosis

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/requorum/requorum/internal/decide"
	"github.com/requorum/requorum/internal/history"
	"github.com/requorum/requorum/internal/message"
)

// This file has the causes for which no member serves.

func (c *cluster) findQuorumLoss() []Cause {
	if c.serves() {
		return nil
	}
	found := c.explainQuorumLoss()
	found.IsOfQuorum = true
	return []Cause{found}
}

// explainQuorumLoss proposes a restore only if no start can help, and never while a machine has an obstacle, because
// the restored member would meet it too.
func (c *cluster) explainQuorumLoss() Cause {
	if c.Hosts.Access != HostsAsked {
		return c.describeAnswers()
	}
	starters, unread := c.startersWithoutLoss(), c.findUnread()
	mustHold := c.Agents.UndoneRun != "" || c.Agents.Promote && !c.Agents.PrimariesWait
	allowed := slices.DeleteFunc(slices.Clone(starters), func(name string) bool { return name == c.memberInReplacement() })
	moved := c.membersWith(func(m Member) bool { return m.Machine != nil && m.Machine.WasAt != "" })
	switch {
	case len(allowed) > 0 && !mustHold && len(moved) == 0:
		return c.askIfStoresAreMissed(c.start(allowed, c.describeLossOfStart()))
	case len(c.obstacles) > 0 || slices.ContainsFunc(c.Members, Member.refuses):
		return c.describeWait()
	case len(unread) > 0:
		return c.describeUnread(unread)
	case len(moved) > 0:
		return c.describeMove(moved)
	case len(starters) > 0 && !mustHold:
		return c.askIfStoresAreMissed(c.describeForbiddenStart())
	case len(starters) > 0:
		return c.askIfStoresAreMissed(c.describeHeldStart(starters))
	}
	return c.askIfStoresAreMissed(c.describeLoss())
}

// startersWithoutLoss returns the members whose start brings the quorum back with every write that is known to have
// been acknowledged, or nil. A disk that is unread, and not given up, can be the only one with the last writes if the
// others went back. So the start needs the stores as a second witness then.
func (c *cluster) startersWithoutLoss() []string {
	hasOtherWrites := slices.ContainsFunc(c.voters, func(v voter) bool { return v.standing == forked })
	isUnconfirmed := len(c.findUnread()) > 0 && (c.Stores.Latest == nil || len(c.findUncompared()) > 0)
	if !c.hasEnoughWitnesses() || hasOtherWrites || isUnconfirmed || c.isBehindStores() || c.hasRivalHistory() {
		return nil
	}
	if others := c.chooseStarters(c.memberInReplacement()); len(others) > 0 {
		return others
	}
	return c.chooseStarters("")
}

// hasEnoughWitnesses reports whether every acknowledged write is in a raft log that was read.
func (c *cluster) hasEnoughWitnesses() bool {
	return len(c.votersWith(func(v voter) bool { return v.isWitness() && c.isListed(v.Member) })) >= c.witnessesNeeded()
}

// hasRivalHistory reports whether a disk is of another cluster, and no backup shows which of the two is right.
func (c *cluster) hasRivalHistory() bool {
	isRecorded := c.Stores.Latest != nil && c.Stores.Latest.ClusterID == c.history
	return !isRecorded && slices.ContainsFunc(c.voters, func(v voter) bool { return v.standing == foreign })
}

// findUnread returns the voters whose disks are unknown, and which no one has given up.
func (c *cluster) findUnread() []string {
	return c.membersWith(func(m Member) bool { return m.Disk.State == Unread && !slices.Contains(c.Gone, m.Name) })
}

// describeLossOfStart returns what a start of members may lose. Only what was compared is not lost.
func (c *cluster) describeLossOfStart() string {
	var others []string
	unread := c.membersWith(func(m Member) bool { return m.Disk.State != NoData && !m.Disk.hasWholeLog() })
	if len(unread) > 0 {
		others = append(others, "the disk of "+list(unread))
	}

	// Revisions do not show whether the disks are still those of a cluster that went back. The start does.
	mayLackStored := !c.serves() && slices.Contains(c.Stores.WentBack, c.history)
	if len(c.findUncompared()) > 0 || mayLackStored {
		others = append(others, "the stores")
	}
	if len(others) == 0 {
		return NoLossOfDisks
	}
	return "any later writes that only " + strings.Join(others, " or ") + " may have, which could not be compared"
}

// askIfStoresAreMissed adds a question to the remedy of a cause if a store is unseen, and the raft logs, the queue
// or the nodes of Patroni suggest that it has more than the disks.
func (c *cluster) askIfStoresAreMissed(cause Cause) Cause {
	signs := c.findSignsOfLaterState()
	if len(signs) == 0 || cause.Remedy == nil {
		return cause
	}

	// No answer makes a blank disk a source, so the restore needs a store.
	if cause.Remedy.Action == Restore && c.best.Disk.IsProvenBlank() {
		return cause
	}

	cause.What += "; but " + strings.Join(slices.Concat(c.Stores.Unseen, signs), "; ")
	cause.Remedy = new(cause.Remedy.onlyIf("no one needs the later writes that the stores may have"))
	cause.Otherwise = append(c.byHand(history.AdviseUnlisted(c.Stores.Unlisted)), cause.Otherwise...)
	return cause
}

// findSignsOfLaterState returns what else knows, or may know, a later state than the disks while a store is unseen.
func (c *cluster) findSignsOfLaterState() (signs []string) {
	if len(c.Stores.Unseen) == 0 || c.best == nil {
		return nil
	}
	if !c.hasEnoughWitnesses() {
		signs = append(signs, "the disks that are left may lack acknowledged writes")
	}
	queued := c.Stores.Queued[c.history]
	switch d := c.bestDatabase(); {
	case d != nil && d.IsBehind(queued):
		signs = append(signs, fmt.Sprintf("the queue on this machine has revision %d, and the disks end before it", queued))
	case d == nil && queued > 0:
		signs = append(signs, "the queue on this machine could not be compared with the disks")
	}
	for id := range c.Stores.Queued {
		if id != c.history && c.Stores.Queued[id] > queued && !c.isSuperseded(id) {
			signs = append(signs, "the queue on this machine has changes of another cluster id")
			break
		}
	}
	for _, s := range c.Agents.Scopes {
		if s.Later != "" {
			signs = append(signs, "the nodes of "+s.Name+" know a later state: "+s.Later)
		} else if s.Unknown != "" {
			signs = append(signs, "the nodes of "+s.Name+" could not be compared with the disks: "+s.Unknown)
		}
	}
	return signs
}

// NeedsAgents returns the best disk of a cluster that does not serve, and what depends on [Agents]: mayStart
// reports that the diagnosis asks whether their primaries wait, and mustCompare that it needs their scopes compared
// with that disk.
func (f Facts) NeedsAgents() (best history.Disk, mayStart, mustCompare bool) {
	c := newCluster(f)
	if c.serves() || c.best == nil {
		return history.Disk{}, false, false
	}
	best = c.best.Disk.Disk
	if d := c.bestDatabase(); d != nil {
		best = d.Disk
	}
	return best, len(c.startersWithoutLoss()) > 0, len(f.Stores.Unseen) > 0
}

// describeHeldStart proposes a restore in the place of a start, because only a restore holds the agents.
func (c *cluster) describeHeldStart(starters []string) Cause {
	why := "after a plain start Patroni could promote a replica that lacks rows"
	if run := c.Agents.UndoneRun; run != "" {
		why = "run " + run + " was undone: do not start it by hand"
	}
	return Cause{Kind: QuorumLost, Members: starters,
		What:   "the quorum is lost: etcd is stopped on " + list(starters) + ", and " + why,
		Remedy: &Remedy{Action: Restore, Purpose: ToHoldAgents, Cluster: c.Cluster}}
}

// describeWait returns that the quorum depends on the causes which a person must remove.
func (c *cluster) describeWait() Cause {
	names := c.membersWith(func(m Member) bool { return m.refuses() || c.isBlocked(m.Name) })
	found := Cause{Kind: QuorumLost, What: "the quorum is lost, and " + list(names) + " must be repaired by hand first"}
	if c.quorum() == decide.QuorumUnknown {
		silent := c.membersWith(func(m Member) bool { return m.Answer == Silent || m.Answer == Unclear })
		found.Kind, found.What = Unknown, "it is unknown whether the cluster serves, because "+list(silent)+
			" could not be asked"
	}
	return found
}

// describeAnswers returns what the endpoints alone show. A closed port does not show whether a member has its data.
func (c *cluster) describeAnswers() Cause {
	answering := func(answers ...Answer) []string {
		return c.membersWith(func(m Member) bool { return slices.Contains(answers, m.Answer) })
	}
	var found []string
	if stopped := answering(Closed); len(stopped) > 0 {
		where := list(stopped)
		if where == "default" { // etcd's own name for a member
			where = `member "default"`
		}
		found = append(found, "etcd is stopped on "+where)
	}
	if leaderless := answering(NoLeader); len(leaderless) > 0 {
		found = append(found, "no leader on "+list(leaderless))
	}
	if silent := answering(Silent, Unclear); len(silent) > 0 {
		found = append(found, list(silent)+" could not be asked")
	}
	if c.Unasked > 0 {
		found = append(found, fmt.Sprintf("%d of %d voting members are not among the endpoints", c.Unasked, c.size))
	}
	what := strings.Join(found, "; ")
	if c.size != 1 { // no one thinks of a quorum with a single member
		what = "quorum lost: " + what
	}

	cause := Cause{Kind: Unknown, What: what, Otherwise: c.readDisks()}
	switch {
	case c.Hosts.Access == NoMembers && c.Hosts.Distribution == "" && !c.IsRepairedOnNode:
		start := c.offerStartByHand()
		if start != nil { // that member has its data, too
			cause.Otherwise[0].If += ", but just starting etcd is not enough"
		}
		cause.Otherwise = slices.Concat(start, c.offerWithoutHosts(), cause.Otherwise)
	case c.Hosts.Access == HostsFail:
		cause.Otherwise = append(cause.Otherwise, c.offerWithoutHosts()...)
	}
	if c.quorum() == decide.QuorumUnknown {
		cause.What = "it is unknown whether the cluster serves: " + cmp.Or(strings.Join(found, "; "), "no member was asked")
	}
	if len(c.membersWith(Member.refuses)) == len(c.Members) { // their own cause says what to do
		cause.Otherwise = nil
	}
	return cause
}

// describeUnread asks whether machines are gone, if nothing answers there and another machine is left.
func (c *cluster) describeUnread(unread []string) Cause {
	among := func(matches func(Member) bool) []string {
		return c.membersWith(func(m Member) bool { return matches(m) && slices.Contains(unread, m.Name) })
	}
	found := Cause{Kind: Unreachable, Members: unread, What: "no quorum was found, and nothing answers on " + list(unread)}
	switch unconfigured := among(func(m Member) bool { return m.Unconfigured }); {
	case len(unconfigured) > 0:
		return c.describeUnconfigured(unconfigured)
	case len(among(c.isUnreachable)) < len(unread):
		var reasons []string
		for _, v := range c.voters {
			if slices.Contains(unread, v.Name) {
				reasons = append(reasons, c.describeUnknown(v))
			}
		}
		found.Kind, found.What = Unknown, "no quorum was found: "+strings.Join(reasons, "; ")
		found.Otherwise = c.byHand("start no member yet; let requorum read every disk")
		if len(among(func(m Member) bool { return m.Disk.Slow })) > 0 {
			found.Otherwise = []message.Choice{c.run("restore").With(message.Switch("--plan")).
				Noting("waits longer for the hosts, so run it before you start any member")}
		}
		found.Otherwise = append(found.Otherwise, c.offerWithoutHosts()...)
	case !slices.ContainsFunc(c.Members, func(m Member) bool { return m.Machine != nil }):
		found.Otherwise = c.byHand("repair the connection; if the machines have new addresses, put them into the " +
			"configuration")
		found.Otherwise = append(found.Otherwise, c.run("restore").With(message.Each("--fenced", unread...)...).
			After("put new machines into the configuration").OnlyIf("all machines are destroyed, or stay powered off"))
		found.Otherwise = append(found.Otherwise, c.offerWithoutHosts()...)
	default:
		found.Remedy, found.Otherwise = new(c.giveUp(unread)), c.byHand("bring back "+list(unread))
		if c.Agents.Promote && !c.Agents.PrimariesWait {
			found.What += "; do not start etcd by hand, because Patroni could promote a replica that lacks rows"
		}
	}
	return found
}

// offerStartByHand returns the start of a single stopped member whose disk cannot be read. Among several members, those
// that start first could outvote a newer disk.
func (c *cluster) offerStartByHand() []message.Choice {
	isAloneAndStopped := c.size == 1 && len(c.Members) == 1 && c.Members[0].Answer == Closed
	if !isAloneAndStopped || c.WentBack != nil {
		return nil
	}
	return []message.Choice{c.run("check").After("start it as usual").
		OnlyIf("etcd has only stopped, and is a single member without Patroni")}
}

// offerWithoutHosts returns the restore that needs no host, unless a disk that was read has data. That disk may be
// newer than the backups.
func (c *cluster) offerWithoutHosts() []message.Choice {
	if c.best != nil {
		return nil
	}
	return []message.Choice{decide.OfferDataDir(c.run("restore"))}
}

// giveUp returns the remedy to continue without the machines of some members.
func (c *cluster) giveUp(names []string) Remedy {
	condition := "the machine of " + names[0] + " is powered off and stays off"
	if len(names) > 1 {
		condition = "the machines of " + list(names) + " are powered off and stay off"
	}
	loss := "what only " + list(names) + " had"
	if c.Agents.Promote {
		loss += ", also committed rows if PostgreSQL's primary was there"
	}
	return Remedy{Action: GiveUpMachines, Cluster: c.Cluster, Gone: slices.Concat(c.Gone, names),
		Condition: condition, Loses: loss}
}

// describeUnconfigured returns the cause for voters whose hosts are unknown. Their disks may have the newest data,
// unless the configured members have moved from there.
func (c *cluster) describeUnconfigured(names []string) Cause {
	found := Cause{Kind: Unconfigured, Members: names,
		What: "no quorum was found, and the configuration lacks the voter " + list(names) + ", whose disk may have the " +
			"newest data",
		Otherwise: c.byHand("add " + list(names) + " to members in the configuration, and remove those that have left")}
	answers := func(m Member) bool { return slices.Contains(names, m.Name) && m.Answer == NoLeader }
	if !slices.ContainsFunc(c.Members, answers) {
		found.Remedy = &Remedy{Action: Restore, Cluster: c.Cluster, Fenced: names,
			Condition: "the machine of " + list(names) + " is powered off and stays off",
			Loses:     "what only " + list(names) + " had"}
	}
	return found
}

// describeMove proposes to rebuild members at new addresses. No disk shows whether it is a copy, so a person must.
func (c *cluster) describeMove(moved []string) Cause {
	var before []string
	for _, m := range c.Members {
		if slices.Contains(moved, m.Name) {
			before = append(before, m.Name+" at "+m.Machine.WasAt)
		}
	}
	return Cause{Kind: Moved, Members: moved, What: "the addresses have changed: the disks are those of " + list(before),
		Remedy: &Remedy{Action: Restore, Purpose: ToMove, Cluster: c.Cluster, Fenced: moved,
			Condition: "these members have moved, and were not copied"},
		Otherwise: c.byHand("correct the addresses in the configuration")}
}

// describeLoss proposes a restore. It asks first if most members have good data, so that something else may keep them
// from a quorum.
func (c *cluster) describeLoss() Cause {
	var found []string
	whole, dying := 0, 0
	for _, v := range c.voters {
		kind, what := c.judgeData(v)
		switch {
		case slices.Contains(c.Gone, v.Name):
			what = v.Name + " is gone"
		case kind == "" && c.deathOf(v.Member) != nil:
			what, whole, dying = c.describeUnknown(v), whole+1, dying+1
		case kind == "":
			what, whole = c.describeUnknown(v), whole+1
		}
		found = append(found, what)
	}
	restore := c.rebuild()
	if c.isBehindStores() {
		found = append(found, "the best intact disk is older than what the stores have")
		restore = restore.losing("any writes that no store has")
	} else if !c.hasEnoughWitnesses() {
		without := c.votersWith(func(v voter) bool { return !v.isWitness() })
		restore = restore.losing("any unsaved writes that only " + list(without) + " had")
	}

	outage := "the quorum is lost: "
	if c.size == 1 {
		outage = "etcd is down: "
	}
	switch what := strings.Join(found, "; "); {
	case whole < history.Majority(c.size) || !c.mayRunAsItIs():
		return Cause{Kind: QuorumLost, What: outage + what, Remedy: &restore}
	case dying > 0:
		return Cause{Kind: StartFails, What: outage + what,
			Remedy:    new(restore.onlyIf("their data is the cause")),
			Otherwise: c.byHand("see the logs of etcd, and remove the cause")}
	default:
		isolation := cmp.Or(c.findDelayedRestarts(), c.explainIsolation(c.voters...))
		if isolation != nil {
			isolation.What = "no quorum was found: " + isolation.What
			return *isolation
		}
		return Cause{Kind: Unknown, What: "no quorum was found, although most disks look whole: " + what,
			Otherwise: append(c.byHand("see in etcd's logs why the members do not find each other"),
				restore.onlyIf("their data is the cause").Choice())}
	}
}

func (c *cluster) rebuild() Remedy {
	return Remedy{Action: Restore, Purpose: ToRebuild, Cluster: c.Cluster, Keeps: oldDataDirs}
}

// mayRunAsItIs reports whether members that could run on their data would be a cluster with every known write.
func (c *cluster) mayRunAsItIs() bool {
	isFit := func(v voter) bool { return v.standing == complete && c.describeUnfit(v) == "" }
	hasOtherWrites := slices.ContainsFunc(c.voters, func(v voter) bool { return v.standing == forked })
	return slices.ContainsFunc(c.voters, isFit) && !hasOtherWrites && !c.isBehindStores() && !c.hasRivalHistory()
}

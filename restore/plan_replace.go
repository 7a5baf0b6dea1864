package restore

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/requorum/requorum/internal/decide"
	"github.com/requorum/requorum/internal/etcd"
	"github.com/requorum/requorum/internal/history"
	"github.com/requorum/requorum/internal/message"
	"github.com/requorum/requorum/restore/hostapi"
)

// planReplace plans the replacement, from the cluster and the member's host.
func (pl *planner) planReplace(ctx context.Context, name string) (Plan, error) {
	plan, err := pl.newPlan(PlanReplace)
	if err != nil {
		return plan, err
	}
	plan.Bump = 0
	plan.Replace = &Replace{Member: name}
	plan.Source = Source{Kind: "cluster", ID: pl.Cluster, Where: "the members that serve", Time: plan.Started}
	if err := pl.checkAskable(plan); err != nil {
		return plan, err
	}
	o, err := pl.fleet.probeMembers(ctx, "", true)
	if err != nil {
		return plan, err
	}
	if err := pl.fleet.refuseBusy(o, plan.Kind); err != nil {
		return plan, err
	}
	if len(o.healthy) == 0 {
		return plan, fmt.Errorf("cluster %s has no quorum: no member can be replaced, the cluster has to be "+
			"restored: %s",
			pl.Cluster, pl.commandLine("restore"))
	}
	others, unseen := pl.inspectOthers(ctx, o)
	servesOld, err := pl.keepCurrentCluster(ctx, o, others)
	if err != nil {
		return plan, err
	}
	clusterID, members, err := pl.fleet.loadMembership(ctx, o)
	if err != nil {
		return plan, err
	}
	plan.Replace.ClusterID, plan.Replace.Outsiders = etcd.HexID(clusterID), pl.findOutsiders(o, clusterID, members)
	staying, vacant, err := pl.planSuccession(plan.Replace, o, members)
	if err != nil {
		return plan, err
	}
	target := pl.member(name).Member
	checks := slices.Concat(pl.checkReplacement(&plan, o, staying), pl.fleet.checkRoomForLearner(ctx, target, o, members),
		pl.checkNoSpace(o, target), checkJoiningVersion(o, target), unseen)
	data, err := pl.checkData(ctx, o, members)
	if err != nil {
		return plan, err
	}
	checks = append(checks, data...)
	isServingTarget := func(m etcd.Member) bool { return pl.member(name).Is(m) && o.serves(m.ID) }
	facts := decide.Facts{Cluster: decide.Cluster{Revision: o.servedRevision()}, Replacement: &decide.Replacement{
		Serves:  servesOld || slices.ContainsFunc(members, isServingTarget),
		Forcing: pl.findForcing(o, others),
		Foreign: pl.fleet.describeForeignDisk(ctx, o, history.LiveCluster("at the other members", clusterID, members)),
	}}
	if facts.Replacement.Vacant = vacant; len(vacant) > 0 { // the checks are those of a larger cluster, which is refused
		checks = data
	}
	if failedChecks(data) == nil { // else no flag would help
		facts.Replacement.Revision = pl.readReplaced(ctx, &plan, o)
	}
	size := int64(0)
	for _, s := range o.statuses {
		size = max(size, s.DBSize)
		if plan.TargetVersion == "" && slices.Contains(o.healthy, s.Endpoint) {
			plan.TargetVersion = s.Version
		}
		plan.TargetRevision = max(plan.TargetRevision, s.Revision)
	}
	plan.Source.Revision = plan.TargetRevision
	plan.Checks = slices.Concat(checks, pl.fleet.checkHosts(o), pl.fleet.checkSizes(o, size))
	request := pl.requestFor(decide.ReplaceMember)
	request.Member = name
	return plan, obstacles(plan.Checks, decide.Assess(facts, request))
}

// checkReplacement finds the member in the cluster, and checks that the others have a quorum without it. The
// member is stopped first, and counts for the quorum that decides on its removal.
func (pl *planner) checkReplacement(plan *Plan, o *observation, members []etcd.Member) (checks []message.Finding) {
	target := pl.targets()[0]
	add := func(status message.Severity, name message.Code, format string, args ...any) {
		checks = append(checks, message.Finding{Name: name, Severity: status, What: fmt.Sprintf(format, args...)})
	}
	rep := plan.Replace
	for _, m := range members {
		switch {
		case target.Is(m):
			if rep.OldID = etcd.HexID(m.ID); m.IsLearner {
				add(message.Warning, learnersCheck, "the learner %s becomes a voter, and counts for the quorum", target.Name)
				pl.warnIfUnseen(checks[len(checks)-1].What)
			}
		case !m.IsLearner:
			rep.Voters = append(rep.Voters, labelOf(m))
			if o.serves(m.ID) {
				rep.Serving = append(rep.Serving, labelOf(m))
			}
		}
	}
	quorum := history.Majority(len(rep.Voters))
	isVoter := slices.ContainsFunc(members, func(m etcd.Member) bool { return target.Is(m) && !m.IsLearner })
	switch {
	case len(rep.Voters) == 0:
		add(message.Critical, QuorumCheck, "%s is the only member: a restore rebuilds it: %s", target.Name,
			pl.commandLine("restore"))
	case len(rep.Serving) < quorum:
		add(message.Critical, QuorumCheck,
			"without %s the cluster has %d voting members, of which %d serve (%s), and %d are "+
				"needed: bring one back first",
			target.Name, len(rep.Voters), len(rep.Serving), strings.Join(rep.Serving, ", "), quorum)
	case isVoter && len(rep.Serving) < history.Majority(len(rep.Voters)+1):
		remedy := "bring one back first"
		if len(rep.Serving) == len(rep.Voters) {
			remedy = "write a third one under members in the configuration, and add it first: " + pl.replaceCommand("NAME")
		}
		add(message.Critical, QuorumCheck,
			"the cluster would lose its quorum when %s stops, with %d of %d voting members left: %s",
			target.Name, len(rep.Serving), len(rep.Voters)+1, remedy)
	default:
		add(message.OK, QuorumCheck, "without %s, %d of %d voting members serve, the quorum is %d; until the new one "+
			"has its vote %d more may be lost",
			target.Name, len(rep.Serving), len(rep.Voters), quorum, len(rep.Serving)-quorum)
		checks = append(checks, pl.fleet.checkAdditionRule(target.Member, o, members))
	}
	if rep.OldID == "" {
		add(message.Warning, "member", "the cluster has no member %s, and none with its peer URL %s: one is added",
			target.Name,
			target.PeerURL)
	}
	return checks
}

// checkJoiningVersion fails a member whose etcd has an older minor version than all that stay. The cluster takes the
// lowest version of its members, and an older etcd exits when it joins.
func checkJoiningVersion(o *observation, target hostapi.Member) []message.Finding {
	others, lowest := o.servingBeside(target), ""
	for _, s := range o.statuses {
		version := cmp.Or(s.Downgrade, s.Version)
		if slices.Contains(others, s.Endpoint) && (lowest == "" || lessVersion(version, lowest)) {
			lowest = version
		}
	}

	own := o.states[target.Name].Version
	if own == "" || !lessVersion(minor(own), minor(lowest)) {
		return nil
	}
	return []message.Finding{{Name: VersionCheck, Subject: target.Name, Severity: message.Critical,
		What: fmt.Sprintf("etcd %s cannot join a cluster of etcd %s: install %[2]s on that machine", own, minor(lowest))}}
}

// checkNoSpace finds a NOSPACE alarm, under which the new member gets a full database, and no write can prove it. The
// check only warns if the data of the members may differ, because defrag must wait until that has ended.
func (pl *planner) checkNoSpace(o *observation, target hostapi.Member) []message.Finding {
	others := o.servingBeside(target)
	isFull := func(s etcd.MemberStatus) bool { return s.KnowsNoSpace() && slices.Contains(others, s.Endpoint) }
	if !slices.ContainsFunc(o.statuses, isFull) {
		return nil
	}
	status, when := message.Critical, "first"
	isCorrupt := slices.ContainsFunc(o.statuses, etcd.MemberStatus.KnowsCorruption)
	if isCorrupt || slices.Contains(o.healthy, target.ClientURL) {
		status, when = message.Warning, "after the replacement"
	}
	return []message.Finding{{Name: "alarms", Severity: status,
		What: "the cluster has a NOSPACE alarm; " + when + ": " + pl.commandLine("defrag", "--compact")}}
}

// checkData checks that a new member gets the right data: the cluster continues its backups, and the members that stay
// agree. It compares their data, because a CORRUPT alarm can name any member, or none.
func (pl *planner) checkData(ctx context.Context, o *observation, members []etcd.Member) ([]message.Finding, error) {
	failed := func(format string, args ...any) ([]message.Finding, error) {
		return []message.Finding{{Name: "data", Severity: message.Critical, What: fmt.Sprintf(format, args...)}}, nil
	}
	facts := decide.Facts{Cluster: decide.Cluster{Serving: o.healthy}}
	if pl.gatherer.addWentBack(ctx, history.Load(ctx, pl.Repository), o, &facts); facts.Cluster.WentBack != nil {
		restore := pl.requestFor(decide.Restore)
		restore.Flags = nil
		return failed("%s. A new member would join this history: %s", facts.Cluster.WentBack.What,
			decide.Assess(facts, restore).Commands(restore))
	}
	c, err := pl.Connect(o.healthy)
	if err != nil {
		return nil, fmt.Errorf("connect to cluster %s: %w", pl.Cluster, err)
	}
	defer func() { _ = c.Close() }() // only reads
	d := c.CompareData(ctx, o.statuses)
	isTarget := func(s etcd.MemberStatus) bool { return pl.targets()[0].Is(memberOf(members, s.MemberID)) }
	outvoted := slices.ContainsFunc(d.Outvoted, isTarget)
	for _, s := range d.Outvoted {
		if !isTarget(s) && (!outvoted || s.IsLeader()) {
			return failed("the data of %s differs from that of the majority (%s), and the new member could get it; "+
				"replace that member first: %s", s.Label(), d.What,
				pl.replaceCommand(s.Label(), "--replace-healthy", s.Label()))
		}
	}
	if d.What != "" && !outvoted {
		return failed("members have different data, and no majority agrees: %s; start the members that are down, "+
			"or: %s", d.What, pl.commandLine("restore", "--plan", "--replace-healthy", pl.Cluster))
	}
	i := slices.IndexFunc(o.statuses, etcd.MemberStatus.KnowsCorruption)
	if i < 0 {
		return nil, nil
	}
	for _, a := range o.statuses[i].Alarms { // if the data shows nothing, the alarm is all that is known
		m := memberOf(members, a.MemberID)
		if a.Type == etcd.AlarmCorrupt && !outvoted && m.ID != 0 && !pl.targets()[0].Is(m) {
			return failed("member %s has a CORRUPT alarm: its data differs from the others', and the new member "+
				"could get the wrong one; replace that member first", labelOf(m))
		}
	}
	return []message.Finding{{Name: "alarms", Severity: message.Warning,
		What: "the cluster has a CORRUPT alarm, which is ended if all members have the same data afterwards"}}, nil
}

// readReplaced returns the revision of the member's disk if the member does not serve, or 0. A disk with a lower
// revision than the cluster's can be of another history, which the plan notes.
func (pl *planner) readReplaced(ctx context.Context, plan *Plan, o *observation) int64 {
	disks, served := pl.disks.stopped(ctx, o), o.servedRevision()
	if len(disks) == 0 {
		return 0
	}
	d := disks[0]
	if d.MaxRevision() > 1 {
		note := fmt.Sprintf("the old data of %s is kept, and may have changes that the cluster lacks: %s compares it, "+
			"and saves them", d.Name, pl.commandLine("runs prune"))
		if d.IsDamaged() {
			note += ", if its damaged database can be rebuilt"
		}
		plan.Notes = append(plan.Notes, note)
	}

	hasUnapplied := d.Log.DBIndex < d.Log.Change && d.Log.Change <= d.Log.Commit
	logDecides := hasUnapplied && served > 0 && d.Revision <= served && d.MaxRevision() > served
	if !logDecides || pl.ReplaceHealthy == d.Name {
		return d.Revision
	}
	db, remove, err := pl.disks.open(ctx, d)
	if err != nil {
		return d.Revision
	}
	defer remove()
	return db.Whole.Revision
}

package restore

import (
	"context"
	"fmt"
	"slices"

	"github.com/requorum/requorum/agents"
	"github.com/requorum/requorum/internal/etcd/cluster"
	"github.com/requorum/requorum/internal/text/safetext"
)

// checkData checks that a new member gets the right data: the cluster continues its backups, and the members that stay
// agree. It compares their data, because a CORRUPT alarm can name any member, or none.
func (r *restoration) checkData(ctx context.Context, o *observation, members []cluster.Member) ([]Check, error) {
	failed := func(format string, args ...any) ([]Check, error) {
		return []Check{{Name: "data", Status: CheckFailed, Detail: fmt.Sprintf(format, args...)}}, nil
	}
	if h := r.compareHistory(ctx, o); h.WentBack != "" {
		history, err := r.loadStores(ctx)
		if err != nil {
			return nil, err
		}
		highest, _ := history.highestRevision()
		return failed("%s. A new member would join this history: %s; or, to keep what runs now: %s", h.WentBack,
			r.commandLine("restore", r.repairFlags(h, r.findFullerDisk(ctx, o, highest))), r.acceptCommand(h))
	}
	c, err := r.Connect(o.healthy)
	if err != nil {
		return nil, fmt.Errorf("connect to cluster %s: %w", r.Cluster, err)
	}
	defer func() { _ = c.Close() }() // only reads
	d := c.CompareData(ctx, o.statuses)
	isTarget := func(s cluster.MemberStatus) bool { return r.targets()[0].is(memberOf(members, s.MemberID)) }
	outvoted := slices.ContainsFunc(d.Outvoted, isTarget)
	for _, s := range d.Outvoted {
		if !isTarget(s) && (!outvoted || s.IsLeader()) {
			return failed("the data of %s differs from that of the majority (%s), and the new member could get it; "+
				"replace that member first: %s", s.Label(), d.What,
				r.replaceCommand(s.Label(), "--replace-healthy", s.Label()))
		}
	}
	if d.What != "" && !outvoted {
		return failed("members have different data, and no majority agrees: %s; start the members that are down, "+
			"or: %s", d.What, r.commandLine("restore", "--plan", "--replace-healthy", r.Cluster))
	}
	i := slices.IndexFunc(o.statuses, cluster.MemberStatus.KnowsCorruption)
	if i < 0 {
		return nil, nil
	}
	for _, a := range o.statuses[i].Alarms { // if the data shows nothing, the alarm is all that is known
		m := memberOf(members, a.MemberID)
		if a.Type == cluster.AlarmCorrupt && !outvoted && m.ID != 0 && !r.targets()[0].is(m) {
			return failed("member %s has a CORRUPT alarm: its data differs from the others', and the new member "+
				"could get the wrong one; replace that member first", labelOf(m))
		}
	}
	return []Check{{Name: "alarms", Status: CheckWarning,
		Detail: "the cluster has a CORRUPT alarm; after the replacement: " + r.disarmCommand()}}, nil
}

// compareReplaced refuses to replace a member that does not serve and has a later revision than the cluster. A lower
// one can be of another history, which the plan notes.
func (r *restoration) compareReplaced(ctx context.Context, plan *Plan, o *observation) (refusals []agents.Refusal) {
	served := o.servedRevision()
	for _, s := range r.stoppedDisks(ctx, o) {
		if s.maxRevision() > 1 {
			plan.Notes = append(plan.Notes, fmt.Sprintf("the old data of %s is kept, and may have changes that the "+
				"cluster lacks: %s compares it, and saves them", s.Name, r.commandLine("runs prune")))
		}
		if served == 0 || r.ReplaceHealthy == s.Name {
			continue
		}
		if l := s.log; s.revision <= served && s.maxRevision() > served && l.DBIndex < l.Change && l.Change <= l.Commit {
			s.revision = max(s.revision, r.findReplayedRevision(ctx, o, s))
		}
		if s.revision > served {
			refusals = append(refusals, agents.Refusal{
				What: fmt.Sprintf("the disk of %s has revision %d, and the cluster has %d", s.Name, s.revision, served),
				Risk: "what only this disk has is lost, apart from its data dir, which is kept; to rebuild the cluster " +
					"from it: " + r.commandLine("restore", survivorFlag(s.Name), "--replace-healthy", r.Cluster),
				Flag: safetext.Command("--replace-healthy", s.Name),
			})
		}
	}
	return refusals
}

// findReplayedRevision returns the revision of a disk with its raft log, or 0 if that is unknown.
func (r *restoration) findReplayedRevision(ctx context.Context, o *observation, s survivor) int64 {
	defer r.closeProbe()
	c := comparison{restoration: r, groundwork: &groundwork{history: &storedHistory{}, o: o}}
	known, _ := c.open(ctx, r.survivorSource(c.history, s, nil))
	return known.Revision
}

// disarmCommand returns the command that ends the alarms of the cluster.
func (r *restoration) disarmCommand() string {
	return r.Etcdctl + " --endpoints " + r.targets()[0].ClientURL + " alarm disarm"
}

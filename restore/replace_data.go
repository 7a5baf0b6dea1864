package restore

import (
	"context"
	"fmt"
	"slices"

	"github.com/requorum/requorum/internal/etcd/cluster"
	"github.com/requorum/requorum/internal/history/decide"
)

// checkData checks that a new member gets the right data: the cluster continues its backups, and the members that stay
// agree. It compares their data, because a CORRUPT alarm can name any member, or none.
func (pl *planner) checkData(ctx context.Context, o *observation, members []cluster.Member) ([]Check, error) {
	failed := func(format string, args ...any) ([]Check, error) {
		return []Check{{Name: "data", Status: CheckFailed, Detail: fmt.Sprintf(format, args...)}}, nil
	}
	facts := decide.Facts{Cluster: decide.Cluster{Serving: o.healthy}}
	if pl.gatherer.addWentBack(ctx, o, &facts); facts.Cluster.WentBack != nil {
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
	isTarget := func(s cluster.MemberStatus) bool { return pl.targets()[0].is(memberOf(members, s.MemberID)) }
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
	i := slices.IndexFunc(o.statuses, cluster.MemberStatus.KnowsCorruption)
	if i < 0 {
		return nil, nil
	}
	for _, a := range o.statuses[i].Alarms { // if the data shows nothing, the alarm is all that is known
		m := memberOf(members, a.MemberID)
		if a.Type == cluster.AlarmCorrupt && !outvoted && m.ID != 0 && !pl.targets()[0].is(m) {
			return failed("member %s has a CORRUPT alarm: its data differs from the others', and the new member "+
				"could get the wrong one; replace that member first", labelOf(m))
		}
	}
	return []Check{{Name: "alarms", Status: CheckWarning,
		Detail: "the cluster has a CORRUPT alarm; after the replacement: " + pl.disarmCommand()}}, nil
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
		plan.Notes = append(plan.Notes, fmt.Sprintf("the old data of %s is kept, and may have changes that the "+
			"cluster lacks: %s compares it, and saves them", d.Name, pl.commandLine("runs prune")))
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

// disarmCommand returns the command that ends the alarms of the cluster.
func (r *call) disarmCommand() string {
	return r.Etcdctl + " --endpoints " + r.targets()[0].ClientURL + " alarm disarm"
}

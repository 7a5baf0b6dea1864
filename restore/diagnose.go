package restore

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/requorum/requorum/internal/history/decide"
	"github.com/requorum/requorum/internal/history/lineage"
	"github.com/requorum/requorum/internal/text/advice"
)

// DiagnosisState is what is known of a cluster that does not answer as it should.
type DiagnosisState string

// The states.
const (
	StateServing DiagnosisState = "serving" // clients are served
	StateStopped DiagnosisState = "stopped" // a quorum of members is stopped, and their data is there: start them
	StateLost    DiagnosisState = "lost"    // no quorum can serve, or only a restore may start one
	StateUnknown DiagnosisState = "unknown" // too many members could not be asked
)

// A Diagnosis is what is known of a cluster, and what to do.
type Diagnosis struct {
	State  DiagnosisState `json:"state"`
	What   string         `json:"what"`
	Advice string         `json:"advice,omitempty"`
	// Offer has the restores that the known facts allow, if the cluster is lost or unknown.
	Offer *advice.Offer `json:"choices,omitempty"`
	// Empty are the members that are stopped and have no data. etcd must not be started there: the member would vote
	// without what it has acknowledged.
	Empty []string `json:"empty,omitempty"`
	// Unfit has, by name, what a person must know before a stopped member is started: its data is damaged, or the start
	// would destroy some of it.
	Unfit map[string]string `json:"unfit,omitempty"`
}

// diagnose is [Restorer.Diagnose].
func (r *restoration) diagnose(ctx context.Context) (Diagnosis, error) {
	g, err := r.gatherer.gather(ctx)
	if err != nil {
		return Diagnosis{}, err
	}
	history, o := g.history, g.o
	restore := r.assess(decide.Restore, g.facts)
	unfit, forked, err := r.findUnfit(ctx, history, o)
	if err != nil {
		return Diagnosis{}, err
	}
	d := Diagnosis{Empty: r.emptyMembers(o), Unfit: unfit}
	if len(o.healthy) > 0 {
		d.State, d.What = StateServing, g.facts.Cluster.DescribeServing(r.Cluster)
		return d, nil
	}
	fit := slices.DeleteFunc(r.restartableMembers(o), func(name string) bool { return unfit[name] != "" })
	if d.Advice = startAdvice(fit, r.countLeaderless(o), lineage.Majority(len(r.Members))); d.Advice != "" && !forked {
		d.State, d.What = StateStopped, "no quorum: too many members are stopped, and their data is there"+
			r.roster.cautionAgainstStart()
		switch last := latest(o.states); {
		case last == nil || !r.roster.hasAgentsToHold(&last.Plan):
		case !last.Ended:
			d.State, d.What, d.Advice = StateLost, "quorum lost: etcd is stopped, and run "+last.Plan.Run+" is unfinished",
				"do not start it by hand; if the run is dead, finish it: "+r.resumeCommand(last.Plan)
		case last.Plan.reverts():
			d.State, d.What, d.Advice = StateLost, "quorum lost: etcd is stopped, and run "+last.Plan.Run+" was undone",
				r.adviseHeldStart()
		}
		return d, nil
	}
	d.Offer = restore.Commands(r.requestFor(decide.Restore))
	if refused := restore.Refusals(); len(refused) > 0 {
		d.State, d.What, d.Advice = StateUnknown, refused[0].What, "repair the connection"
		if first := d.Offer.Choices[0]; first.If != "" && first.First == "" {
			d.Advice += "; if " + first.If + ": " + first.Command.String()
		}
		return d, nil
	}
	var found []string
	for _, v := range g.facts.Cluster.Lists[0] {
		if why := unfit[v.Name]; why != "" {
			v.Why += ", and " + why
		}
		found = append(found, v.Name+": "+v.Why)
	}
	d.State, d.What = StateLost, "the quorum is lost: "+strings.Join(found, "; ")
	d.Advice = r.commandLine("restore", "--plan")
	return d, nil
}

// countLeaderless counts the members that run and have no quorum.
func (r *restoration) countLeaderless(o *observation) (running int) {
	for _, v := range r.fleet.configuredVoters(o) {
		if v.Electing && v.Quorum == decide.QuorumNo {
			running++
		}
	}
	return running
}

// startAdvice returns the advice to start some of the stopped members, if a cluster has a majority with them; else "".
func startAdvice(stopped []string, running, majority int) string {
	needed := majority - running
	switch {
	case needed <= 0 || needed > len(stopped):
		return ""
	case needed == len(stopped):
		return "start etcd on " + strings.Join(stopped, " and ")
	case needed == 1:
		return "start etcd on " + strings.Join(stopped, " or ")
	}
	return fmt.Sprintf("start etcd on %d of %s", needed, strings.Join(stopped, ", "))
}

// emptyMembers returns the members that are stopped, without data.
func (r *restoration) emptyMembers(o *observation) (names []string) {
	for _, m := range r.targets() {
		if s, known := o.states[m.Name]; known && !s.Exists && !s.Unseen && s.Stopped() {
			names = append(names, m.Name)
		}
	}
	return names
}

// restartableMembers returns the members that are stopped, with their data.
func (r *restoration) restartableMembers(o *observation) (names []string) {
	for _, m := range r.targets() {
		if s := o.states[m.Name]; s.Exists && s.Stopped() {
			names = append(names, m.Name)
		}
	}
	return names
}

// findUnfit returns [Diagnosis].Unfit. A start gives a member the data of the leader, so each disk is compared with
// that of a member that serves, or else would be elected. forked reports that a disk or a store has other writes.
func (r *restoration) findUnfit(ctx context.Context, history *storedHistory, o *observation) (unfit map[string]string,
	forked bool, err error) {
	disks, _, err := r.disks.survivors(ctx, o.statuses, "") // a host without an answer gets no advice
	serves := func(s lineage.Disk) bool { return slices.Contains(o.healthy, r.member(s.Name).ClientURL) }
	var leader *lineage.Disk
	for _, s := range disks {
		if s.IsWhole() && serves(s) == (len(o.healthy) > 0) && (leader == nil || s.Log.Compare(leader.Log) > 0) {
			leader = &s
		}
	}
	unfit, behind := map[string]string{}, 0
	for _, s := range disks {
		switch {
		case serves(s):
		case s.IsDamaged():
			unfit[s.Name] = "its database is damaged"
		case !s.IsWhole():
			unfit[s.Name] = "its raft log cannot be read (" + cmp.Or(s.Log.Problem, s.Log.Damage) + ")"
		case leader == nil:
		case !s.SharesHistory(*leader):
			unfit[s.Name] = "its data has another cluster id than that of " + leader.Name
		case r.disks.lacksWritesOf(ctx, *leader, s):
			unfit[s.Name], forked = "its disk has writes that "+leader.Name+" lacks, perhaps unacknowledged ones", true
		case leader.Revision > s.MaxRevision(), min(leader.Log.Change, leader.Log.Commit) > s.Log.Index:
			behind++
		}
	}
	if behind >= lineage.Majority(len(r.Members)) { // they would elect one of them
		unfit[leader.Name], forked = "its disk has acknowledged writes that most members lack", true
	}
	if leader != nil && !serves(*leader) && leader.MaxRevision() < history.endOf(history.lineOf(*leader)) {
		unfit[leader.Name], forked = "its disk is older than what the stores have", true
	}
	return unfit, forked, err
}

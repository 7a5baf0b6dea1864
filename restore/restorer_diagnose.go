package restore

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/requorum/requorum/agents"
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
	// Offer has the choices of Advice, or is nil.
	Offer *advice.Offer `json:"choices,omitempty"`
	// Empty are the members that are stopped and have no data. etcd must not be started there: the member would vote
	// without what it has acknowledged.
	Empty []string `json:"empty,omitempty"`
	// Unfit has, by name, what a person must know before a stopped member is started: its data is damaged, or the start
	// would destroy some of it.
	Unfit map[string]string `json:"unfit,omitempty"`
	// Outage has all that the disks have shown, for the advice about single members.
	Outage decide.Outage `json:"-"`
}

// diagnose is [Restorer.Diagnose].
func (r *restoration) diagnose(ctx context.Context) (Diagnosis, error) {
	g, err := r.gatherer.gather(ctx)
	if err != nil {
		return Diagnosis{}, err
	}
	outage, err := r.readOutage(ctx, g.history, g.o)
	if err != nil {
		return Diagnosis{}, err
	}
	d := Diagnosis{Empty: outage.Empty, Unfit: outage.Unfit, Outage: outage}
	if outage.Serves {
		d.State, d.What = StateServing, g.facts.Cluster.DescribeServing(r.Cluster)
		if len(outage.Unread) == 0 && len(outage.Serving) < outage.Voters {
			d.Outage.WaysBack = r.findWaysBack(ctx, g.o)
		}
		return d, nil
	}
	var restores []advice.Choice
	restore := r.assess(decide.Restore, g.facts)
	if restore.Offer != nil {
		restores = restore.Commands(r.requestFor(decide.Restore)).Choices
	}
	choices, starters, last := outage.AdviseQuorum(restores...), outage.Starters(), latest(g.o.states)
	isHeld := last != nil && r.roster.hasAgentsToHold(&last.Plan)
	isUndone := isHeld && last.Plan.reverts()
	d.Outage.Promotes = outage.Promotes || isUndone
	d.Outage.PrimariesWait = outage.Promotes && !isUndone && starters != "" && canPrimariesLead(ctx, r.Agents)
	const stopped = "quorum lost: etcd is stopped, and run %s %s: do not start it by hand"
	switch refused := restore.Refusals(); {
	case starters == "" && len(refused) > 0:
		d.State, d.What = StateUnknown, refused[0].What
	case starters == "":
		d.State, d.What = StateLost, "the quorum is lost: "+describeLostVoters(g.facts.Cluster.Lists[0], outage)
	case isHeld && !last.Ended:
		d.State, d.What = StateLost, fmt.Sprintf(stopped, last.Plan.Run, "is unfinished")
		choices = []advice.Choice{advice.Paste(r.resumeCommand(last.Plan)).OnlyIf("the run is dead").Noting("finishes it")}
	case isHeld && last.Plan.reverts():
		d.State, d.What = StateLost, fmt.Sprintf(stopped, last.Plan.Run, "was undone")
		choices = []advice.Choice{{Command: r.command("restore"), Note: "starts it, and protects the primary"}}
	default:
		d.State, d.What = StateStopped, "quorum lost: start etcd on "+starters
	}
	d.Offer = advice.Of(choices...)
	d.Advice = d.Offer.Sentence()
	return d, nil
}

// findWaysBack returns [decide.Outage].WaysBack, or nil unless the cluster went back.
func (r *restoration) findWaysBack(ctx context.Context, o *observation) []advice.Choice {
	facts := decide.Facts{Cluster: decide.Cluster{Serving: o.healthy}}
	if r.gatherer.addWentBack(ctx, o, &facts); facts.Cluster.WentBack == nil {
		return nil
	}
	restore := decide.Request{Action: decide.Restore, Cluster: r.Cluster}
	return decide.Assess(facts, restore).Commands(restore).Choices
}

// canPrimariesLead reports whether no agent needs a hold while a stopped etcd is started.
func canPrimariesLead(ctx context.Context, configured []agents.Configured) bool {
	return !slices.ContainsFunc(configured, func(c agents.Configured) bool {
		scope, isAsked := c.Agent.(interface{ CanLastPrimaryLead(context.Context) bool })
		return mustBeHeld(c) && (!isAsked || !scope.CanLastPrimaryLead(ctx))
	})
}

// describeLostVoters returns what was found of each voter and of its disk.
func describeLostVoters(voters decide.Voters, outage decide.Outage) string {
	voters = slices.Clone(voters)
	for i, v := range voters {
		switch found, _ := outage.AdviseMember(v.Name); {
		case v.Why == outage.Unread[v.Name]:
			voters[i].Why = found
		case found != "":
			voters[i].Why += ", and " + found
		}
	}
	return voters.String()
}

// readOutage reads and compares the disks of all members.
func (r *restoration) readOutage(ctx context.Context, history *storedHistory, o *observation) (decide.Outage, error) {
	reached := r.on(slices.Collect(maps.Keys(o.states))...)
	disks, failures, err := reached.disks.survivors(ctx, o.statuses, "")
	if err != nil {
		return decide.Outage{}, err
	}
	outage := decide.Outage{Cluster: r.Cluster, Serves: len(o.healthy) > 0, Voters: len(r.Members),
		Leaderless: r.countLeaderless(o), Promotes: slices.ContainsFunc(r.Agents, mustBeHeld), Unread: map[string]string{}}
	leader := r.findLeadingDisk(disks, o)
	outage.Unfit, outage.Forked = r.findUnfit(ctx, history, o, disks, leader)
	outage.Machines = r.fleet.describeMachines(ctx, o, disks)
	outage.Unfinished = describeOpenRun(r.Cluster, latest(o.states))
	for _, m := range r.targets() {
		s, isReached := o.states[m.Name]
		machine := outage.Machines[m.Name]
		if slices.Contains(o.healthy, m.ClientURL) {
			outage.Serving = append(outage.Serving, m.Name)
		}
		isRead := slices.ContainsFunc(disks, func(d lineage.Disk) bool { return d.Name == m.Name })
		isDown := s.Stopped() || machine.Crashing || s.Exists && !o.answered(m.ClientURL)
		switch {
		case s.Unseen:
			outage.Unread[m.Name] = "this user may not read " + m.DataDir
		case !isRead && machine.Blank && len(failures) == 0 && isDown:
			outage.Empty = append(outage.Empty, m.Name) // a failed start can have left a blank database
		case !isReached, s.Exists && !isRead:
			why := cmp.Or(o.errs[m.Name], errors.Join(failures...), errors.New("it has changed meanwhile"))
			outage.Unread[m.Name], outage.Slow = why.Error(), outage.Slow || errors.Is(why, errSlowHost)
		case machine.Damage != "":
			outage.Unfit[m.Name] = cmp.Or(outage.Unfit[m.Name], "its database is damaged")
		case !s.Stopped():
		case !s.Exists:
			outage.Empty = append(outage.Empty, m.Name)
		case leader != nil && outage.Unfit[m.Name] == "":
			outage.Fit = append(outage.Fit, m.Name)
		}
	}
	return outage, nil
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

// findLeadingDisk returns the disk of a member that serves, or else would be elected. It is nil if none was read.
func (r *restoration) findLeadingDisk(disks []lineage.Disk, o *observation) (leader *lineage.Disk) {
	for _, s := range disks {
		mayLead := len(o.healthy) == 0 || slices.Contains(o.healthy, r.member(s.Name).ClientURL)
		if s.IsWhole() && mayLead && (leader == nil || s.Log.Compare(leader.Log) > 0) {
			leader = &s
		}
	}
	return leader
}

// findUnfit returns [Diagnosis].Unfit. A start gives a member the data of the leader, so each disk is compared with
// that one. forked reports that a disk or a store has other writes.
func (r *restoration) findUnfit(ctx context.Context, history *storedHistory, o *observation, disks []lineage.Disk,
	leader *lineage.Disk) (unfit map[string]string, forked bool) {
	serves := func(s lineage.Disk) bool { return slices.Contains(o.healthy, r.member(s.Name).ClientURL) }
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
		case s.HasForgotten(*leader):
			unfit[s.Name] = "it was started empty, and has forgotten what it had acknowledged"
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
	return unfit, forked
}

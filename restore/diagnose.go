package restore

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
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
	// Empty are the members that are stopped and have no data. etcd must not be started there: the member would vote
	// without what it has acknowledged.
	Empty []string `json:"empty,omitempty"`
	// Unfit has, by name, what a person must know before a stopped member is started: its data is damaged, or the start
	// would destroy some of it.
	Unfit map[string]string `json:"unfit,omitempty"`
}

// diagnose is [Restorer.Diagnose].
func (r *restoration) diagnose(ctx context.Context) (Diagnosis, error) {
	history, o, err := r.gather(ctx)
	if err != nil {
		return Diagnosis{}, err
	}
	r.findMembers(ctx, history, o)
	lists := r.listVoters(ctx, o)
	unfit, forked, err := r.findUnfit(ctx, history, o)
	if err != nil {
		return Diagnosis{}, err
	}
	d := Diagnosis{Empty: r.emptyMembers(o), Unfit: unfit}
	if len(o.healthy) > 0 {
		d.State, d.What = StateServing, r.refuseHealthy(o).What
		return d, nil
	}
	fit := slices.DeleteFunc(r.restartableMembers(o), func(name string) bool { return unfit[name] != "" })
	if d.Advice = startAdvice(fit, r.countLeaderless(o), majority(len(r.Members))); d.Advice != "" && !forked {
		d.State, d.What = StateStopped, "no quorum: too many members are stopped, and their data is there"+
			r.cautionAgainstStart()
		switch last := latest(o.states); {
		case last == nil || !r.hasAgentsToHold(&last.Plan):
		case !last.Ended:
			d.State, d.What, d.Advice = StateLost, "quorum lost: etcd is stopped, and run "+last.Plan.Run+" is unfinished",
				"do not start it by hand; if the run is dead, finish it: "+r.resumeCommand(last.Plan)
		case last.Plan.reverts():
			d.State, d.What, d.Advice = StateLost, "quorum lost: etcd is stopped, and run "+last.Plan.Run+" was undone",
				r.adviseHeldStart()
		}
		return d, nil
	}
	if refused := r.refuseQuorum(o, lists); len(refused) > 0 {
		d.State, d.What, d.Advice = StateUnknown, refused[0].What, "repair the connection"
		if destroyed, _, _ := strings.Cut(refused[0].Flag, " or --"); strings.HasPrefix(destroyed, "--fenced") {
			d.Advice += "; if these machines are destroyed: " + r.commandLine("restore", destroyed)
		}
		return d, nil
	}
	var found []string
	for _, v := range lists[0].voters {
		if why := unfit[v.name]; why != "" {
			v.why += ", and " + why
		}
		found = append(found, v.name+": "+v.why)
	}
	d.State, d.What = StateLost, "the quorum is lost: "+strings.Join(found, "; ")
	d.Advice = r.commandLine("restore", "--plan")
	return d, nil
}

// countLeaderless counts the members that run and have no quorum.
func (r *restoration) countLeaderless(o *observation) (running int) {
	for _, v := range r.configuredVoters(o) {
		if v.electing && v.quorum == QuorumNo {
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
	disks, _, err := r.survivors(ctx, o.statuses, "") // a host without an answer gets no advice
	serves := func(s survivor) bool { return slices.Contains(o.healthy, s.ClientURL) }
	var leader *survivor
	for _, s := range disks {
		if s.isWhole() && serves(s) == (len(o.healthy) > 0) && (leader == nil || s.log.compare(leader.log) > 0) {
			leader = &s
		}
	}
	unfit, behind := map[string]string{}, 0
	for _, s := range disks {
		switch {
		case serves(s):
		case s.isDamaged():
			unfit[s.Name] = "its database is damaged"
		case !s.isWhole():
			unfit[s.Name] = "its raft log cannot be read (" + cmp.Or(s.log.Problem, s.log.Damage) + ")"
		case leader == nil:
		case !s.sharesHistory(*leader):
			unfit[s.Name] = "its data has another cluster id than that of " + leader.Name
		case leader.lacksWritesOf(ctx, s):
			unfit[s.Name], forked = "its disk has writes that "+leader.Name+" lacks, perhaps unacknowledged ones", true
		case leader.revision > s.maxRevision(), min(leader.log.Change, leader.log.Commit) > s.log.Index:
			behind++
		}
	}
	if behind >= majority(len(r.Members)) { // they would elect one of them
		unfit[leader.Name], forked = "its disk has acknowledged writes that most members lack", true
	}
	if leader != nil && !serves(*leader) && leader.maxRevision() < history.endOf(history.lineOf(*leader)) {
		unfit[leader.Name], forked = "its disk is older than what the stores have", true
	}
	return unfit, forked, err
}

// lacksWritesOf reports whether the revision or the raft log of s shows that it lacks the last change of another
// member. Each request has an id of its own, so two logs with one entry have the same history up to it.
func (s survivor) lacksWritesOf(ctx context.Context, other survivor) bool {
	switch last := other.log; {
	case other.revision > s.maxRevision(), last.Change > s.log.Index:
		return true
	case last.Change == 0, last.Change == s.log.Change && last.ChangeSum == s.log.ChangeSum:
		return false
	}
	state, _ := s.On.Inspect(ctx, InspectRequest{Member: s.Member, Log: true, Entry: other.log.Change}) // or unknown
	return state.EntrySum != nil && *state.EntrySum != other.log.ChangeSum
}

package restore

import (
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
	StateLost    DiagnosisState = "lost"    // it was proven that no quorum can serve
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
}

// diagnose is [Restorer.Diagnose].
func (r *restoration) diagnose(ctx context.Context) (Diagnosis, error) {
	history, o, err := r.gather(ctx)
	if err != nil {
		return Diagnosis{}, err
	}
	r.findMembers(ctx, history, o)
	lists := r.listVoters(ctx, o)
	if len(o.healthy) > 0 {
		refused := r.refuseHealthy(o)
		return Diagnosis{State: StateServing, What: refused.What}, nil
	}
	restartable, damaged, err := r.splitDamaged(ctx, r.restartableMembers(o))
	if err != nil {
		return Diagnosis{}, err
	}
	if advice := startAdvice(restartable, r.countLeaderless(o), majority(len(r.Members))); advice != "" {
		return Diagnosis{State: StateStopped, What: "no quorum: too many members are stopped, and their data is there",
			Advice: advice, Empty: r.emptyMembers(o)}, nil
	}
	if refused := r.refuseQuorum(o, lists); len(refused) > 0 {
		d := Diagnosis{State: StateUnknown, What: refused[0].What, Advice: "repair the connection"}
		if destroyed, _, _ := strings.Cut(refused[0].Flag, " or --"); strings.HasPrefix(destroyed, "--fenced") {
			d.Advice += "; if these machines are destroyed: " + r.commandLine("restore", destroyed)
		}
		return d, nil
	}
	var found []string
	for _, v := range lists[0].voters {
		if slices.Contains(damaged, v.name) {
			v.why += ", and its database is damaged"
		}
		found = append(found, v.name+": "+v.why)
	}
	return Diagnosis{State: StateLost, What: "the quorum is lost: " + strings.Join(found, "; "),
		Advice: r.commandLine("restore", "--plan")}, nil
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
		if s, known := o.states[m.Name]; known && !s.Exists && s.Stopped() {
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

// splitDamaged separates the named members whose database is damaged from the others.
func (r *restoration) splitDamaged(ctx context.Context, names []string) (others, damaged []string, err error) {
	states, _, err := inspectMembers(ctx, r.on(names...).targets(), InspectRequest{Log: true}) // no answer is no damage
	for _, name := range names {
		if l := states[name].Log; l != nil && l.DBDamage != "" {
			damaged = append(damaged, name)
		} else {
			others = append(others, name)
		}
	}
	return others, damaged, err
}

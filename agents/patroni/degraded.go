package patroni

import (
	"slices"
	"strings"

	"github.com/requorum/requorum/agents"
)

// describeDegraded returns [agents.Verdict].Degraded.
func (p *proof) describeDegraded(v agents.Verdict) string {
	isWorse := v.Verdict == agents.DataLossSuspected || v.Unfinished != ""
	if v.OK || isWorse || p.done.Revision > 0 || p.now == nil || !p.now.isServed() {
		return ""
	}

	var wrong []string
	if silent := p.now.silentLabels(); len(silent) > 0 { // the other checks fail for this reason
		kind := "a replica"
		if len(p.silentAtRisk()) > 0 {
			kind = "a node that may have rows of its own"
		}
		wrong = append(wrong, kind+" is down, or cannot be asked: "+strings.Join(silent, ", "))
	} else {
		for _, c := range v.Checks {
			if !c.OK && c.Detail != "" {
				wrong = append(wrong, c.Detail)
			}
		}
	}
	if len(wrong) == 0 {
		wrong = append(wrong, "the nodes were not watched for long enough to prove that the replicas follow")
	}
	return strings.Join(wrong, "; ") + "; the leader " + string(p.now.scope.value("leader")) + " serves"
}

// isServed reports whether the node in the leader key has the lock, is the only primary, and commits without waiting
// for a standby. In a standby cluster, it leads instead.
func (s *sample) isServed() bool {
	name := string(s.scope.value("leader"))
	leader, hasAnswered := s.names[name]
	isRival := func(w answer) bool { return w.err == nil && w.isPrimary() && w.name != name }
	if !hasAnswered || !leader.lock.holds || slices.ContainsFunc(s.answers, isRival) {
		return false
	}
	if s.scope.config.isStandby() {
		return leader.Role == "standby_leader" && leader.State == "running"
	}
	return leader.isPrimary() && s.scope.config.blockingSetting(leader.status) == ""
}

// silentLabels returns the nodes that did not answer.
func (s *sample) silentLabels() (labels []string) {
	for _, w := range s.silent() {
		labels = append(labels, w.label())
	}
	return labels
}

package restore

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/requorum/requorum/agents"
	"github.com/requorum/requorum/internal/decide"
	"github.com/requorum/requorum/restore/hostapi"
)

// describeCluster returns the facts about the cluster that a run would replace.
func (fl *fleet) describeCluster(ctx context.Context, o *observation) decide.Cluster {
	c := decide.Cluster{
		Serving: o.healthy, Revision: o.servedRevision(), Hidden: o.hidden, Unnamed: o.unnamed,
		Size: fl.size(), Lists: fl.listVoters(ctx, o), Unreachable: fl.votersNamed(o, slices.Collect(maps.Keys(o.errs))),
		Kubernetes: slices.ContainsFunc(fl.Agents, func(a agents.Configured) bool { return a.Kind == "kubernetes" }),
	}
	if o.last != nil {
		c.ListedBy = o.last.from
	}
	strangers := 0
	for _, m := range fl.targets() {
		for _, p := range o.states[m.Name].Problems {
			if p.Check == decide.UnusedDataCheck {
				c.UnusedData = append(c.UnusedData, p.Detail)
			}
		}
		if !slices.Contains(o.healthy, m.ClientURL) {
			c.Idle = append(c.Idle, m.Name)
		} else if len(checkPorts(m.Member, o.states[m.Name])) > 0 {
			strangers++
		}
	}
	c.Strangers = strangers > 0 && strangers == len(o.healthy)
	return c
}

// size returns the number of voters whose majority has acknowledged a write. The configuration may name only some.
func (fl *fleet) size() int { return max(len(fl.Members), fl.listed) }

// configuredVoters returns what is known of all configured members.
func (fl *fleet) configuredVoters(o *observation) (voters decide.Voters) {
	for _, m := range fl.Members {
		voters = append(voters, o.voterOf(m))
	}
	return voters.Fence(fl.answers.Fenced)
}

// votersNamed returns what is known of some configured members.
func (fl *fleet) votersNamed(o *observation, names []string) decide.Voters {
	return slices.DeleteFunc(fl.configuredVoters(o), func(v decide.Voter) bool { return !slices.Contains(names, v.Name) })
}

// listVoters returns the clusters that may still serve: the one in the newest list of members, and the one at the
// configured addresses.
func (fl *fleet) listVoters(ctx context.Context, o *observation) []decide.Voters {
	configured := fl.configuredVoters(o)
	if o.last == nil {
		return []decide.Voters{configured}
	}
	var listed decide.Voters
	for _, m := range o.last.members {
		if at := fl.configuredAs(ctx, m); at != nil {
			listed = append(listed, o.voterOf(*at))
		} else {
			listed = append(listed, o.last.quorum[m.Name])
		}
	}
	// Members that the old cluster does not list were never part of it, but what runs in their places would be stopped.
	return []decide.Voters{listed, configured.Fence(configured.Names())}
}

// voterOf returns what is known of one configured member.
func (o *observation) voterOf(m hostapi.Placed) decide.Voter {
	s, inspected := o.states[m.Name]
	v := decide.Voter{Name: m.Name, Quorum: decide.QuorumUnknown, Reached: inspected}
	switch {
	case slices.Contains(o.healthy, m.ClientURL):
		v.Quorum, v.Why = decide.QuorumYes, "it serves with a quorum"
	case inspected && s.Stopped():
		v.Quorum, v.Why = decide.QuorumNo, "stopped"
	case inspected && o.keepsCrashing(m.Name):
		v.Quorum, v.Why = decide.QuorumNo, "its etcd keeps crashing"
	case o.answered(m.ClientURL):
		v.Quorum, v.Why, v.Electing = decide.QuorumNo, "it runs without a leader", true
		if !o.leaderless(m.ClientURL) {
			v.Quorum, v.Why = decide.QuorumUnknown, "it reports a leader, but does not answer a read"
		}
	case inspected && s.Answer != nil:
		v.Quorum, v.Why, v.Electing = s.Answer.Quorum, s.Answer.Detail, s.Answer.Electing
		if err := o.errorAt(m.ClientURL); v.Quorum == decide.QuorumUnknown && err != nil {
			v.Why = fmt.Sprintf("%v; on its own host: %s", err, s.Answer.Detail)
		}
	case s.AwaitsRestart() && cannotStartAlone(s):
		v.Quorum, v.Why = decide.QuorumNo, "its etcd has ended without a raft log"
	case s.AwaitsRestart():
		v.Quorum, v.Why, v.Electing = decide.QuorumNo, "its etcd has ended, and awaits its restart", true
	case inspected:
		v.Why, v.Electing = "its service is active, but no etcd answers", true
	case o.errs[m.Name] != nil:
		v.Why = o.errs[m.Name].Error()
	default:
		v.Why = "its host was left out"
	}
	return v
}

// cannotStartAlone reports whether the member has no raft log, and its next start will not create a cluster either:
// the last one has left only a database, or it is set to join an existing cluster.
func cannotStartAlone(s hostapi.State) bool {
	mustJoin := s.Flags != nil && s.Flags.InitialState == "existing" && !s.Unseen
	return s.LastWrite.IsZero() && (s.Exists || mustJoin)
}

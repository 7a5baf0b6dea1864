package restore

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/requorum/requorum/agents"
	"github.com/requorum/requorum/internal/history/identity"
	"github.com/requorum/requorum/internal/text/safetext"
)

// Quorum is whether a member or a cluster has a quorum. A member that could not be asked is unknown, never down.
type Quorum string

// The three results.
const (
	QuorumYes     Quorum = "yes"     // clients are served
	QuorumNo      Quorum = "no"      // it was proven that no client is served
	QuorumUnknown Quorum = "unknown" // it may serve clients that requorum does not see
)

// A voter is a voting member of the old cluster, and what is known of it.
type voter struct {
	name   string
	quorum Quorum
	why    string // what was found
	// reached means that its host was inspected: a restore stops its etcd, and forbids starts.
	reached bool
	fenced  bool // the operator vouches that it is powered off
	// electing means that its etcd runs without a leader, and may find one at any moment.
	electing bool
}

// quorumOf returns whether a cluster with these voters has a quorum. It has no quorum if fewer than a majority can be
// part of one.
func quorumOf(voters []voter) Quorum {
	unknown := 0
	for _, v := range voters {
		switch v.quorum {
		case QuorumYes:
			return QuorumYes
		case QuorumUnknown:
			unknown++
		}
	}
	if unknown >= majority(len(voters)) {
		return QuorumUnknown
	}
	return QuorumNo
}

func majority(voters int) int { return voters/2 + 1 }

// mayElect reports whether a member that runs without a leader can find one, with others that run or could not be
// asked.
func mayElect(voters []voter) bool {
	electing, possible := 0, 0
	for _, v := range voters {
		if v.electing {
			electing++
		}
		if v.electing || v.quorum != QuorumNo {
			possible++
		}
	}
	return electing > 0 && possible >= majority(len(voters))
}

// refuseQuorum refuses to replace a cluster that has a quorum, or may have one.
func (r *restoration) refuseQuorum(o *observation, lists []voterList) []agents.Refusal {
	allowed := r.ReplaceHealthy == r.Cluster
	if len(o.healthy) > 0 && !allowed {
		return []agents.Refusal{r.refuseHealthy(o)}
	}
	if refused := refuseUnfenced(lists); refused != nil || allowed {
		return refused
	}
	for _, l := range lists {
		if quorumOf(l.voters) == QuorumUnknown {
			return []agents.Refusal{r.refuseUnknown(l.voters)}
		}
	}
	return nil
}

// refuseHealthy returns the refusal for a cluster that serves.
func (r *restoration) refuseHealthy(o *observation) agents.Refusal {
	foreign := 0 // members whose URL another process serves
	for _, m := range r.targets() {
		if slices.Contains(o.healthy, m.ClientURL) && len(checkPorts(m.Member, o.states[m.Name])) > 0 {
			foreign++
		}
	}
	if foreign > 0 && foreign == len(o.healthy) {
		return agents.Refusal{
			What: "an etcd serves at " + strings.Join(o.healthy, ", ") + ", but not from a configured data dir",
			Risk: "it may be this cluster, or another one that has taken the port",
			Flag: "correct data_dir, or end that process",
		}
	}
	if h := o.history; h.WentBack != "" {
		return agents.Refusal{
			What: fmt.Sprintf("cluster %s serves, but %s", r.Cluster, h.WentBack),
			Risk: "what was written since it went back is lost; to keep that instead: " + r.acceptCommand(h),
			Flag: r.repairFlags(h, o.fuller),
		}
	}
	risk := "everything written since the backup is lost, and its clients are interrupted"
	for _, m := range r.targets() {
		if !slices.Contains(o.healthy, m.ClientURL) && len(o.hidden) == 0 && len(o.unnamed) == 0 {
			risk += "; a single lost member is replaced instead, while the others serve on: " +
				r.replaceCommand(m.Name)
			break
		}
	}
	what := fmt.Sprintf("cluster %s is healthy: it serves reads with a quorum at %s", r.Cluster, strings.Join(o.healthy,
		", "))
	if len(o.unnamed) > 0 {
		what += fmt.Sprintf("; the configuration does not name %s, which %s lists: correct its members",
			strings.Join(o.unnamed, ", "), o.last.from)
	}
	for _, why := range slices.Sorted(maps.Keys(o.hidden)) {
		what += fmt.Sprintf("; from here %s could not be asked: %s", strings.Join(o.hidden[why], ", "), why)
	}
	return agents.Refusal{What: what, Risk: risk, Flag: "--replace-healthy " + r.Cluster}
}

// repairFlags returns the flags of the restore that repairs a cluster that went back. fuller can be nil.
func (r *restoration) repairFlags(h identity.Continuity, fuller *survivor) string {
	if fuller != nil {
		return survivorFlag(fuller.Name) + " --replace-healthy " + r.Cluster
	}
	return h.RestoreFlags(r.Cluster)
}

// acceptCommand returns the command that accepts the history of a cluster that went back.
func (r *restoration) acceptCommand(h identity.Continuity) string {
	return r.commandLine("lines accept", h.Line.Line)
}

// refuseUnknown returns the refusal for a cluster that may serve, because too many members could not be asked.
func (r *restoration) refuseUnknown(voters []voter) agents.Refusal {
	var found, fenced []string
	stoppable := 0
	for _, v := range voters {
		if v.quorum != QuorumUnknown {
			continue
		}
		found = append(found, v.name+": "+v.why)
		if v.reached {
			stoppable++
		} else {
			fenced = append(fenced, safetext.Command("--fenced", v.name))
		}
	}
	flag := "--replace-healthy " + r.Cluster
	if len(fenced) > 0 && stoppable < majority(len(voters)) {
		flag = strings.Join(fenced, " ") + " or " + flag
	}
	return agents.Refusal{
		What: fmt.Sprintf("it is unknown whether cluster %s serves; %d of its %d members may, and could not "+
			"be asked: %s",
			r.Cluster, len(found), len(voters), strings.Join(found, "; ")),
		Risk: "if it serves, it is stopped, and everything written since the backup is lost; repair the " +
			"connection and look first: " + r.commandLine("check"),
		Flag: flag,
	}
}

// refuseUnfenced refuses if the members on unreachable hosts are a quorum by themselves: a restore cannot stop them.
func refuseUnfenced(lists []voterList) []agents.Refusal {
	for _, l := range lists {
		var names, found, flags []string
		for _, v := range l.voters {
			if !v.reached && !v.fenced {
				names, flags = append(names, v.name), append(flags, safetext.Command("--fenced", v.name))
				found = append(found, v.name+": "+v.why)
			}
		}
		if len(names) < majority(len(l.voters)) {
			continue
		}
		for _, list := range [][]string{names, found, flags} { // a manifest has members in the order of their ids
			slices.Sort(list)
		}
		return []agents.Refusal{{
			What: fmt.Sprintf("%d of %s %d members cannot be proven stopped: %s, and together they are a quorum (%s)",
				len(names), l.whose, len(l.voters), strings.Join(names, ", "), strings.Join(found, "; ")),
			Risk: "if they still run, or are started again, there are two clusters, and clients write to both; " +
				"allow it only if each is surely powered off",
			Flag: strings.Join(flags, " "),
		}}
	}
	return nil
}

package health

import (
	"slices"
	"strings"

	"github.com/requorum/requorum/internal/text/problem"
	"github.com/requorum/requorum/internal/text/safetext"
)

// difference reports members that have applied the same raft entries and have other data.
func (j *judgement) difference() {
	d := j.Difference
	if d.What == "" {
		return
	}
	var outvoted, commands []string
	for _, m := range d.Outvoted {
		replace := safetext.Command("requorum", "replace-member", j.name, m.Label(), "--replace-healthy", m.Label())
		if outvoted = append(outvoted, m.Label()); m.IsLeader() { // a new member gets the data of the leader
			commands = slices.Insert(commands, 0, replace)
		} else {
			commands = append(commands, replace)
		}
	}
	f := NewFinding(problem.Critical, Diverged,
		"the data of "+strings.Join(outvoted, " and ")+" differs from that of the majority: "+d.What,
		strings.Join(commands, "; "))
	if f.members = outvoted; len(outvoted) == 0 {
		f.What = "members have different data, and no majority agrees: " + d.What
		f.Advice = "start the members that are down; if all run: " + j.restore() + " --replace-healthy " + j.name
	}
	j.problems = append(j.problems, f)
}

// AfterGoingBack returns the problems of the cluster with this name, and the problem that it lacks what a backup has.
// It replaces the advice to start or replace members, because they would join the wrong history. Their disks may have
// the newest data, which only a plan compares. advice is a command that restores, and "; or" another one.
func AfterGoingBack(name string, problems []Finding, backup, what, advice string) []Finding {
	all := append([]Finding{NewFinding(problem.Critical, WentBack, what, advice)}, problems...)
	_, keep, _ := strings.Cut(advice, "; or")
	plan := "requorum restore " + name + "; or" + keep // it refuses, and names the best source
	for i, p := range all {
		switch p.Name {
		case Quorum:
			all[i].Advice = ""
		case Diverged:
			all[i].Advice = ""
			all[0].What += "; the members differ, so the backup may be of a damaged one"
			if len(p.members) > 0 {
				plan = "stop etcd on " + strings.Join(p.members, " and ") + ", whose disk may have more, then: " + plan
			}
			plan = "see what differs: requorum diff " + name + " " + backup + "; if the backup is right: " + plan
			all[0].Advice = plan
		case MemberDown:
			all[0].Advice = plan
			all[i].Advice = "do not start it; its disk may be newer than the backup: stop etcd on the other members, " +
				"then: requorum restore " + name + " --plan"
		}
	}
	return all
}

package health

import (
	"slices"
	"strings"

	"github.com/requorum/requorum/internal/history/identity"
	"github.com/requorum/requorum/internal/text/advice"
	"github.com/requorum/requorum/internal/text/problem"
)

// difference reports members that have applied the same raft entries and have other data.
func (j *judgement) difference() {
	d := j.Difference
	if d.What == "" {
		return
	}
	f := NewFinding(problem.Critical, Diverged, "members have different data, and no majority agrees: "+d.What, "")
	if len(d.Outvoted) == 0 {
		plan := j.restore().With(advice.Flag{Name: "--replace-healthy", Value: j.name})
		j.problems = append(j.problems, j.bringBack(f, plan))
		return
	}
	first := d.Outvoted[0].Label()
	for _, m := range d.Outvoted {
		if f.members = append(f.members, m.Label()); m.IsLeader() { // a new member gets the data of the leader
			first = m.Label()
		}
	}
	f.What = "the data of " + strings.Join(f.members, " and ") + " differs from that of the majority: " + d.What
	replace := j.outage().Replace(first).With(advice.Flag{Name: "--replace-healthy", Value: first})
	if len(f.members) > 1 {
		replace = replace.Noting("repairs the first of them, after which check names the next")
	}
	j.problems = append(j.problems, f.Offering(replace))
}

// AfterGoingBack returns the problems of the cluster with this name, and the problem that it lacks what a backup has.
// It replaces the advice to start or replace members, because they would join the wrong history. Their disks may have
// the newest data, which only a restore compares.
func AfterGoingBack(name string, problems []Finding, h identity.Continuity) []Finding {
	back, restore := NewFinding(problem.Critical, WentBack, h.WentBack, ""), h.OfferRestore(name)
	compare := identity.OfferComparison(name)
	var look []advice.Choice
	problems = slices.Clone(problems)
	for i, p := range problems {
		switch p.Name {
		case Quorum:
			problems[i].Advise()
		case Diverged:
			problems[i].Advise()
			back.What += "; the members differ, so the backup may be of a damaged one"
			look = []advice.Choice{advice.Run("diff", name, h.Backup.ID).Noting("shows what differs")}
			compare = compare.OnlyIf("the backup is right")
			if len(p.members) > 0 {
				compare = compare.After("stop etcd on " + strings.Join(p.members, " and ") + ", whose disk may have more")
			}
			restore = compare
		case MemberDown:
			problems[i].Advise()
			problems[i].Advice = "do not start it; its disk may be newer than the backup"
			restore = compare
		}
	}
	return slices.Insert(problems, 0, back.Offering(append(look, restore, h.OfferAccept(name))...))
}

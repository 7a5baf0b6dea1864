package check

import (
	"fmt"
	"slices"
	"strings"

	"github.com/requorum/requorum/internal/diagnosis"
	"github.com/requorum/requorum/internal/history"
	"github.com/requorum/requorum/internal/message"
	"github.com/requorum/requorum/storage/catalog"
)

// This file shows the causes of a diagnosis as problems.

// WentBackFact returns what a comparison with the backups shows of the cluster with this name, or nil unless the
// cluster went back.
func WentBackFact(name string, h history.Continuity) *diagnosis.WentBack {
	if !h.WentBack() {
		return nil
	}
	return &diagnosis.WentBack{What: h.Describe(), Backup: h.Backup.ID, Revision: h.Reached, Restore: h.OfferRestore(name),
		Accept: h.OfferAccept(name)}
}

// HoldFact returns the run of a hold, or nil. One that rebuilds all members comes before a replacement.
func HoldFact(holds []catalog.Hold) *diagnosis.Hold {
	if len(holds) == 0 {
		return nil
	}
	h := holds[max(0, slices.IndexFunc(holds, func(h catalog.Hold) bool { return h.Member == "" }))]
	return &diagnosis.Hold{Run: h.Run, Member: h.Member, Finish: finishRun(h)}
}

// finishRun returns the choice to finish the run of a hold.
func finishRun(run catalog.Hold) message.Choice {
	finish := message.Run("restore", run.Cluster).With(message.Switch("--resume"))
	if run.Command != "" {
		finish = message.Paste(run.GoOn())
	}
	return finish.OnlyIf("the run is dead").Noting("finishes it")
}

// JudgeHistory returns the problems that stored data shows: that the cluster went back, has lost many keys, or lacks
// writes that a restore did not see. They need no second observation.
func JudgeHistory(d diagnosis.Diagnosis) (problems []message.Finding) {
	f := d.Facts
	if back := f.DescribeGoneBack(); back != nil {
		problems = append(problems, back.Finding(message.Critical, ProblemWentBack))
	}
	for _, c := range d.Causes {
		if c.Kind == diagnosis.Deletion {
			problems = append(problems, c.Finding(message.Warning, ProblemDeletion))
		}
	}
	for _, w := range f.Missed {
		severity := message.Critical
		if w.Unknown != "" {
			severity = message.Warning
		}

		cause := f.DescribeMissed(w)
		problems = append(problems, cause.Finding(severity, ProblemMissingWrites).About(w.Backup.ID))
	}
	return problems
}

// judgeEmptyStores returns a warning for each directory that was empty at a restore.
func judgeEmptyStores(f diagnosis.Facts) (problems []message.Finding) {
	for _, e := range f.EmptyStores {
		mount := message.Run("check", f.Cluster).After("mount its disk")
		problems = append(problems,
			NewFinding(message.Warning, ProblemMissingWrites, e.String(), "").Offering(mount, f.OfferNewStore(e)).About(e.Name))
	}
	return problems
}

// causeOf returns the first cause of one of these kinds.
func (j *judgement) causeOf(kinds ...diagnosis.Kind) (_ diagnosis.Cause, exists bool) {
	for _, c := range j.d.Causes {
		if slices.Contains(kinds, c.Kind) {
			return c, true
		}
	}
	return diagnosis.Cause{}, false
}

// causesAbout returns the causes for which a member does not serve.
func (j *judgement) causesAbout(member string) (causes []diagnosis.Cause) {
	for _, c := range j.d.Causes {
		if !c.IsOfQuorum && c.Kind != diagnosis.SlowDisk && slices.Contains(c.Members, member) {
			causes = append(causes, c)
		}
	}
	return causes
}

// ofServingMembers has the problems for causes on a member that serves, and so has no other problem.
var ofServingMembers = map[diagnosis.Kind]message.Code{
	diagnosis.DiskFull: ProblemDiskFull, // it serves until its log file ends
	diagnosis.Settings: ProblemNotReady,

	diagnosis.FilesDeleted: ProblemNotReady,
}

// machines adds the causes on the machines of members that serve.
func (j *judgement) machines() {
	for _, c := range j.d.Causes {
		name := ofServingMembers[c.Kind]
		isDown := func(m diagnosis.ObservedMember) bool { return m.Err != nil && slices.Contains(c.Members, m.Name) }
		if c.Kind == diagnosis.SlowDisk {
			name = ProblemSlowDisk
		} else if slices.ContainsFunc(j.Members, isDown) {
			continue
		}
		if name != "" {
			j.problems = append(j.problems,
				c.Finding(message.Warning, name).About(c.Members[0]))
		}
	}
}

// clusters reports endpoints of several clusters, and a cluster that a restore has replaced.
func (j *judgement) clusters() {
	var found []string
	if len(j.ClusterIDs) > 1 {
		found = append(found, fmt.Sprintf("the endpoints belong to %d different clusters: %s", len(j.ClusterIDs),
			strings.Join(j.ClusterIDs, ", ")))
	}
	cause, exists := j.causeOf(diagnosis.TwoClusters, diagnosis.OwnCluster)
	switch {
	case exists:
		cause.What = strings.Join(append(found, cause.What), "; ")
		j.problems = append(j.problems, cause.Finding(message.Critical, ProblemMixed))
	case len(found) > 0:
		j.add(message.Critical, ProblemMixed, "", found[0],
			"correct endpoints in the configuration; if a member was started "+
				"as a cluster of its own, stop it, and check again")
	}
}

// difference reports members that have applied the same raft entries and have other data.
func (j *judgement) difference(d *diagnosis.Divergence) {
	if d == nil {
		return
	}
	f := NewFinding(message.Critical, ProblemDiverged, d.String(), "")
	f.Members = slices.Sorted(slices.Values(d.Outvoted))
	cause, _ := j.causeOf(diagnosis.Diverged) // another cause can come first
	j.problems = append(j.problems, cause.Advise(f))
}

package decide

import "slices"

// findTwoWriters adds the disks to the question which of two stored histories is meant. A disk counts even if it is
// behind the stores, because they may be ahead only by the other cluster's writes.
func findTwoWriters(f Facts, _ Request) []Objection {
	question := f.Stores.Writers
	if question == nil {
		return nil
	}

	found := Objection{What: question.What, Risk: question.Risk}
	for i, d := range f.Disks {
		c := f.ofDisk(d)
		mayBeCurrent := !d.IsBehind(f.Stores.OwnRevision)
		hasBetterPeer := slices.ContainsFunc(f.Disks[:i], d.IsPeer)
		if f.DisksCompete && !c.isUnfit && mayBeCurrent && !hasBetterPeer {
			found.answers = append(found.answers, c.choice())
			found.inAnswers = append(found.inAnswers, c)
		}
	}
	found.answers = append(found.answers, question.Offer.Choices...)
	return []Objection{found}
}

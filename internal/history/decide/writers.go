package decide

import "slices"

// findTwoWriters adds the disks to the question which of two stored histories is meant. A disk counts even if it is
// behind the stores, because they may be ahead only by the other cluster's writes.
func findTwoWriters(f Facts, _ Request) []Finding {
	question := f.Stores.Writers
	if question == nil {
		return nil
	}

	found := Finding{What: question.What, Risk: question.Risk}
	for i, d := range f.Disks {
		c := f.ofDisk(d)
		isUsable := f.DisksCompete && !c.isUnfit && !d.IsProvenBlank() && !d.IsUnusable()
		if isUsable && d.MaxRevision() >= f.Stores.OwnRevision && !slices.ContainsFunc(f.Disks[:i], d.IsPeer) {
			found.answers, found.inAnswers = append(found.answers, c.choice()), append(found.inAnswers, c)
		}
	}
	found.answers = append(found.answers, question.Offer.Choices...)
	return []Finding{found}
}

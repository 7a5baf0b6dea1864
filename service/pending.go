package service

import (
	"errors"
	"slices"
	"time"

	"github.com/requorum/requorum/internal/message"
	"github.com/requorum/requorum/storage"
	"github.com/requorum/requorum/storage/catalog"
)

const (
	// pendingTime is how long a finding must last if ordinary operation can make it true for a moment.
	pendingTime = 15 * time.Minute
	// copyPendingTime is pendingTime for a missing copy. A store that was unreachable gets it after the next backup.
	copyPendingTime = time.Hour + pendingTime
)

// A pendingFinding is a finding that is reported only after it has lasted. It keeps its first text, so that people are
// notified once.
type pendingFinding struct {
	message.Finding
	since    time.Time
	isRaised bool
}

type pendingFindings []pendingFinding

func (pf pendingFindings) find(f message.Finding) int {
	return slices.IndexFunc(pf, func(p pendingFinding) bool { return p.Name == f.Name && p.Subject == f.Subject })
}

// add appends a finding that is true now. It is raised if the earlier findings have had it for the duration wait.
func (pf *pendingFindings) add(f message.Finding, earlier pendingFindings, now time.Time, wait time.Duration) {
	p := pendingFinding{Finding: f, since: now}
	if i := earlier.find(f); i >= 0 {
		p = earlier[i]
	}
	p.isRaised = now.Sub(p.since) >= wait
	*pf = append(*pf, p)
}

// raised returns the findings that have lasted.
func (pf pendingFindings) raised() (found []message.Finding) {
	for _, p := range pf {
		if p.isRaised {
			found = append(found, p.Finding)
		}
	}
	return found
}

// trackDefects sets the defects of a listing. A raised one stays while the listing cannot show that it has ended.
func (s *Stored) trackDefects(found []message.Finding, earlier pendingFindings) {
	isOfCopy := func(f message.Finding) bool { return slices.Contains(s.Backups.Stores(), f.Subject) }
	for _, f := range found {
		switch {
		case errors.Is(f.Err, storage.ErrDenied): // the role of the service needs no right to read
		case isOfCopy(f):
			s.defects.add(f, earlier, s.begun, copyPendingTime)
		default:
			s.defects.add(f, earlier, s.begun, pendingTime)
		}
	}

	isPartial := s.SnapsErr != nil || errors.Is(errors.Join(s.LinesErr, s.MarksErr), storage.ErrUnreachable)
	newest, hasBackup := catalog.Newest(s.Snaps)
	for _, p := range earlier {
		awaitsCopy := hasBackup && isOfCopy(p.Finding) && !slices.Contains(newest.Stores, p.Subject)
		if p.isRaised && (isPartial || awaitsCopy) && s.defects.find(p.Finding) < 0 {
			s.defects = append(s.defects, p)
		}
	}
}

package service

import (
	"maps"
	"slices"
	"sync"

	"github.com/requorum/requorum/check"
	"github.com/requorum/requorum/internal/message"
)

// A unitStatus follows the alerts of the service, for systemd. It is safe for concurrent use.
type unitStatus struct {
	publish func(text string)

	mu      sync.Mutex
	failing map[alertKey]string // the subjects of open alerts
}

type alertKey struct {
	cluster string
	name    message.Code
}

// newUnitStatus returns a status that calls publish with its text after each change. The text is empty if no backup
// fails.
func newUnitStatus(publish func(text string)) *unitStatus {
	return &unitStatus{publish: publish, failing: map[alertKey]string{}}
}

// Update takes a new, changed or ended alert into account.
func (s *unitStatus) Update(a Alert) {
	key, subject := alertKey{a.Cluster, a.Name}, check.FindFailingSubject(a.Finding, a.Cluster)
	if a.Over || a.Unseen {
		subject = ""
	}

	s.mu.Lock()
	defer s.mu.Unlock()
	if s.failing[key] == subject {
		return
	}

	if subject == "" {
		delete(s.failing, key)
	} else {
		s.failing[key] = subject
	}
	s.publish(check.FormatUnitStatus(slices.Sorted(maps.Values(s.failing))))
}

package service

import (
	"maps"
	"slices"
	"strings"
	"sync"

	"github.com/requorum/requorum/internal/message"
)

// This file writes and reads the status that the service gives to systemd. init can always read it, unlike the API of
// the service, which can demand a client certificate. Every user can read it too, so it has no causes.

const (
	prefix      = "backups fail: "
	allClusters = "(all)" // no cluster can have this name

	// maxNames keeps a status within the 4 KiB of a message to systemd.
	maxNames = 50
)

// StopsBackups reports whether an open alert means that a cluster gets no backup.
func StopsBackups(a Alert, cluster string) bool {
	subject := subjectOf(a)
	return subject == cluster || subject == allClusters
}

// subjectOf returns the cluster that gets no backup because of an alert, or allClusters, or "".
func subjectOf(a Alert) string {
	switch {
	case a.Name == Stores && a.Severity == message.Critical: // a backup that no store takes has only this alert
		return allClusters
	case a.Name == failedName(KindSnapshot):
		return a.Cluster
	}
	return ""
}

// A unitStatus follows the alerts of the service. It is safe for concurrent use.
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
	key, subject := alertKey{a.Cluster, a.Name}, subjectOf(a)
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
	s.publish(format(slices.Sorted(maps.Values(s.failing))))
}

func format(subjects []string) string {
	if len(subjects) == 0 {
		return ""
	}
	return prefix + strings.Join(subjects[:min(len(subjects), maxNames)], " ")
}

// HasFailure reports whether the text of a status means that a cluster gets no backup.
func HasFailure(text, cluster string) bool {
	list, hasAny := strings.CutPrefix(text, prefix)
	subjects := strings.Fields(list)
	return hasAny && (slices.Contains(subjects, cluster) || slices.Contains(subjects, allClusters))
}

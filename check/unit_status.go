package check

import (
	"slices"
	"strings"

	"github.com/requorum/requorum/internal/message"
)

// This file has the status that the service gives to systemd. init can always read it, unlike the API of the service,
// which can demand a client certificate. Every user can read it too, so it has no causes.

// The alerts of the service that can mean that a cluster gets no backup.
const (
	AlertStores       = "stores" // some cannot be listed
	AlertBackupFailed = "snapshot_failed"
)

const (
	unitStatusPrefix = "backups fail: "
	allClusters      = "(all)" // no cluster can have this name

	// maxUnitStatusNames keeps a status within the 4 KiB of a message to systemd.
	maxUnitStatusNames = 50
)

// FindFailingSubject returns the cluster that gets no backup because of an open alert, or a word for all clusters,
// or "". of is the cluster of the alert.
func FindFailingSubject(alert message.Finding, of string) string {
	switch {
	case alert.Name == AlertStores && alert.Severity == message.Critical: // no store takes a backup
		return allClusters
	case alert.Name == AlertBackupFailed:
		return of
	}
	return ""
}

// StopsBackups reports whether an open alert of the cluster of means that the named cluster gets no backup.
func StopsBackups(alert message.Finding, of, name string) bool {
	subject := FindFailingSubject(alert, of)
	return subject == name || subject == allClusters
}

// FormatUnitStatus returns the status for results of [FindFailingSubject]. It is empty without any.
func FormatUnitStatus(subjects []string) string {
	if len(subjects) == 0 {
		return ""
	}
	return unitStatusPrefix + strings.Join(subjects[:min(len(subjects), maxUnitStatusNames)], " ")
}

// UnitStatusFails reports whether a status means that the named cluster gets no backup.
func UnitStatusFails(status, name string) bool {
	list, hasAny := strings.CutPrefix(status, unitStatusPrefix)
	subjects := strings.Fields(list)
	return hasAny && (slices.Contains(subjects, name) || slices.Contains(subjects, allClusters))
}

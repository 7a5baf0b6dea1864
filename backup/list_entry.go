package backup

import (
	"time"

	"github.com/requorum/requorum/storage/catalog"
)

// A ListEntry is one backup in the JSON contract of list.
type ListEntry struct {
	ID          string        `json:"id"`
	Cluster     string        `json:"cluster"`
	Line        string        `json:"line"`
	Revision    int64         `json:"revision"`
	Time        time.Time     `json:"time"`
	StoredBytes int64         `json:"stored_bytes"`
	Encrypted   bool          `json:"encrypted"`
	Stores      []string      `json:"stores"`
	VerifiedAt  *time.Time    `json:"verified_at"`
	Failed      bool          `json:"failed"`
	Drill       *DrillVerdict `json:"drill"`    // the newest that came to a verdict about it; null: none
	Current     bool          `json:"current"`  // its line is the one that new backups continue
	Imported    bool          `json:"imported"` // no restore chooses it unless it is named

	Protected bool `json:"protected"` // no retention deletes it
	// No rule of the retention keeps it, and it is deleted from then on; null: not marked.
	DeleteAt *time.Time `json:"delete_at"`

	SavedFor   string    `json:"saved_for,omitempty"` // why a command saved this import
	SavedUntil time.Time `json:"saved_until,omitzero"`
}

// A DrillVerdict is what a drill found about a backup.
type DrillVerdict struct {
	ID   string    `json:"id"`
	Time time.Time `json:"time"`
	OK   bool      `json:"ok"`
	Why  string    `json:"why,omitempty"` // it failed; in show
}

// DrillVerdictOf returns the verdict of the newest drill about a backup, or nil.
func DrillVerdictOf(s catalog.Snapshot) *DrillVerdict {
	if !s.Drilled.Known() {
		return nil
	}
	return &DrillVerdict{ID: s.Drilled.ID, Time: s.Drilled.Time, OK: !s.Drilled.Failed}
}

// ListEntries returns the entries of a cluster's backups.
func ListEntries(cluster string, snaps []catalog.Snapshot) []ListEntry {
	entries := []ListEntry{}
	for _, s := range snaps {
		entry := ListEntry{ID: s.ID, Cluster: cluster, Line: s.Line, Revision: s.Revision, Time: s.Time,
			StoredBytes: s.StoredBytes, Encrypted: s.Encrypted,
			Stores: s.Stores, Failed: s.Failed(), Drill: DrillVerdictOf(s),
			Current: s.Current, Imported: s.Imported, Protected: s.Protected,
			SavedFor: s.SavedFor, SavedUntil: s.SavedUntil}
		if !s.DeleteAt.IsZero() {
			entry.DeleteAt = &s.DeleteAt
		}
		if !s.VerifiedAt.IsZero() {
			entry.VerifiedAt = &s.VerifiedAt
		}
		entries = append(entries, entry)
	}
	return entries
}

package backup

import (
	"maps"
	"slices"
	"time"

	"github.com/requorum/requorum/internal/archive"
)

// ExpiryReport is the JSON contract of expire.
type ExpiryReport struct {
	DryRun  bool            `json:"dry_run"`
	Backups []ExpiryBackup  `json:"backups"`
	Swept   []SweptFile     `json:"swept"`
	Records []ExpiryRecords `json:"records"`
	Unusual []string        `json:"unusual,omitempty"` // what looks like a mistake

	Changes []archive.ExpiredChanges `json:"changes,omitempty"`
}

// ExpiryBackup is the verdict about one backup in one store.
type ExpiryBackup struct {
	Store    string    `json:"store"`
	ID       string    `json:"id"`
	Line     string    `json:"line"`
	Revision int64     `json:"revision"`
	Time     time.Time `json:"time"`
	Keep     bool      `json:"keep"`
	Reasons  []string  `json:"reasons"`
	Deleted  bool      `json:"deleted"`
	Locked   bool      `json:"locked"`
	Error    string    `json:"error,omitempty"`
	DeleteAt time.Time `json:"delete_at,omitzero"` // marked: the moment from which on it is deleted
}

// SweptFile is a file that an interrupted run left.
type SweptFile struct {
	Store      string  `json:"store"`
	Key        string  `json:"key"`
	Bytes      int64   `json:"bytes"`
	AgeSeconds float64 `json:"age_seconds"`
	Error      string  `json:"error,omitempty"`
}

// ExpiryRecords describes the old records of one kind in one store.
type ExpiryRecords struct {
	Store   string    `json:"store"`
	Kind    string    `json:"kind"`
	Count   int       `json:"count"`
	Removed int       `json:"removed"`
	Oldest  time.Time `json:"oldest"`
	Newest  time.Time `json:"newest"`
	Error   string    `json:"error,omitempty"`
}

// NewExpiryReport returns the report about a call of [backup.Expire].
func NewExpiryReport(result Expiry, dryRun bool) ExpiryReport {
	report := ExpiryReport{dryRun, []ExpiryBackup{}, []SweptFile{}, byKind(result.Records), result.Unusual, result.Changes}
	for _, v := range result.Verdicts {
		s := v.Snapshot
		report.Backups = append(report.Backups, ExpiryBackup{v.Store, s.ID, s.Line, s.Revision, s.Time, v.Keep, v.Reasons,
			v.Deleted, v.Locked, errorText(v.Err), v.DeleteAt})
	}
	for _, l := range result.Swept {
		report.Swept = append(report.Swept, SweptFile{l.Store, l.Key, l.Bytes, l.Age.Seconds(), errorText(l.Err)})
	}
	return report
}

// byKind counts records by store and kind.
func byKind(all []Records) []ExpiryRecords {
	rows := []ExpiryRecords{}
	for _, in := range all {
		of := map[string]*ExpiryRecords{}
		for _, r := range in.Runs {
			row := of[r.Kind]
			if row == nil {
				row = &ExpiryRecords{Store: in.Store, Kind: r.Kind, Oldest: r.Started}
				of[r.Kind] = row
				if in.Err != nil {
					row.Error = in.Err.Error()
				}
			}
			row.Count++
			row.Newest = r.Started
		}
		for _, r := range in.Removed {
			of[r.Kind].Removed++
		}
		for _, kind := range slices.Sorted(maps.Keys(of)) {
			rows = append(rows, *of[kind])
		}
	}
	return rows
}

// errorText returns the text of an error, or "".
func errorText(err error) string {
	if err == nil {
		return ""
	}
	return err.Error()
}

// Leaving returns how many backups no rule keeps in at least one store.
func (r ExpiryReport) Leaving() int {
	ids := map[string]bool{}
	for _, b := range r.Backups {
		if !b.Keep {
			ids[b.ID] = true
		}
	}
	return len(ids)
}

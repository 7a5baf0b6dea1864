package deletion

import (
	"context"
	"encoding/json"
	"time"

	"github.com/requorum/requorum/storage/catalog"
)

// recordKind is the kind of the records with which a person acknowledges mass deletions.
const recordKind = "deletion"

// Records reads the records of runs, as a repository does.
type Records interface {
	// RunsOf returns what the stores have that answer. The others make an error beside the result.
	RunsOf(ctx context.Context, kind string, since time.Time) ([]catalog.Run, error)
}

// acknowledgement is the detail of such a record.
type acknowledgement struct {
	Line     string `json:"line"`
	Revision int64  `json:"revision"`
}

// Acknowledgement returns the record that closes the mass deletions of a line up to a revision.
func Acknowledgement(line string, revision int64, by catalog.Acknowledgement) catalog.Run {
	detail, _ := json.Marshal(acknowledgement{line, revision}) // a text and a number
	return catalog.Run{ID: by.Run, Kind: recordKind, Outcome: "acknowledged", Cluster: by.Cluster, Host: by.Host,
		User: by.User, Started: by.Time, Detail: detail}
}

// ReadAcknowledged returns the highest revision of a line that was acknowledged since a time, or 0.
func ReadAcknowledged(ctx context.Context, records Records, line string, since time.Time) (revision int64) {
	runs, _ := records.RunsOf(ctx, recordKind, since) // without its record, a deletion stays open
	for _, run := range runs {
		var a acknowledgement
		if json.Unmarshal(run.Detail, &a) == nil && a.Line == line {
			revision = max(revision, a.Revision)
		}
	}
	return revision
}

// Acknowledged returns the revision up to which a person has acknowledged deletions, or 0.
func (h *History) Acknowledged() int64 { return h.detector.acknowledged }

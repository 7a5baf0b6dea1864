package decide

import (
	"fmt"
	"time"
)

// A Deletion is a mass deletion that is still open. Keys under leases are not counted.
type Deletion struct {
	Time    time.Time `json:"time"`    // by when it had happened; zero if that is unknown
	Deleted int64     `json:"deleted"` // keys
	Of      int64     `json:"of"`      // the keys just before it
	Prefix  string    `json:"prefix"`  // that all deleted keys share; it can be empty
	Before  int64     `json:"before"`  // the last revision before it that can be restored
	Ref     string    `json:"ref"`     // the value of --at for that revision
}

func (d Deletion) String() string {
	text := fmt.Sprintf("%d of %d keys were deleted", d.Deleted, d.Of)
	if d.Prefix != "" {
		text += fmt.Sprintf(" below %q", d.Prefix)
	}
	text += fmt.Sprint(" after revision ", d.Before)
	if !d.Time.IsZero() {
		text += ", by " + d.Time.UTC().Format(time.RFC3339)
	}
	return text
}

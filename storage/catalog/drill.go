package catalog

import (
	"fmt"
	"strings"
	"time"
)

// DrillsPrefix is where the reports of drills are.
const DrillsPrefix = "drills/"

// The files of a drill's report. The report exists when its JSON does, which is written last.
const (
	DrillJSON      = "json"
	DrillHTML      = "html"
	DrillSignature = "sig" // 64 bytes of ed25519 over the JSON
)

// DrillRecords is the kind of the records that drills leave among the runs of a cluster.
const DrillRecords = "drill"

// DrillFailed is the outcome that the record of a failed drill has.
const DrillFailed = "failed"

// Drill contains what the keys of a report have: id and time.
type Drill struct {
	ID   string
	Time time.Time // when it started, UTC; in keys in whole seconds
}

// Key returns the key of one file of the report.
func (d Drill) Key(file string) string {
	return DrillsPrefix + formatTime(d.Time) + "-" + d.ID + "." + file
}

// Check returns an error unless d makes valid keys.
func (d Drill) Check() error {
	if err := CheckID(KindDrill, d.ID); err != nil {
		return err
	}
	if got, _, ok := ParseDrillKey(d.Key(DrillJSON)); !ok || got.ID != d.ID {
		return fmt.Errorf("drill %s: %q is not a valid key", d.ID, d.Key(DrillJSON))
	}
	return nil
}

// ParseDrillKey takes a key below [DrillsPrefix] apart.
func ParseDrillKey(key string) (d Drill, file string, ok bool) {
	rest, found := strings.CutPrefix(key, DrillsPrefix)
	if !found || len(rest) <= len(TimeLayout) || rest[len(TimeLayout)] != '-' {
		return Drill{}, "", false
	}
	if d.Time, ok = parseTime(rest[:len(TimeLayout)]); !ok {
		return Drill{}, "", false
	}
	d.ID, file, ok = strings.Cut(rest[len(TimeLayout)+1:], ".")
	if !ok || CheckID(KindDrill, d.ID) != nil || file != DrillJSON && file != DrillHTML && file != DrillSignature {
		return Drill{}, "", false
	}
	return d, file, true
}

// FailureKey returns the key of the record of d as a drill that failed. The record has the reason.
func (d Drill) FailureKey() string {
	return RunKey(Run{ID: d.ID, Kind: DrillRecords, Outcome: DrillFailed, Started: d.Time})
}

// Rehearsal is the result of a drill for the restored backup: the backup restores, or its data is damaged. A drill that
// failed for another reason, such as an error of its machine, has no result for the backup.
type Rehearsal struct {
	Drill  // the zero one: no drill
	Failed bool
}

// Known reports whether there was a drill.
func (r Rehearsal) Known() bool { return r.ID != "" }

// newer returns the later of both results, or the failed one of the same second.
func (r Rehearsal) newer(o Rehearsal) Rehearsal {
	if !r.Known() || o.Time.After(r.Time) || o.Time.Equal(r.Time) && o.Failed && o.Known() {
		return o
	}
	return r
}

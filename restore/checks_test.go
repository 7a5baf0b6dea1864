package restore

import (
	"encoding/json"
	"slices"
	"testing"

	"github.com/requorum/requorum/internal/message"
)

func TestChecksKeepTheirShape(t *testing.T) {
	const stored = `[{"name":"quota","status":"ok","detail":"a"},{"name":"alarms","status":"warning","detail":"b"},` +
		`{"name":"flags","member":"m1","status":"unknown","detail":"c","partly_ok":true},` +
		`{"name":"host","member":"m2","status":"failed","detail":"no route; repair that"}]`

	var checks Checks
	if err := json.Unmarshal([]byte(stored), &checks); err != nil {
		t.Fatal(err)
	}
	want := []message.Severity{message.OK, message.Warning, message.UnknownSeverity, message.Critical}
	if !slices.EqualFunc(checks, want, func(f message.Finding, s message.Severity) bool { return f.Severity == s }) {
		t.Fatalf("read %#v, want the severities %q", checks, want)
	}

	checks[3].What, checks[3].Advice = "no route", "repair that"
	if again, err := json.Marshal(checks); err != nil || string(again) != stored {
		t.Errorf("wrote %s (%v), want %s", again, err, stored)
	}
}

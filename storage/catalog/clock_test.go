package catalog

import (
	"encoding/json"
	"reflect"
	"testing"
	"time"
)

// A manifest keeps the times on both sides of a step, because a moment near it has two meanings.
func TestMomentsKeepAStep(t *testing.T) {
	at := func(minutes int) time.Time { return testTime.Add(time.Duration(minutes) * time.Minute) }
	for _, wrong := range []int{-60, 60} {
		want := Moments{{at(0), 10}, {at(1), 11}, {at(wrong), 12}, {at(3), 13}, {at(4), 14}}
		var observed, stored Moments
		for _, m := range want[1:] {
			observed = observed.Add(m.Time, m.Revision)
		}
		text, err := json.Marshal(want[:1].Join(observed, 1, 14))
		if err != nil || json.Unmarshal(text, &stored) != nil || !reflect.DeepEqual(stored, want) {
			t.Errorf("stored %v, %v; want %v", stored, err, want)
		}
	}
}

func TestRetentionKeepsTheNewestState(t *testing.T) {
	now := date("2026-11-22T06:10:00Z")
	snaps := every(time.Hour, 3, now)
	newest := &snaps[2]
	newest.Time = now.AddDate(-1, 0, 0)
	newest.Modified = newest.Time

	for _, c := range []struct {
		policy  Policy
		current string
	}{
		{Policy{Within: 48 * time.Hour}, newest.Line},
		{Policy{Within: 48 * time.Hour}, "another"},
		{Policy{Last: 1, OldLines: 48 * time.Hour}, "another"},
	} {
		if d := c.policy.Decide(now, c.current, snaps)[0]; d.Snapshot.ID != newest.ID || !d.Keep {
			t.Errorf("%+v: the decision is %+v", c, d)
		}
	}
}

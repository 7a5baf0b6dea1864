package catalog

import (
	"errors"
	"fmt"
	"reflect"
	"strings"
	"testing"
	"time"
)

// TestMomentsStored fixes how moments are stored in manifests.
func TestMomentsStored(t *testing.T) {
	m := testManifest()
	m.Moments = Moments{{testTime.Add(-time.Minute), 80}, {testTime, 100}}
	b, err := m.Encode()
	if err != nil {
		t.Fatal(err)
	}
	want := fmt.Sprintf("  \"moments\": {\n    %q: 80,\n    %q: 100\n  },",
		testTime.Add(-time.Minute).Format(time.RFC3339),
		testTime.Format(time.RFC3339))
	if !strings.Contains(string(b), want) {
		t.Errorf("the manifest is\n%s\nwant in it\n%s", b, want)
	}
	got, err := ParseManifest(b)
	if err != nil || !reflect.DeepEqual(got, m) {
		t.Errorf("read %+v, %v", got, err)
	}
}

func TestMomentsAdd(t *testing.T) {
	var m Moments
	for i, revision := range []int64{5, 5, 5, 5, 6, 6, 6, 9} {
		m = m.Add(testTime.Add(time.Duration(i)*15*time.Second-time.Millisecond), revision)
	}
	m = m.Add(testTime.Add(time.Minute), 10) // the clock was corrected a little
	want := Moments{{testTime, 5}, {testTime.Add(45 * time.Second), 5}, {testTime.Add(60 * time.Second), 6},
		{testTime.Add(90 * time.Second), 6}, {testTime.Add(105 * time.Second), 9}}
	if !reflect.DeepEqual(m, want) {
		t.Errorf("got %v, want %v", m, want)
	}
	if m = m.Add(testTime.Add(time.Hour), 4); len(m) != 1 {
		t.Errorf("after the revision went back, the moments are %v", m)
	}
}

// TestMomentsInOneSecond fails if a backup hides what serve has seen in the same second.
func TestMomentsInOneSecond(t *testing.T) {
	later := testTime.Add(time.Minute)
	got := Moments{{testTime, 2}}.Join(Moments{{testTime, 3}, {later, 3}, {later, 4}}, 1, 4)
	if want := (Moments{{testTime, 3}, {later.Add(-time.Second), 3}, {later, 4}}); !reflect.DeepEqual(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}

// TestMomentsThin watches a busy cluster for a week. The distance between two moments stays below 2% of their age.
func TestMomentsThin(t *testing.T) {
	var m Moments
	for i := range 7 * 24 * 60 * 4 {
		m = m.Add(testTime.Add(time.Duration(i)*15*time.Second), int64(i))
	}
	if len(m) != maxMoments {
		t.Fatalf("%d moments are left, want %d", len(m), maxMoments)
	}
	newest := m[len(m)-1].Time
	for i := 1; i < len(m)-1; i++ {
		gap, age := m[i+1].Time.Sub(m[i].Time), newest.Sub(m[i].Time)
		if gap > 15*time.Second && gap > age/50 {
			t.Errorf("%s before the newest moment, the next one is %s away", age, gap)
		}
	}
}

// TestChoose names states by revision and by moment. Two backups of the current line follow two of an earlier one.
func TestChoose(t *testing.T) {
	at := func(minutes int) time.Time { return testTime.Add(time.Duration(minutes) * time.Minute) }
	lines := []Line{{Line: "l1", Time: at(0)}, {Line: "l2", Time: at(100)}}
	manifests := map[string]Manifest{
		"a": {CompactRevision: 5, Moments: Moments{{at(5), 8}, {at(10), 10}}},
		"b": {CompactRevision: 12, Moments: Moments{{at(10), 10}, {at(20), 15}, {at(30), 15}, {at(40), 18}}},
		"c": {CompactRevision: 1000, Moments: Moments{{at(102), 1002}, {at(105), 1005}}},
		"d": {CompactRevision: 1000, Moments: Moments{{at(110), 1010}, {at(115), 1020}}},
	}
	var snaps []Snapshot
	for i, s := range []Snapshot{{ID: "a", Line: "l1", Revision: 10, Time: at(10)},
		{ID: "b", Line: "l1", Revision: 20, Time: at(50)}, {ID: "c", Line: "l2", Revision: 1010, Time: at(110)},
		{ID: "d", Line: "l2", Revision: 1020, Time: at(120)}} {
		s.Committed = true
		snaps = append(snaps[:i:i], s)
	}
	read := func(s Snapshot) (Manifest, error) { return manifests[s.ID], nil }
	for _, c := range []struct {
		ref, backup string
		revision    int64
		past        bool
		note        string
	}{
		{"1005", "c", 1005, true, "exactly revision 1005, written between"},
		{"1010", "c", 1010, false, ""},
		{"2000", "d", 1020, false, "980 revisions before"},
		{"15", "b", 15, true, "before the last restore or rebuild, in line l1"},
		{"20", "b", 20, false, "before the last restore"},
		{"11", "", 0, false, "no good backup of line l2 is at or below revision 11"},
		{at(6).Format(time.RFC3339), "a", 8, true, "1m before the moment asked for"},
		{at(12).Format(time.RFC3339), "a", 10, false, "taken 2m before"}, // the next one has no later state
		{at(25).Format(time.RFC3339), "b", 15, true, "exactly the state at"},
		{at(44).Format(time.RFC3339), "b", 18, true, "the cluster went on to revision 20"},
		{at(101).Format(time.RFC3339), "b", 20, false, "in line l1"},
		{at(104).Format(time.RFC3339), "c", 1002, true, "between " + at(102).Format(time.RFC3339) + " and " +
			at(105).Format(time.RFC3339) + ", the cluster went on to revision 1005"},
		// nothing was written until the backup
		{at(117).Format(time.RFC3339), "d", 1020, false, "exactly the state at"},
		{at(130).Format(time.RFC3339), "d", 1020, false, "taken 10m before"},
	} {
		got, err := Choose(lines, snaps, c.ref, at(200), read)
		text := got.Note
		if err != nil {
			text = err.Error()
		}
		if got.Backup.ID != c.backup || got.Revision != c.revision || (got.Past != nil) != c.past ||
			!strings.Contains(text, c.note) {
			t.Errorf("%s: revision %d of %q, past %t: %s; want %+v", c.ref, got.Revision, got.Backup.ID,
				got.Past != nil,
				text, c)
		}
	}
	// Without the manifest of a later backup, the last backup before the moment is used. A revision needs it.
	unread := func(Snapshot) (Manifest, error) { return Manifest{}, errors.New("no answer") }
	if got, err := Choose(lines, snaps, at(25).Format(time.RFC3339), at(200), unread); err != nil ||
		got.Backup.ID != "a" || !strings.Contains(got.Note, "no answer") {
		t.Errorf("got %+v, %v", got, err)
	}
	if got, err := Choose(lines, snaps, "1005", at(200), unread); err == nil {
		t.Errorf("an unreadable manifest gives %+v", got)
	}
}

package interim

import (
	"errors"
	"slices"
	"testing"
	"time"

	"github.com/requorum/requorum/internal/history/lineage"
	"github.com/requorum/requorum/storage/catalog"
)

var seenLog = lineage.Log{ClusterID: "c1", Change: 9, ChangeSum: 1}

// newPlan returns a plan that has seen the disks of two of three members, at revision 10.
func newPlan() Plan {
	return Plan{Disks: map[string]lineage.Log{"m1": seenLog, "m2": seenLog}, Revision: 10, Voters: 3,
		SourceTime: time.Date(2026, 1, 1, 12, 0, 0, 0, time.UTC)}
}

// The outcomes without a witness.
const (
	excluded Place = "excluded"
	doubted  Place = "doubted"
)

func outcomeOf(w Writes) Place {
	switch {
	case w.Witness != nil:
		return w.Witness.Place
	case w.Doubt != nil:
		return doubted
	}
	return excluded
}

// A later version can describe the same damage in other words.
func TestRewordedDamageIsUnchanged(t *testing.T) {
	seen := lineage.Log{Index: 12, Change: 9, ChangeSum: 1, Damage: "torn"}
	plan := Plan{Disks: map[string]lineage.Log{"m1": seen}}

	now := lineage.Disk{Name: "m1", Log: seen}
	now.Log.Damage = "it ends within an entry"
	if !plan.isUnchanged(now) {
		t.Error("other words count as a change of the disk")
	}

	now.Log.Index--
	if plan.isUnchanged(now) {
		t.Error("damage at another place counts as unchanged")
	}
}

// The disk of m1 is unchanged. Each case has one more disk.
func TestFindWritesOnDisks(t *testing.T) {
	for _, c := range []struct {
		name, member string
		revision     int64
		log          lineage.Log
		want         Place
	}{
		{"unchanged", "m2", 10, seenLog, excluded},
		{"only an election", "m2", 10, lineage.Log{Term: 7, Index: 20, Change: 9, ChangeSum: 1}, excluded},
		{"the database has caught up", "m2", 11, seenLog, excluded},
		{"a later change", "m2", 10, lineage.Log{Change: 10, ChangeSum: 1}, InLog},
		{"an earlier change", "m2", 8, lineage.Log{Change: 7, ChangeSum: 1}, InLog},
		{"another log of the same length", "m2", 10, lineage.Log{Change: 9, ChangeSum: 2}, InLog},
		{"a damaged log", "m2", 10, lineage.Log{Change: 9, ChangeSum: 1, Damage: "torn"}, doubted},
		{"a damaged log and a higher revision", "m2", 11, lineage.Log{Change: 9, ChangeSum: 1, Damage: "torn"}, InDatabase},
		{"a log without changes and a higher revision", "m2", 11, lineage.Log{}, InDatabase},
		{"another cluster", "m2", 2, lineage.Log{ClusterID: "c2"}, InDatabase},
		{"another cluster that is empty", "m2", 1, lineage.Log{ClusterID: "c2"}, doubted},
		{"an unseen log", "m3", 10, seenLog, InLog},
		{"an unseen database", "m3", 2, lineage.Log{}, InDatabase},
		{"an unseen disk that is empty", "m3", 1, lineage.Log{}, doubted},
	} {
		disks := []lineage.Disk{{Name: "m1", Revision: 10, Log: seenLog}, {Name: c.member, Revision: c.revision, Log: c.log}}
		isListed := false
		got, err := FindWrites(newPlan(), disks, func() (Stored, error) {
			isListed = true
			return Stored{}, nil
		})

		if outcomeOf(got) != c.want || err != nil {
			t.Errorf("%s: got %s, %v; want %s", c.name, outcomeOf(got), err, c.want)
		}
		if isListed != (c.want == doubted) {
			t.Errorf("%s: the stores were listed: %t", c.name, isListed)
		}
	}
}

// No disk is left.
func TestFindWritesInStores(t *testing.T) {
	plan, resumed, copying := newPlan(), newPlan(), newPlan()
	resumed.IsResumed, copying.IsCopy = true, true
	backup := func(revision int64, afterSource time.Duration) Stored {
		return Stored{Backups: []catalog.Snapshot{{ID: "b1", Revision: revision, Time: plan.SourceTime.Add(afterSource)}}}
	}

	for _, c := range []struct {
		name   string
		plan   Plan
		stored Stored
		want   Place
	}{
		{"nothing new", plan, Stored{}, doubted},
		{"a silent store", plan, Stored{Silent: []string{"main"}}, doubted},
		{"an earlier backup", plan, backup(9, -time.Hour), doubted},
		{"a backup of the same revision", plan, backup(10, -time.Hour), InBackup},
		{"a backup of the same time", plan, backup(2, 0), InBackup},
		{"a later backup that is empty", plan, backup(1, time.Hour), doubted},
		{"known changes", plan, Stored{StreamEnds: []int64{10}}, doubted},
		{"later changes", plan, Stored{StreamEnds: []int64{10, 11}}, InCapture},
		{"a resumed run", resumed, backup(20, time.Hour), doubted},
		{"a copy of another cluster", copying, backup(20, time.Hour), excluded},
	} {
		got, err := FindWrites(c.plan, nil, func() (Stored, error) { return c.stored, nil })
		if outcomeOf(got) != c.want || err != nil {
			t.Errorf("%s: got %s, %v; want %s", c.name, outcomeOf(got), err, c.want)
		}
		if got.Doubt != nil && !slices.Equal(got.Doubt.SilentStores, c.stored.Silent) {
			t.Errorf("%s: the silent stores are %v", c.name, got.Doubt.SilentStores)
		}
	}

	_, err := FindWrites(plan, nil, func() (Stored, error) { return Stored{}, errAsked })
	if !errors.Is(err, errAsked) {
		t.Errorf("a failed listing returns %v", err)
	}
}

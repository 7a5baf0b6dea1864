package restore

import (
	"strings"
	"testing"
	"time"

	"github.com/requorum/requorum/internal/history"
	"github.com/requorum/requorum/restore/hostapi"
	"github.com/requorum/requorum/storage/catalog"
)

// A cluster at rest keeps its revision from backup to backup: the one that was taken before the chosen one is the older
// one.
func TestCandidatesAtOneRevision(t *testing.T) {
	at := time.Date(2026, 11, 22, 5, 55, 0, 0, time.UTC)
	snap := func(id string, revision int64, minute int) catalog.Snapshot {
		return catalog.Snapshot{Line: "l1", ID: id, Revision: revision,
			Time:   at.Add(time.Duration(minute) * time.Minute),
			Stores: []string{"main"}}
	}
	snaps := []catalog.Snapshot{snap("b1", 22, 0), snap("b2", 23, 1), snap("b3", 23, 2), snap("b4", 23, 3),
		snap("same second", 23, 2)}
	why := map[string]string{}
	for _, c := range listCandidates([]catalog.Line{{Line: "l1", Time: at}}, snaps, snaps[2]) {
		why[c.ID] = c.Why
	}
	for id, want := range map[string]string{"b1": "older", "b2": "older", "b3": "chosen", "same second": "older",
		"b4": "newer than what was asked for"} {
		if why[id] != want {
			t.Errorf("%s is %q, want %q", id, why[id], want)
		}
	}
}

// The line of an empty restart has the cluster id of the line before. A disk that was not lost is not of this line.
func TestLineOfSurvivor(t *testing.T) {
	h := &storedHistory{
		Lines: []catalog.Line{{Line: "full", ClusterID: "1"}, {Line: "empty", ClusterID: "1", Empty: true}},
		Snaps: []catalog.Snapshot{{Line: "full", Revision: 50}, {Line: "empty", Revision: 3}},
	}
	for revision, want := range map[int64]string{4: "empty", 50: "full", 60: "full"} {
		if got := h.lineOf(history.Disk{Log: history.RaftLog{ClusterID: "1"}, Revision: revision}); got != want {
			t.Errorf("a disk at revision %d is of line %q, want %q", revision, got, want)
		}
	}
}

// An etcd that was started empty can pass the revision of the disk that it has left behind.
func TestLineOfPassedSurvivor(t *testing.T) {
	restart := time.Date(2026, 1, 2, 3, 0, 0, 0, time.UTC)
	h := &storedHistory{
		Lines: []catalog.Line{{Line: "full", ClusterID: "1"}, {Line: "empty", ClusterID: "1", Empty: true, Time: restart}},
		Snaps: []catalog.Snapshot{{Line: "full", Revision: 50}, {Line: "empty", Revision: 90}},
	}
	for _, test := range []struct {
		revision int64
		written  time.Duration
		want     string
	}{{60, -time.Minute, "full"}, {60, time.Minute, "empty"}, {90, -time.Minute, "empty"}, {40, -time.Minute, "empty"}} {
		disk := history.Disk{Log: history.RaftLog{ClusterID: "1", Written: restart.Add(test.written)},
			Revision: test.revision}
		if got := h.lineOf(disk); got != test.want {
			t.Errorf("%+v: the disk is of line %q", test, got)
		}
	}
}

// Writes that the source lacks can be later than the last one that the plan has seen.
func TestLaterWritesProveNoRPO(t *testing.T) {
	at := time.Now()
	p := Plan{Started: at.Add(time.Minute), Source: Source{Kind: "survivor", Time: at},
		Effect: &history.RestoreEffect{Later: "x"}}
	p.LastServed.Time, p.LastServed.Kind = at.Add(time.Millisecond), MomentLastWrite
	if until, basis := p.lostUntil(); !until.Equal(p.Started) {
		t.Errorf("writes can be lost until %v (%s)", until, basis)
	}
}

// A member that was started empty has forgotten what it had acknowledged, so it is no witness for RPO 0.
func TestEmptyMemberClosesNoGap(t *testing.T) {
	r := restorationOf(&Options{Members: make([]hostapi.Placed, 3)})
	for revision, wantGap := range map[int64]bool{1: true, 5: false} {
		if gap := r.disks.describeGap([]history.Disk{{Revision: 8}, {Revision: revision}}); (gap != "") != wantGap {
			t.Errorf("beside revision %d, the gap is %q", revision, gap)
		}
	}
	p := Plan{Source: Source{Kind: "survivor"}, Members: []hostapi.Member{{Name: "m1"}, {Name: "m2"}},
		Without: []string{"m3"},
		Disks:   map[string]hostapi.RaftLog{"m1": {DBRevision: 8}, "m2": {DBRevision: 8}}}
	if _, basis := p.lostUntil(); !strings.Contains(basis, "unless m3, whose data was not read") {
		t.Errorf("the basis of the RPO is %q", basis)
	}
}

// Two members have started empty, and serve. Their disks show all that has changed since the plan.
func TestIdleClusterHidesNoChange(t *testing.T) {
	old, empty := hostapi.RaftLog{ClusterID: "1", Change: 900, DBRevision: 800},
		hostapi.RaftLog{ClusterID: "2", Change: 9, DBRevision: 5}
	p := Plan{Disks: map[string]hostapi.RaftLog{"m1": old, "m2": empty, "m3": empty}}
	written := history.RaftLog{ClusterID: "2", Change: 12}
	disks := []history.Disk{{Name: "m1", Log: history.RaftLog(old)}, {Name: "m2", Log: written},
		{Name: "m3", Log: written}}
	if active, planned := p.withoutIdleClusters(disks); planned != 5 || history.DescribeGap(active, 3) != "" {
		t.Errorf("changes are searched after revision %d on %+v", planned, active)
	}
	disks[0].Log.Change++
	if active, _ := p.withoutIdleClusters(disks); history.DescribeGap(active, 3) == "" {
		t.Error("both clusters have changed, and no doubt is left")
	}
}

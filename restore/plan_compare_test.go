package restore

import (
	"testing"
	"time"

	"github.com/requorum/requorum/internal/history"
	"github.com/requorum/requorum/restore/hostapi"
	"github.com/requorum/requorum/storage/catalog"
)

func TestLaterBackupOfTheSameSecond(t *testing.T) {
	at := time.Date(2026, 12, 1, 12, 0, 0, 0, time.UTC)
	h := &storedHistory{Snaps: []catalog.Snapshot{{ID: "b1", Time: at, Revision: 2}, {ID: "b2", Time: at, Revision: 3}}}
	if got := h.newestBackup(&databaseSource{}).ID; got != "b2" {
		t.Errorf("after revision 2: %q", got)
	}
}

// A later backup of a slow member must not hide the writes that only an earlier backup has.
func TestLaterBackupWithALowerRevision(t *testing.T) {
	at := time.Date(2026, 12, 1, 12, 0, 0, 0, time.UTC)
	h := &storedHistory{Snaps: []catalog.Snapshot{{ID: "b1", Time: at, Revision: 3},
		{ID: "b2", Time: at.Add(time.Minute), Revision: 2}}}
	if got := h.newestBackup(&databaseSource{}).ID; got != "b1" {
		t.Errorf("the newest backup is %q, want b1", got)
	}
}

// Agents trust a complete source to be the latest state.
func TestFailedComparisonProvesNothing(t *testing.T) {
	if p := (Plan{Effect: &history.RestoreEffect{Unknown: "the disk could not be fetched"}}); p.isComplete() {
		t.Error("the source counts as complete")
	}
}

func TestRevertedDisksProveNothing(t *testing.T) {
	for revision, want := range map[int64]bool{1: false, 20: false, 50: true} {
		p := Plan{Source: Source{Kind: "store", Revision: 50}, Effect: &history.RestoreEffect{},
			Disks: map[string]hostapi.RaftLog{"m1": {DBRevision: revision}}}
		if got := p.isComplete(); got != want {
			t.Errorf("beside a disk at revision %d, the source counts as complete: %t", revision, got)
		}
	}
}

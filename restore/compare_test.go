package restore

import (
	"testing"
	"time"

	"github.com/requorum/requorum/storage/catalog"
)

func TestLaterBackupOfTheSameSecond(t *testing.T) {
	at := time.Date(2026, 12, 1, 12, 0, 0, 0, time.UTC)
	h := &storedHistory{snaps: []catalog.Snapshot{{ID: "b1", Time: at, Revision: 2}, {ID: "b2", Time: at, Revision: 3}}}
	if got := h.newestBackup(&databaseSource{}).ID; got != "b2" {
		t.Errorf("after revision 2: %q", got)
	}
}

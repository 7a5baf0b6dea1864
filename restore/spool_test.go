package restore

import (
	"log/slog"
	"os"
	"testing"
)

// A killed rollback of an earlier version has left a database in plain text, without a lock.
func TestSweepRemovesParts(t *testing.T) {
	dir := t.TempDir()
	if err := os.WriteFile(spoolFile(dir, "r1", "part"), nil, 0o600); err != nil {
		t.Fatal(err)
	}
	Sweep(dir, slog.New(slog.DiscardHandler))
	if left, err := os.ReadDir(dir); len(left) > 0 || err != nil {
		t.Errorf("the spool has %v, %v", left, err)
	}
}

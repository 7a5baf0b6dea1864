package check

import (
	"context"
	"strings"
	"testing"

	"github.com/requorum/requorum/internal/diagnosis"
	"github.com/requorum/requorum/restore"
	"github.com/requorum/requorum/restore/hostapi"
)

// While all members serve, a full disk on this machine is a problem, and the disks of the others are named as unseen.
func TestFreeSpaceWithoutLogin(t *testing.T) {
	c := &Result{Members: []Member{{Name: "m1", Healthy: true}, {Name: "m2", Healthy: true}}}
	c.Facts = diagnosis.Facts{Cluster: "dcs",
		Members: []diagnosis.Member{{Name: "m1", Answer: diagnosis.Serves}, {Name: "m2", Answer: diagnosis.Serves}}}
	dir := t.TempDir()
	r := &restore.Restorer{}
	r.Members = []hostapi.Placed{{Name: "m1", Host: hostapi.HostLocal, DataDir: dir},
		{Name: "m2", Host: "ssh://m2", DataDir: dir}}
	target := Target{Name: "dcs", Restorer: func(context.Context) (*restore.Restorer, error) { return r, nil }}
	target.addFreeSpace(t.Context(), c)
	local := c.Facts.Members[0].Machine
	if local == nil || !strings.Contains(c.NeverSeen, " of m2 (") || c.Unseen != "" {
		t.Fatalf("seen: %+v; not seen: %s", local, c.NeverSeen)
	}
	*local.Free = 0
	found := Round{Survey: three(nil), Facts: c.Facts}.Judge(Thresholds{}).Observed
	if len(found) != 1 || found[0].Name != ProblemDiskFull || !strings.Contains(found[0].What, dir) {
		t.Errorf("the problems are %+v", found)
	}
}

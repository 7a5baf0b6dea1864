package check

import (
	"testing"

	"github.com/requorum/requorum/restore"
)

func TestKindOfAnOmission(t *testing.T) {
	for _, report := range []restore.Report{
		{Partly: []string{"in other words"}, PartlyKinds: []string{"no_first_backup"}},
		{Partly: []string{"the first backup of the new cluster failed: as an earlier version has recorded it"}},
	} {
		if got := readOmissions(report); len(got) != 1 || got[0].kind != noFirstBackup {
			t.Errorf("%q is read as %v", report.Partly, got)
		}
	}
}

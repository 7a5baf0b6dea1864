package check

import (
	"strings"

	"github.com/requorum/requorum/restore"
)

// An omission is something that a restore or rollback has not done.
type omission struct {
	kind omissionKind
	what string // for a person
}

// An omissionKind determines which later work makes up for an omission.
type omissionKind string

// The values of [restore.Report].PartlyKinds.
const (
	otherOmission  omissionKind = "other"    // only an acknowledgement ends it
	membersLeftOut omissionKind = "left_out" // those of Report.Without
	noFirstBackup  omissionKind = "no_first_backup"
	leftDown       omissionKind = "down" // only a serving cluster has a later backup
)

// readOmissions decodes [restore.Report].Partly. Records of earlier versions have sentences without kinds, so the
// beginnings of these sentences are a part of the stored format. The oldest records have only Without.
func readOmissions(report restore.Report) (all []omission) {
	leftOut := strings.Join(report.Without, ", ") + " left out"
	if len(report.Partly) == 0 && len(report.Without) > 0 {
		return []omission{{membersLeftOut, leftOut}}
	}
	for i, what := range report.Partly {
		kind := otherOmission
		switch {
		case i < len(report.PartlyKinds):
			kind = omissionKind(report.PartlyKinds[i])
		case strings.HasPrefix(what, leftOut):
			kind = membersLeftOut
		case strings.HasPrefix(what, restore.NoFirstBackup):
			kind = noFirstBackup
		}
		all = append(all, omission{kind, what})
	}
	return all
}

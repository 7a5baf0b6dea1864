package unproven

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
type omissionKind int

const (
	otherOmission  omissionKind = iota // only an acknowledgement ends it
	membersLeftOut                     // all of Report.Without
	noFirstBackup
)

// readOmissions decodes [restore.Report].Partly. Records store each omission as a sentence without a kind, so the
// beginnings of these sentences are a part of the stored format. The oldest records have only Without.
func readOmissions(report restore.Report) (all []omission) {
	leftOut := strings.Join(report.Without, ", ") + " left out"
	if len(report.Partly) == 0 && len(report.Without) > 0 {
		return []omission{{membersLeftOut, leftOut}}
	}
	for _, what := range report.Partly {
		kind := otherOmission
		switch {
		case strings.HasPrefix(what, leftOut):
			kind = membersLeftOut
		case strings.HasPrefix(what, restore.NoFirstBackup):
			kind = noFirstBackup
		}
		all = append(all, omission{kind, what})
	}
	return all
}

package check

import (
	"strings"

	"github.com/requorum/requorum/internal/message"
	"github.com/requorum/requorum/restore"
)

// An omission is something that a restore or rollback has not done.
type omission struct {
	kind omissionKind
	what string // for a person
}

// An omissionKind determines which later work makes up for an omission.
type omissionKind string

// Values of [restore.Report].PartlyKinds. Only an acknowledgement ends an omission of another kind.
const (
	membersLeftOut  omissionKind = "left_out" // those of Report.Without
	noFirstBackup   omissionKind = "no_first_backup"
	leftDown        omissionKind = "down"  // only a serving cluster has a later backup
	notInEveryStore omissionKind = "store" // a line, a record or the end of a hold
)

// readOmissions decodes [restore.Report].Partly. Records of earlier versions have sentences without kinds, and the
// oldest records have only Without.
func readOmissions(report restore.Report) (all []omission) {
	if len(report.Partly) == 0 && len(report.Without) > 0 {
		return []omission{{membersLeftOut, strings.Join(report.Without, ", ") + " left out"}}
	}

	for i, what := range report.Partly {
		var kind string
		if i < len(report.PartlyKinds) {
			kind = report.PartlyKinds[i]
		} else {
			kind = message.OmissionKind(what, report.Without)
		}
		all = append(all, omission{omissionKind(kind), what})
	}
	return all
}

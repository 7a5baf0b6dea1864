package stories

import (
	"fmt"
	"slices"
	"strings"
)

// A comparison is one way in which an invariant can fail. The stories count how often each is reached, because a judge
// whose conditions are never true would pass for ever.
type comparison struct {
	invariant int
	seed      int // of a fixed story that is sure to reach it
	violation string
}

var comparisons []*comparison

func define(invariant, seed int, violation string) *comparison {
	c := &comparison{invariant, seed, violation}
	comparisons = append(comparisons, c)
	return c
}

var (
	destroysWrite       = define(1, tourOfOutages, "the last copy of a write is destroyed")
	destroysCaptured    = define(1, tourOfCapture, "the last copy of a captured write is destroyed")
	deletesProtected    = define(1, tourOfOutages, "a protected backup is deleted")
	hidesSaved          = define(1, tourOfOutages, "list does not show a saved data dir")
	misreadsSaved       = define(1, tourOfOutages, "get does not read a saved data dir")
	overwritesForGood   = define(1, tourOfOutages, "a value is destroyed without a command that undoes it")
	undoesWrongly       = define(1, tourOfOutages, "the offered command does not undo restore-keys")
	copiesWithoutChange = define(1, tourOfCapture, "a copy lacks captured changes")

	leavesDown          = define(2, tourOfOutages, "the restored cluster does not serve")
	installsOtherState  = define(2, tourOfOutages, "another state is installed than the named one")
	choosesEmptyRestart = define(2, tourOfDoubts, "the history of an empty restart is chosen")
	choosesBlankDisk    = define(2, tourOfOutages, "a disk is chosen that was started empty")
	choosesClone        = define(2, 30013, "the writes of a clone are installed without a question")
	installsForeign     = define(2, tourOfDoubts, "data of another cluster is installed")
	deniesLoss          = define(2, tourOfOutages, "no loss is reported, and readable changes are lost")
	deniesLossUnseen    = define(2, tourOfOutages, "no loss is reported without a witness")
	reportsZeroRPO      = define(2, tourOfOutages, "the RPO is 0, and readable changes are lost")
	miscountsRemoved    = define(2, tourOfOutages, "the number of removed keys is wrong")
	omitsUntilStop      = define(2, tourOfOutages, "the plan for a serving cluster omits the writes until the stop")
	takesEmptyPrefix    = define(2, tourOfOutages, "an empty prefix is taken for all keys")
	omitsNamedKey       = define(2, tourOfOutages, "the named key is not put back")
	putsOtherKeysBack   = define(2, tourOfOutages, "other keys are put back than the named ones")
	rollsBackElsewhere  = define(2, tourOfOutages, "a state is installed that no old data dir has")
	dropsWrites         = define(2, tourOfOutages, "changes are dropped without --discard-writes")
	replacesWrongly     = define(2, tourOfMembers, "the replaced member lacks the cluster's state")
	storesOtherState    = define(2, tourOfOutages, "the backup has another state than the cluster")

	replacesServing  = define(3, tourOfOutages, "a serving cluster is replaced")
	replacesReturned = define(3, tourOfDoubts, "a cluster is replaced that began to serve after the plan")

	panics             = define(4, tourOfOutages, "the command panics")
	printsNoJSON       = define(4, tourOfOutages, "the output is not JSON")
	refusesWithoutWay  = define(4, tourOfOutages, "a refusal names no flag or command")
	offersUsageError   = define(4, tourOfOutages, "the first offered command is a usage error")
	leavesMemberDown   = define(4, tourOfMembers, "a member does not serve after a repair")
	missesEmptyRestart = define(4, tourOfDoubts, "check is not critical after an empty restart")
	missesDivergence   = define(4, tourOfMembers, "check is not critical although members have different data")
	advisesTooLong     = define(4, tourOfDoubts, "the offered commands do not lead to a serving cluster")
	advisesNothing     = define(4, tourOfDoubts, "no command is offered for a cluster that does not serve its data")
	endsUnasked        = define(4, tourOfCapture, "serve ends without a signal")
	keepsAcknowledged  = define(4, 30001, "check is not OK after missed writes were acknowledged")
	missesClonedChange = define(4, 30010, "check is not critical although a clone has stored changes")
	missesClonedBackup = define(4, 30012, "check does not name a clone that has stored a backup")
	guessesMachine     = define(4, 30014, "a restore does not ask which of two machines had this cluster")
	warnsOfRename      = define(4, 30015, "check is not OK after a rename")

	failsAfterPlainLoss = define(5, tourOfOutages, "restore --yes fails after a plain loss")
	stopsAtAcknowledged = define(5, 30009, "an acknowledged deletion stops a restore")

	offersFailure    = define(6, tourOfDoubts, "the first offered command fails")
	offersWorseFirst = define(6, tourOfDoubts, "the first offered command loses more than another")
	offersLoss       = define(6, 30008, "the offered commands lose writes that can be read")

	forgetsWrites = define(7, tourOfOutages, "the verdict is OK, and the cluster lacks stored writes")

	breaksPromise  = define(8, tourOfOutages, "check is OK, and then repair --yes fails")
	offersNoEnd    = define(8, 30016, "check offers no command that ends its problem")
	warnsOfPutBack = define(8, 30017, "check is not OK although the keys that were put back are stored")
)

// compare counts a comparison, and records its violation with the details. It returns isViolated.
func (s *story) compare(c *comparison, isViolated bool, format string, args ...any) bool {
	s.reached[c]++
	if isViolated {
		kind := fmt.Sprintf("invariant %d, %s: %s", c.invariant, s.lastCommand, c.violation)
		s.comment("VIOLATION of " + kind + "\n" + fmt.Sprintf(format, args...))
		if !slices.Contains(s.violations, kind) {
			s.violations = append(s.violations, kind)
		}
	}
	return isViolated
}

// A tally has how often each comparison was reached.
type tally map[*comparison]int

func (reached tally) String() string {
	var b strings.Builder
	b.WriteString("comparisons  invariant  violation\n")
	for _, c := range comparisons {
		fmt.Fprintf(&b, "%11d  %9d  %s\n", reached[c], c.invariant, c.violation)
	}
	return b.String()
}

// missedBy returns the violations of the comparisons that name a seed, and were never reached.
func (reached tally) missedBy(seed int) (missed []string) {
	for _, c := range comparisons {
		if c.seed == seed && reached[c] == 0 {
			missed = append(missed, c.violation)
		}
	}
	return missed
}

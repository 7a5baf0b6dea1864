package decide

import (
	"fmt"
	"strings"
)

// OldDirs are the data dirs that a run has kept, and that runs prune is about to remove.
type OldDirs struct {
	Run       string
	CanReturn bool     // a rollback can bring them back
	Unproven  string   // what the run has left open, or ""
	Unsaved   []string // for each dir that cannot be saved: what only it has, and the cause
}

const noWayBack = "there is no way back afterwards"

func findUnprovenRun(f Facts, r Request) []Finding {
	dirs := f.OldDirs
	if dirs.Unproven == "" {
		return nil
	}
	found := Finding{
		What:    fmt.Sprintf("run %s, whose old data dirs are to be removed, did not end well: %s", dirs.Run, dirs.Unproven),
		Risk:    noWayBack,
		answers: allowIf("the cluster and its clients work", "the rollback of run "+dirs.Run, unproven.flag()),
	}
	if dirs.CanReturn {
		found.Risk += "; as long as the dirs exist, this returns to them: " + r.mention(r.Command("rollback", dirs.Run))
	}
	return []Finding{found}
}

func findUnsavedDirs(f Facts, _ Request) []Finding {
	dirs := f.OldDirs
	if len(dirs.Unsaved) == 0 {
		return nil
	}
	return []Finding{{
		What: fmt.Sprintf("the old data dirs of run %s may have writes that no backup has: %s", dirs.Run,
			strings.Join(dirs.Unsaved, "; ")),
		Risk:    noWayBack + "; if you can remove the cause, repeat the command without a flag",
		answers: allow(discardWrites.flag(), "", "what only these dirs have"),
	}}
}

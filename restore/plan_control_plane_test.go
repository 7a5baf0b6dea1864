package restore

import (
	"testing"

	"github.com/requorum/requorum/storage/catalog"
)

// restore-files passes its --at on to the restore. The id of the backup alone would lose the captured changes.
func TestFilesAreOfTheWholeState(t *testing.T) {
	for at, want := range map[string]string{"": "", "latest": "b1@9"} {
		pl := &planner{call: &call{Options: &Options{}, At: at}}
		if got := pl.refForFiles(Source{ID: "b1", Revision: 9, Captured: 4}, catalog.Snapshot{ID: "b1"}); got != want {
			t.Errorf("a restore at %q advises the files at %q, want %q", at, got, want)
		}
	}
}

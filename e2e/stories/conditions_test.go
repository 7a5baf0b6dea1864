package stories

import (
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// The condition of an offer is a question to the user, and has no code. So the operator knows these words.
var (
	// trueConditions hold in every story. Nothing but its data keeps a member from starting.
	trueConditions = []string{"the run is dead", "the backup is right", "lost data by accident", "data is the cause",
		"the deletion was a mistake", "split off by mistake", "has backed up this cluster"}
	// falseConditions hold in no story, because the operator gives nothing up on purpose.
	falseConditions = []string{"on purpose"}
	// outageConditions hold while the cluster does not serve.
	outageConditions = []string{"the cluster does not serve"}
)

// isTrue reports whether the condition of an offer is true. This operator wants the newest data of the own cluster.
func (s *site) isTrue(o offer) bool {
	asks := func(conditions []string) bool {
		return slices.ContainsFunc(conditions, func(condition string) bool { return strings.Contains(o.If, condition) })
	}
	switch offered := (call{args: o.args}); {
	case o.If == "":
		return true
	case offered.has("--other-cluster"), asks(falseConditions):
		return false
	case offered.has("--fenced"), offered.has("--gone"), asks(outageConditions):
		return !s.serves()
	case offered.confirmsNewStore():
		return !s.storeMissing
	}
	return asks(trueConditions)
}

// After a condition is reworded, the operator would pass over its offer in silence.
func TestConditionsAreAsked(t *testing.T) {
	unasked := slices.Concat(trueConditions, falseConditions, outageConditions)
	err := filepath.WalkDir("../..", func(path string, d fs.DirEntry, err error) error {
		if err == nil && slices.Contains([]string{".git", "bin", "dist", "e2e"}, d.Name()) && d.IsDir() {
			return fs.SkipDir
		}
		if err != nil || filepath.Ext(path) != ".go" || strings.HasSuffix(path, "_test.go") {
			return err
		}
		source, err := os.ReadFile(path)
		unasked = filter(unasked, func(condition string) bool { return !strings.Contains(string(source), condition+`"`) })
		return err
	})
	if err != nil || len(unasked) > 0 {
		t.Errorf("no condition of the program ends with %q: %v", unasked, err)
	}
}

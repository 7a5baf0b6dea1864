package health

import (
	"github.com/requorum/requorum/internal/store/changes"
	"github.com/requorum/requorum/internal/text/advice"
	"github.com/requorum/requorum/internal/text/problem"
)

// DescribeFork returns the problem of a second writer in the stores of the cluster with this name.
func DescribeFork(name string, fork *changes.Fork) Finding {
	keep := advice.Run("lines accept", name, fork.Line).
		After("stop all backups on the clone, or give it its own store").
		OnlyIf("this cluster serves, and is not the clone").Keeping("what runs now")
	return NewFinding(problem.Critical, TwoWriters, fork.String(), "").Offering(keep)
}

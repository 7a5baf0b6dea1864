package check

import (
	"github.com/requorum/requorum/internal/history"
	"github.com/requorum/requorum/internal/message"
)

// judgeUnsettled returns a warning if a cluster has not gone back, but its history has no backup yet.
func judgeUnsettled(name string, h history.Continuity) []message.Finding {
	backup := message.Run("backup", name)
	switch {
	case !h.New, h.WentBack(), h.Fork != nil:
	case h.Line.Sight != nil: // what it lacks is a problem of its own, which a backup does not end
		return []message.Finding{warning(ProblemRebuilt, "the cluster was restored, and has no backup since", backup)}
	case h.Line.Parent == "": // its cluster id is new
		return []message.Finding{warning(ProblemRebuilt,
			"the cluster was rebuilt, and has no backup since; whether it has all of backup "+h.Backup.ID+" is not proven",
			backup.OnlyIf("the cluster has the right data"))}
	}
	return nil
}

package rebuild

import (
	"slices"

	"github.com/requorum/requorum/internal/history/diagnosis"
	"github.com/requorum/requorum/storage/catalog"
)

// ServesStoredHistory reports whether a member serves with the cluster id of a line that is not in doubt. A member
// keeps that id when its disk moves, or when it replaces another one.
func ServesStoredHistory(members []diagnosis.Member, lines []catalog.Line) bool {
	return slices.ContainsFunc(members, func(m diagnosis.Member) bool {
		isOfMember := func(l catalog.Line) bool { return l.ClusterID == m.ClusterID && !l.Unconfirmed() }
		return m.Answer == diagnosis.Serves && m.ClusterID != "" && slices.ContainsFunc(lines, isOfMember)
	})
}

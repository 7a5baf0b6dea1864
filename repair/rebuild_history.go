package repair

import (
	"slices"

	"github.com/requorum/requorum/internal/diagnosis"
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

// ServingCluster returns the id of the cluster that serves, or "".
func ServingCluster(members []diagnosis.Member) string {
	for _, m := range members {
		if m.Answer == diagnosis.Serves {
			return m.ClusterID
		}
	}
	return ""
}

// ServesRestoredData reports whether a restore has created the cluster that serves. noted is the id after a restore,
// which a read-only store cannot record, or "".
func ServesRestoredData(members []diagnosis.Member, lines []catalog.Line, noted string) bool {
	id := ServingCluster(members)
	isRestored := func(l catalog.Line) bool { return l.ClusterID == id && l.Source == catalog.LineRestore }
	return id != "" && (id == noted || slices.ContainsFunc(lines, isRestored))
}

// This file decides whether the stores and the running cluster belong together, and what else is worth examining. It
// sends no requests.

package check

import (
	"github.com/requorum/requorum/internal/archive"
	"github.com/requorum/requorum/internal/decide"
	"github.com/requorum/requorum/internal/history"
	"github.com/requorum/requorum/storage/catalog"
)

// backupFacts are what the stores list, and how the running cluster relates to it.
type backupFacts struct {
	stored   Stored
	running  runningFacts
	fork     *archive.Fork // nil without a second writer
	hasSpool bool          // captured changes can be downloaded

	deletions *decide.Deletions // nil unless they were searched for
}

// runningFacts are what the members have answered.
type runningFacts struct {
	serves     bool               // they have a quorum
	clusterIDs int                // how many different ones they report
	mismatches []history.Mismatch // between the endpoints, the configured members and the backups
	history    history.Continuity // zero unless they serve
}

// A backupVerdict has the problems to report, and the further examinations to make.
type backupVerdict struct {
	unconfirmed []string           // the ids of histories at other addresses that no one has confirmed
	mixedUp     []history.Mismatch // the configuration names two clusters
	moved       []history.Mismatch // the running cluster shares nothing with its backups

	// mayHideBackups means that no good backup was found, but a store that was not read can have one.
	mayHideBackups bool

	searchesUnsettled bool // for a rebuild without a backup, and for writes of a time in which etcd ran empty
	searchesDeletion  bool // for many keys that the stores have, and the cluster lacks
	trustsMemberList  bool // the running members can show that the last test of a restore is outdated
}

// judgeBackups returns what check reports and examines, given the stores and the running cluster.
func judgeBackups(f backupFacts) backupVerdict {
	v := backupVerdict{unconfirmed: findUnconfirmed(f.stored.Lines)}

	// An unconfirmed history already reports that a cluster at other addresses uses these stores.
	for _, m := range f.running.mismatches {
		switch {
		case m.Kind == history.MismatchMixedUp:
			v.mixedUp = append(v.mixedUp, m)
		case len(v.unconfirmed) == 0:
			v.moved = append(v.moved, m)
		}
	}

	_, hasGoodBackup := catalog.Newest(f.stored.Snaps)
	v.mayHideBackups = !hasGoodBackup && f.stored.SnapsErr != nil

	// All further examinations ask the cluster.
	if !f.running.serves {
		return v
	}
	isOneCluster := f.running.clusterIDs <= 1 && len(v.mixedUp) == 0
	v.trustsMemberList = isOneCluster

	// A cluster that went back, an unfinished run and a second writer are problems of their own. They explain other data.
	history := f.running.history
	wentBack := history.WentBack()
	hasUnfinishedRun := len(f.stored.Holds) > 0
	if wentBack || hasUnfinishedRun || f.fork != nil {
		return v
	}
	v.searchesUnsettled = true

	// Missing keys were deleted only if this very cluster had them.
	continuesBackup := history.Backup.ID != "" && !history.New
	v.searchesDeletion = continuesBackup && isOneCluster && f.hasSpool
	return v
}

func findUnconfirmed(lines []catalog.Line) (ids []string) {
	for _, l := range lines {
		if l.Elsewhere && l.Unconfirmed() {
			ids = append(ids, l.Line)
		}
	}
	return ids
}

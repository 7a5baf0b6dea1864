package backup

import (
	"context"
	"fmt"
	"time"

	"github.com/requorum/requorum/agents"
	"github.com/requorum/requorum/internal/history"
	"github.com/requorum/requorum/internal/message"
)

// A fileVerdict is whether the snapshot of another program can become the newest backup, or why not.
type fileVerdict int

const (
	fileFits fileVerdict = iota
	fileIsNoSnapshot
	fileIsNotOfEndpoints
	fileIsStored
	fileIsOlder
	fileIsUnchanged
	fileHasOtherMembers
	fileIsBehind
	fileContradicts
)

// mayBeNewHistory reports whether a restore by other means explains the verdict. Only the operator knows of such a
// restore.
func (v fileVerdict) mayBeNewHistory() bool {
	return v == fileHasOtherMembers || v == fileIsBehind || v == fileContradicts
}

// judge compares the file with the running cluster and the backups. The verdicts that no flag passes come first.
func (f snapshotFile) judge(ctx context.Context, running history.Cluster) fileVerdict {
	var byText history.Resolver
	switch {
	case !f.report.Trailer || len(f.report.Members) == 0:
		return fileIsNoSnapshot
	case running.Known() && byText.Match(f.cluster, running) != history.SameIDs:
		return fileIsNotOfEndpoints
	case f.storedAs != "":
		return fileIsStored
	case f.previous == nil:
		return fileFits
	case f.modified.Before(f.newest.Time):
		return fileIsOlder
	}

	file, last := history.CopyOfFile(f.cluster, f.report), history.CopyOfBackup(*f.previous, f.newest.Revision)
	switch kind := history.Relate(ctx, file, last).Kind; {
	case kind == history.OtherCluster:
		return fileHasOtherMembers
	case kind == history.Behind:
		return fileIsBehind
	case kind == history.Forked && !f.isRaised():
		return fileContradicts
	case kind == history.Same:
		return fileIsUnchanged
	}
	return fileFits
}

// refuseFile returns the refusal for a verdict other than fileFits.
func (r *backupRun) refuseFile(v fileVerdict, f snapshotFile, running history.Cluster) error {
	var choices []message.Choice
	if v != fileIsNoSnapshot {
		choices = append(choices, message.After("take a new snapshot of this cluster, after a write"))
	}
	choices = append(choices, message.Run("import", r.Cluster, r.File).Noting("stores the file apart from the backups"))
	if v.mayBeNewHistory() {
		choices = append(choices, message.Repeat(message.Flag{Name: "--replace-line", Value: f.newest.Line}).
			OnlyIf("the cluster was restored or rebuilt on purpose, and this snapshot was taken afterwards").
			Noting("begins a new history, which restores use from then on"))
	}

	what, risk := f.describe(v, running)
	return agents.Refusal{What: r.File + " " + what, Risk: risk}.Offering(choices...)
}

// describe returns a verdict as the rest of a sentence that begins with the file, and its risk.
func (f snapshotFile) describe(v fileVerdict, running history.Cluster) (what, risk string) {
	const other, stale = "a restore would install another cluster's data", "an old state would look like the newest"
	switch v {
	case fileIsNoSnapshot:
		return "is no snapshot of a member, such as etcdctl snapshot save writes",
			"it may lack writes, and its time is unknown"
	case fileIsNotOfEndpoints:
		return fmt.Sprintf("is of %s, and %s runs at the endpoints", f.cluster, running), other
	case fileIsStored:
		return "is stored already, as backup " + f.storedAs, stale
	case fileIsOlder:
		return fmt.Sprintf("is of %s, and so older than backup %s of %s", f.modified.UTC().Format(time.RFC3339),
			f.newest.ID, f.newest.Time.Format(time.RFC3339)), stale
	case fileHasOtherMembers:
		stored := history.Cluster{Members: history.ClusterOfBackup(*f.previous).Members} // lineOfFile may have made its id
		return fmt.Sprintf("is of %s, and backup %s is of %s", f.cluster, f.previous.ID, stored), other
	case fileContradicts:
		return "does not continue the data of backup " + f.previous.ID, other
	}
	return fmt.Sprintf("has revision %d, and backup %s has %d already", f.report.Revision, f.newest.ID,
		f.newest.Revision), stale
}

package backup

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/requorum/requorum/internal/etcd"
	"github.com/requorum/requorum/internal/history"
	"github.com/requorum/requorum/internal/message"
	"github.com/requorum/requorum/internal/timeout"
	"github.com/requorum/requorum/storage/catalog"
	"github.com/requorum/requorum/storage/repository"
)

// ErrForeign means that the backups may belong to another cluster with the same name.
var ErrForeign = errors.New("another cluster's backups are at stake")

// compareClusters compares the cluster that is backed up with the configured members, and, if a line is about to be
// opened for it, with the newest backup. If it may be another cluster, the line is unconfirmed. It returns alerts.
func (r *backupRun) compareClusters(ctx context.Context, s *clusterState) (alerts []message.Sentence) {
	e := history.GatherEvidence(ctx, history.LiveCluster("at the endpoints", s.usable[0].ClusterID, s.members),
		r.Configured)
	if s.newLine {
		e.Backups = func() []history.Cluster { return r.history.CurrentCluster(ctx) }
	}
	for _, f := range history.FindMismatches(e) {
		alert := f.What + ": is this the configuration of another cluster?"
		if f.Kind == history.MismatchMixedUp {
			alert = f.What + ": correct endpoints or members."
		}
		if !s.newLine {
			alerts = append(alerts, message.Text(alert))
			continue
		}

		s.line.Elsewhere = true
		alert += " Until somebody confirms line " + s.line.Line + ", its backups are restored only by name."
		alerts = append(alerts, message.Ending(alert+" To confirm it: ", "lines accept", r.Cluster, s.line.Line))
	}
	return alerts
}

// compareHistory applies how the cluster relates to its latest backup, because its data can show a new history that
// revision and raft term do not show. The line of a cluster that was started empty is unconfirmed. alerts are those
// about the line.
func (r *backupRun) compareHistory(ctx context.Context, s *clusterState, h history.Continuity,
	alerts []message.Sentence) []message.Sentence {
	// Only their seconds tell the order of two backups of one revision, which can differ in users and roles.
	if wait := h.Backup.Time.Add(time.Second).Sub(r.Now()); h.Backup.Revision == s.revision && wait <= time.Second {
		_ = timeout.Sleep(ctx, wait) // the next request notices the end of ctx
	}
	if h.New && !s.newLine {
		s.line, s.line.Cluster, s.newLine = h.Line, r.Repository.Cluster(), true
		alerts = []message.Sentence{message.Text("a new history has begun without a restore: " + h.Line.Reason)}
	}
	if s.newLine && h.Fork != nil && !h.WentBack() { // the second writer explains the new line
		return []message.Sentence{message.Ending(h.Fork.String()+"; see ", "check", r.Cluster)}
	}
	if s.newLine && !h.WentBack() && history.BeganEmpty(s.usable[0]) {
		if missing := r.describeMissing(ctx, s.revision); missing != "" {
			s.line.Empty = true
			return append(alerts, message.Ending(missing+", so the cluster may have gone back, and the new backup does "+
				"not become the latest: put that backup back, or restore it; or, to keep what runs now: ",
				"lines accept", r.Cluster, s.line.Line))
		}
	}
	if !s.newLine && !h.Recorded || !h.WentBack() || !h.Line.Empty {
		return alerts
	}
	s.line.Empty = true
	h.Line = s.line
	alerts = append(alerts, func(call message.Call) string {
		return h.Describe() + ". The new backup does not become the latest: " + h.Advice(call, r.Cluster)
	})
	return []message.Sentence{message.Join("; ", alerts...)}
}

// describeMissing describes the backups that a new line would have to be compared with, if no store lists them.
// Before the first backup, that is an import with more than the cluster's revision.
func (r *backupRun) describeMissing(ctx context.Context, revision int64) string {
	lines, snaps := r.history.Lines, r.history.Snaps // chooseMembers has reported what cannot be read
	if _, known := catalog.Current(lines); !known {
		if i := slices.IndexFunc(snaps, func(s catalog.Snapshot) bool { return s.Revision > revision }); i >= 0 {
			return fmt.Sprintf("backup %s has the later revision %d", snaps[i].ID, snaps[i].Revision)
		}
		return ""
	}
	if id := r.history.LostBackup(ctx); id != "" {
		return "backup " + id + " was not found"
	}
	if _, _, err := catalog.FindAny(lines, snaps, "latest", r.Now()); err != nil {
		return "no earlier backup was found"
	}
	return ""
}

// errNewLine means that a backup must begin again, because the keys of its objects contain the line.
var errNewLine = errors.New("the backup belongs to a new line")

// leaveLine gives the backup a new line, because the database of m contradicts the last backup of its line. Unless
// the lines cannot be listed, it returns errNewLine.
func (r *backupRun) leaveLine(ctx context.Context, s *clusterState, m etcd.MemberStatus,
	last catalog.Manifest) error {
	lines, err := r.history.Lines, r.history.LinesErr
	if len(lines) == 0 && err != nil {
		return fmt.Errorf("open a line, because the data differs from backup %s: %w", last.ID, err)
	}
	r.seen.Line = ""
	h := history.ContradictedLine(lines, s.line, last, *r.seen)
	s.line, s.line.Cluster, s.newLine = h.Line, r.Repository.Cluster(), true
	r.alert(ctx, message.Text("a new history has begun without a restore: "+h.Line.Reason))
	r.unconfirmLine(ctx, s, m)
	return errNewLine
}

// unconfirmLine makes a new line unconfirmed if m, whose database contradicts the last backup, began empty.
func (r *backupRun) unconfirmLine(ctx context.Context, s *clusterState, m etcd.MemberStatus) {
	if s.line.Empty || !history.BeganEmpty(m) {
		return
	}
	s.line.Empty = true
	r.alert(ctx, func(call message.Call) string {
		return "the new backup does not become the latest: " + history.Continuity{Line: s.line}.Advice(call, r.Cluster)
	})
}

// isElsewhere reports whether a line may be another cluster's.
func isElsewhere(l catalog.Line) bool { return l.Elsewhere && l.Unconfirmed() }

// refuseForeign returns [ErrForeign] if the backups may be those of another cluster than the configured one. Before the
// first backup of a copied configuration, no line shows that.
func (o ExpireOptions) refuseForeign(ctx context.Context, h *history.History) error {
	if slices.ContainsFunc(h.Lines, isElsewhere) {
		id := ""
		if o.ClusterID != nil {
			id = o.ClusterID(ctx)
		}
		return refuseUnconfirmed(ctx, o.Repository, h.Lines, id)
	}
	if o.OtherCluster != nil {
		if why := o.OtherCluster(ctx, h); why != "" {
			return fmt.Errorf("%w: %s", ErrForeign, why)
		}
	}
	return nil
}

// refuseUnconfirmed returns an error if the lines show that two clusters share the repository's name, unless clusterID,
// of the configured one, belongs to a confirmed line. An empty clusterID is unknown.
func refuseUnconfirmed(ctx context.Context, repo *repository.Repository, lines []catalog.Line, clusterID string) error {
	var unconfirmed *catalog.Line
	confirmed, known := false, false
	for i, l := range lines {
		switch {
		case l.Source == catalog.LineImport:
		case isElsewhere(l):
			unconfirmed = &lines[i]
			known = known || l.ClusterID == clusterID
		default:
			confirmed = confirmed || l.ClusterID == clusterID
			known = known || confirmed
		}
	}
	switch {
	case unconfirmed == nil || confirmed:
		return nil
	case clusterID == "":
		return fmt.Errorf("%w: two clusters are backed up as %s, and it is unknown which of them this "+
			"configuration is for, since no member answers; correct the configuration of one, or confirm the "+
			"newer history: %s", ErrForeign, repo.Cluster(),
			message.Mention(ctx, "lines accept", repo.Cluster(), unconfirmed.Line))
	case !known:
		return fmt.Errorf("%w: cluster id %s has no backup as %s yet, and two others do; if this is the right "+
			"configuration, take one first: %s", ErrForeign, clusterID, repo.Cluster(),
			message.Mention(ctx, "backup", repo.Cluster()))
	}
	return fmt.Errorf("%w: the members of this configuration are another cluster (id %s) than the one that was backed "+
		"up as %s before; give it a name or a path of its own, or confirm its history: %s",
		ErrForeign, clusterID, repo.Cluster(), message.Mention(ctx, "lines accept", repo.Cluster(), unconfirmed.Line))
}

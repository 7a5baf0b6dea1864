package backup

import (
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/requorum/requorum/internal/dbfile"
	"github.com/requorum/requorum/internal/decide"
	"github.com/requorum/requorum/internal/etcd"
	"github.com/requorum/requorum/internal/history"
	"github.com/requorum/requorum/internal/kube"
	"github.com/requorum/requorum/internal/message"
	"github.com/requorum/requorum/storage/catalog"
)

// This file makes an ordinary backup of a snapshot that another program has taken: see [TakeOptions.File].

const (
	// raisedBy is a distance between revisions that only a restore explains.
	raisedBy = 500_000_000
	// renewedWithin is how old the last heartbeat in a snapshot of Kubernetes can be, with clocks that differ.
	renewedWithin = time.Minute
)

// A snapshotFile is a checked snapshot, with what is known about its cluster.
type snapshotFile struct {
	*importedFile
	cluster  history.Cluster   // a snapshot has members, but no cluster id
	newest   catalog.Snapshot  // of the current line
	previous *catalog.Manifest // that it must continue, usually the newest; nil before the first backup
	storedAs string            // the backup that is this snapshot, or ""
}

func (r *backupRun) backUpFile(ctx context.Context) (Result, error) {
	lines, err := r.history.Lines, r.history.LinesErr
	if err != nil && len(lines) == 0 {
		return Result{}, fmt.Errorf("compare %s with the backups: %w", r.File, err)
	}
	info, err := os.Stat(r.File)
	if err != nil {
		return Result{}, err
	}
	source := &clusterState{asked: info.ModTime()}
	source.line, _ = catalog.Current(lines)
	f := snapshotFile{previous: r.previousBackup(ctx, source)}
	if f.newest, _ = catalog.NewestOfLine(source.earlier, source.line.Line); f.previous == nil && f.newest.ID != "" {
		return Result{}, fmt.Errorf("%s cannot be compared with the newest backup: let these credentials read its "+
			"manifest", r.File)
	}
	r.Agents.Select.Prefixes = slices.Concat(r.Agents.Select.Prefixes, kube.HeartbeatPrefixes())
	if f.importedFile, err = r.spoolImport(ctx, r.File, dbfile.CheckOptions{Follows: f.previous}); err != nil {
		return Result{}, fmt.Errorf("read %s: %w", r.File, err)
	}
	defer f.file.Close()
	manifest := r.describeSnapshot(f.report)
	manifest.Member.Undated = !r.correctTime(f.importedFile)
	f.cluster = history.ClusterOfBackup(manifest)
	running := r.askRunning(ctx)
	f.storedAs = r.findSameBackup(ctx, f.report)

	verdict := f.judge(ctx, running)
	replacesLine := verdict.mayBeNewHistory() && r.ReplaceLine == source.line.Line
	if verdict != fileFits && !replacesLine {
		return Result{}, r.refuseFile(verdict, f, running)
	}

	if replacesLine || f.beginsLine(source.line, running) {
		source.line, source.newLine = r.lineOfFile(ctx, f, lines, source.line, running), true
	}
	source.asked, source.revision = f.modified, f.report.Revision
	manifest.ClusterID = source.line.ClusterID
	manifest.Gaps, manifest.BlindGaps = endBy(source.gaps.Last, f.modified), endBy(source.gaps.Blind, f.modified)
	manifest.Moments = r.joinMoments(source, f.previous, manifest)
	facts := r.readFacts(ctx, f.report)
	facts.Files = r.readFiles(ctx, &manifest, f.report)
	r.compareKeys(ctx, f.previous, manifest)
	if !source.newLine {
		r.noteDeletions(ctx, source, decide.CheckedDatabase{File: f.file, Report: f.report}, &manifest, &facts)
	}

	result, err := r.storeFile(ctx, source, f.importedFile, manifest, facts)
	if replacesLine && result.ID != "" {
		err = errors.Join(err, r.acceptLine(ctx, source.line))
	}
	return result, err
}

// acceptLine confirms the line of a stored backup, so that no restore asks which history is meant.
func (r *backupRun) acceptLine(ctx context.Context, line catalog.Line) error {
	err := r.Repository.AcceptLine(ctx, line)
	if err != nil {
		return fmt.Errorf("%w: %w", ErrPartial, err)
	}
	return nil
}

// findSameBackup returns the id of a backup of any line that has the data and the raft position of a snapshot, or "".
func (r *backupRun) findSameBackup(ctx context.Context, report dbfile.Report) string {
	for _, s := range r.history.Snaps { // previousBackup has reported what cannot be listed
		if s.Revision != report.Revision || s.Failed() {
			continue
		}

		m, err := r.history.Manifest(ctx, s)
		isSame := m.HashKV == catalog.HashKV(report.HashKV) && m.RaftIndex == report.ConsistentIndex
		if err == nil && isSame && m.Source != catalog.SourceImport {
			return s.ID
		}
	}
	return ""
}

// correctTime dates a file back to the last heartbeat of Kubernetes in it, because a copy can have a new time.
func (r *backupRun) correctTime(in *importedFile) (hasHeartbeat bool) {
	var last time.Time
	for _, prefix := range kube.HeartbeatPrefixes() {
		for kv := range in.report.Index.Keys(prefix) {
			if renewed := kube.RenewTime(kv.Value); renewed.After(last) {
				last = renewed
			}
		}
	}
	if last.IsZero() {
		r.warn("nothing in the snapshot shows its time, so it gets that of the file, %s: a later copy looks newer than it "+
			"is, unless it keeps that time, as cp -p does", in.modified.UTC().Format(time.RFC3339))
	} else if in.modified.Sub(last) > renewedWithin {
		r.warn("the file has the time %s, but the last heartbeat of Kubernetes in it is of %s: the backup gets that time",
			in.modified.UTC().Format(time.RFC3339), last.UTC().Format(time.RFC3339))
		in.modified = last
	}
	return !last.IsZero()
}

// endBy returns gaps that end no later than the backup, whose time is known only after its check.
func endBy(gaps [][2]time.Time, end time.Time) [][2]time.Time {
	gaps, end = slices.Clone(gaps), end.UTC().Truncate(time.Second)
	for i, gap := range gaps {
		if gap[1].After(end) {
			gaps[i][1] = end
		}
	}
	return gaps
}

func (r *backupRun) describeSnapshot(report dbfile.Report) catalog.Manifest {
	m := catalog.Manifest{
		Revision: report.Revision, Source: catalog.SourceLive, Version: r.Version, Host: r.Host, Config: r.Config,
		RaftTerm: report.RaftTerm,
		Member:   &catalog.Origin{Name: "file " + filepath.Base(r.File), StorageVersion: report.StorageVersion},
	}
	for _, l := range report.Members {
		m.Members = append(m.Members, catalog.Member{ID: etcd.HexID(l.ID), Name: l.Name, PeerURLs: l.PeerURLs,
			ClientURLs: l.ClientURLs, Learner: l.Learner})
	}
	describeFile(&m, report)
	return m
}

// askRunning returns the cluster at the endpoints. It is unknown without endpoints, and without a response.
func (r *backupRun) askRunning(ctx context.Context) history.Cluster {
	if r.Client == nil {
		return history.Cluster{}
	}
	id, members, err := r.Client.CurrentMembers(ctx)
	if err != nil {
		r.warn("the file was not compared with the running cluster: %v", err)
		return history.Cluster{}
	}
	return history.LiveCluster("at the endpoints", id, members)
}

func (f snapshotFile) isRaised() bool {
	return f.previous != nil && f.report.Revision-f.previous.Revision >= raisedBy
}

// beginsLine reports whether the cluster has no line yet, or was rebuilt since the newest backup.
func (f snapshotFile) beginsLine(current catalog.Line, running history.Cluster) bool {
	var byText history.Resolver
	return f.previous == nil || f.isRaised() || running.Known() && running.ID != current.ClusterID ||
		byText.Match(f.cluster, history.ClusterOfBackup(*f.previous)) != history.SameIDs
}

// lineOfFile returns a new line. If no member reports the cluster id, it makes one of the ids of the members.
func (r *backupRun) lineOfFile(ctx context.Context, f snapshotFile, lines []catalog.Line, parent catalog.Line,
	running history.Cluster) catalog.Line {
	sum := sha256.Sum256(fmt.Append(nil, f.cluster.Members))
	line := catalog.Line{
		Format: catalog.Format, Line: catalog.NewID(catalog.KindLine), Cluster: r.Repository.Cluster(),
		ClusterID: cmp.Or(running.ID, fmt.Sprintf("%x", sum[:8])), Time: catalog.OpenTime(lines, f.modified),
		FirstRevision: f.report.Revision, RaftTerm: f.report.RaftTerm, Source: catalog.LineLive,
		Parent: parent.Line, ParentKnown: parent.Line == "", Reason: "first backup",
	}
	if f.previous != nil {
		line.Reason = "the cluster in " + filepath.Base(r.File) + " was rebuilt since backup " + f.previous.ID
	}
	if f.previous != nil && r.ReplaceLine != parent.Line {
		r.alert(ctx, message.Text("a new history has begun: "+line.Reason))
	}
	return line
}

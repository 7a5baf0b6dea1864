package datadir

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/requorum/requorum/agents"
	"github.com/requorum/requorum/agents/patroni"
	"github.com/requorum/requorum/internal/dbfile"
	"github.com/requorum/requorum/internal/decide"
	"github.com/requorum/requorum/internal/history"
	"github.com/requorum/requorum/restore"
	"github.com/requorum/requorum/storage/catalog"
)

// ExportOptions configure [Export]. All are needed.
type ExportOptions struct {
	Agents       []agents.Configured
	AgentOptions agents.Options
	Pods         *patroni.PodFinder
	Repository   decide.Repository
	Request      decide.Request
	IsEarlier    bool // the operator has chosen an earlier state than the newest
}

// A ExportResult describes a prepared snapshot.
type ExportResult struct {
	Revision int64    `json:"revision"`     // at which etcd opens it
	Removed  int      `json:"removed_keys"` // leased ones
	Warnings []string `json:"warnings,omitempty"`
}

// Export is [history.Export] for a prepared snapshot. The disk needs space for two databases. The error joins an
// [agents.Refusal] for each question of an agent.
func Export(ctx context.Context, f *history.Finder, p history.Point, path string,
	o ExportOptions) (result ExportResult, err error) {
	err = history.Publish(p, path, func(dst *os.File) (err error) {
		dir, err := os.MkdirTemp(filepath.Dir(path), "."+filepath.Base(path)+".unfinished-")
		if err != nil {
			return err
		}
		defer func() { err = errors.Join(err, os.RemoveAll(dir)) }()
		work := filepath.Join(dir, "db")
		if result, err = o.prepare(ctx, f, p, work); err != nil {
			return err
		}
		return writeSnapshot(ctx, dst, work, result.Revision)
	})
	return result, err
}

// prepare writes the prepared database to a new file.
func (o ExportOptions) prepare(ctx context.Context, f *history.Finder, p history.Point,
	path string) (result ExportResult, err error) {
	file, err := os.OpenFile(path, os.O_RDWR|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return result, err
	}
	defer file.Close()
	keys := dbfile.Select(agents.Selection(o.Agents))
	keys.Prefixes = append(keys.Prefixes, o.Pods.Select().Prefixes...)
	db, err := history.Open(ctx, p, file, history.OpenOptions{Progress: f.Progress, Select: keys})
	if err != nil {
		return result, err
	}
	d, err := o.decide(ctx, p, db, f.Now)
	if err != nil {
		return result, err
	}
	result = ExportResult{Revision: raise(ctx, f, db.Whole.Revision), Warnings: d.Notes}
	result.Warnings = append(result.Warnings, o.warnOfDeletion(ctx, f, p, db)...)
	for _, g := range d.Removed {
		result.Removed += g.Count
	}
	edit := dbfile.PrepareOptions{DropLeases: d.DropLeases, TargetRevision: result.Revision, Index: db.State.Index,
		Past: p.Past, TargetVersion: cmp.Or(db.Whole.StorageVersion, "3.5.0"),
		Members: []dbfile.Member{{Name: "default", PeerURLs: []string{"http://localhost:2380"}}}} // etcdutl replaces it
	edited := map[string]bool{}
	for _, e := range d.Edits {
		edited[e.Key] = true
		edit.Edits = append(edit.Edits, dbfile.Edit{Key: []byte(e.Key), Value: e.Value, Delete: e.Value == nil})
	}
	edit.NewLeases = map[string]dbfile.NewLease{}
	for key, lease := range d.NewLeases {
		edited[key], edit.NewLeases[key] = true, dbfile.NewLease(lease)
	}
	if p.Past {
		edit.ShortLeases = db.State.Index.EndedLeases(edited)
	}
	_, err = dbfile.Prepare(ctx, path, edit)
	return result, err
}

// decide decides about the keys of agents. No one can release a hold, so Patroni opens paused.
func (o ExportOptions) decide(ctx context.Context, p history.Point, db *history.Database, now time.Time) (
	d agents.Decision, err error) {
	found, err := o.Pods.Find(ctx, db)
	if err != nil {
		return d, err
	}
	var keys agents.Reader = db.State.Index
	written := cmp.Or(p.Time, p.Backup.Time)
	checkpointed := written
	if p.Past {
		keys, checkpointed = dbfile.PastKeys{Index: db.State.Index}, p.Backup.Time
	}
	o.AgentOptions.OpenPaused, o.AgentOptions.PatroniSync = true, agents.PatroniSyncRemove
	o.AgentOptions.Run, o.AgentOptions.Timing = catalog.NewID(catalog.KindRun), agents.TimingAt(now, written, checkpointed)
	o.AgentOptions.Timing.IsEarlier = o.IsEarlier
	if d, err = agents.Ghosts(keys, slices.Concat(o.Agents, found), o.AgentOptions); err != nil {
		return d, err
	}
	d.Refusals = append(d.Refusals, o.Pods.Refusals(keys, nil, o.AgentOptions.AcceptUnverified)...)
	var warnings []string
	for _, e := range d.Edits {
		if e.Value != nil {
			warnings = append(warnings, e.Agent+" opens paused: run `patronictl resume` when PostgreSQL runs on all its "+
				"nodes. Do not start an earlier primary by hand: in a pause it accepts writes")
		}
	}
	if d.LongNote != "" {
		warnings = append(warnings, d.LongNote)
	}
	slices.Sort(warnings)
	d.Notes = append(d.Notes, slices.Compact(warnings)...)
	return d, agents.JoinRefusals(d.Refusals)
}

// raise returns a revision above all that clients can have seen.
func raise(ctx context.Context, f *history.Finder, revision int64) int64 {
	for _, s := range f.Snaps {
		revision = max(revision, s.Revision)
	}
	for _, l := range f.Lines {
		revision = max(revision, l.FirstRevision)
	}
	if f.Live != nil {
		if live, err := f.Live(ctx); err == nil { // else it is unknown
			revision = max(revision, live.Last)
		}
	}
	return revision + restore.Bump + decide.UnrecordedRaise(f.Snaps, f.Now)
}

// writeSnapshot copies a prepared database to dst, checks it, and adds the checksum that etcdutl expects.
func writeSnapshot(ctx context.Context, dst *os.File, path string, revision int64) error {
	src, err := os.Open(path)
	if err != nil {
		return err
	}
	defer src.Close()
	if _, err := io.Copy(dst, src); err != nil {
		return err
	}
	written, err := dbfile.CheckInChild(ctx, dst, dbfile.CheckOptions{})
	if err != nil {
		return err
	}
	if written.Revision != revision {
		return fmt.Errorf("the prepared file has revision %d, not %d", written.Revision, revision)
	}
	return errors.Join(dbfile.AddTrailer(dst, written), dst.Sync())
}

// warnOfDeletion returns a warning if the point lacks the keys of an open mass deletion.
func (o ExportOptions) warnOfDeletion(ctx context.Context, f *history.Finder, p history.Point, db *history.Database) (
	warnings []string) {
	if current, _ := catalog.Current(f.Lines); p.Line != current.Line {
		return nil
	}
	history, storeErr := decide.FindDeletions(ctx, f, o.Repository, p.Line, p.Source)
	history, err := history.Continue(ctx, decide.CheckedDatabase{File: db.File, Report: db.Whole})
	if err = cmp.Or(storeErr, err); err != nil {
		warnings = append(warnings, decide.DescribeUnknownDeletions(err))
	}
	source := decide.Source{Kind: decide.SourceKind(p.Kind), ID: p.ID, Revision: db.State.Revision, Ref: p.Ref()}
	for _, found := range decide.Assess(decide.Facts{Source: &source, Deletion: history.Open()}, o.Request).Warnings() {
		warnings = append(warnings, found.String())
	}
	return warnings
}

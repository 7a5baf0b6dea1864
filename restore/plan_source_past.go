package restore

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/requorum/requorum/agents"
	"github.com/requorum/requorum/internal/etcd"
	"github.com/requorum/requorum/internal/history"
)

// resolve returns the state that --at or --before names, as a source. If only is not nil, it is the only source that
// counts. Otherwise store limits the backups, and can be empty. The caller calls closeProbe.
// If the newest state is refused, it is returned with the refusal, so that other sources can be compared with it.
func (sf *sourceFinder) resolve(ctx context.Context, stored *storedHistory, o *observation, store string,
	only *databaseSource) (*databaseSource, error) {
	request := history.Request{At: sf.At, Stored: sf.From != "", Replaces: true}
	if key, ok := strings.CutPrefix(sf.At, BeforeKey); ok {
		request.At, request.Before = "", key
	}
	f, src := sf.archive.newFinder(stored, store), only
	f.Create, f.Progress, f.Say = sf.spool.createProbe, oneStage{sf.Options.Progress, "search"}, sf.Progress.Say
	f.Rehearses = sf.triesReadiness || sf.Sandbox
	sf.spool.probe.finder = f
	if only != nil {
		request.From = only.from
	}
	f.Live = func(ctx context.Context) (_ *history.Source, err error) {
		if src, err = sf.liveSource(ctx, stored, o); err != nil {
			return nil, err
		}
		return src.from, nil
	}
	p, err := f.Resolve(ctx, request)
	if errors.Is(err, ErrNothingToRestore) && only == nil {
		err = fmt.Errorf("%w\n  looked at: %s", err, stored.describe(ctx, store, f.Backups.Changes().Queue))
	}
	if err != nil && (sf.At != "" || p.Source == nil || !errors.As(err, new(agents.Refusal))) {
		return nil, err
	}
	if !p.Exact() && sf.At != "" {
		sf.Progress.Say("the state is the last known one before %s: %s", sf.At, p)
	}
	if p.Kind == history.KindStore {
		src = storedSource(p.Source)
		if src.broken = p.Break; p.Chain != nil {
			src.Time = stored.lastSeenAt(p)
		}
		src.Candidates = listCandidates(stored.Lines, f.Snaps, p.Backup)
		if src.addNote(noteUnencrypted(f.Snaps, p.Backup)); p.Backup.Failed() {
			src.prependNote("its last verification failed")
		}
	}
	if p.Past {
		src.Past, src.Revision, src.Time, src.Line = true, p.Revision, p.Time, p.Line
		p.Note = history.JoinNotes(p.Note, sf.archive.describeAccess(ctx, p))
		// captured changes have only keys
	} else if p.Kind == history.KindStore && src.Captured > 0 && p.Manifest.AuthEnabled {
		p.Note = history.JoinNotes(p.Note, "users and roles are those of the backup, and later changes to them are lost")
	}
	src.prependNote(p.Note)
	return src, err
}

// oneStage shows the reading of another database as one stage, so that it does not count as the fetch of the restore.
type oneStage struct {
	Progress
	name string
}

func (s oneStage) Start(_ string, total int64) { s.Progress.Start(s.name, total) }
func (s oneStage) Advance(_ string, n int64)   { s.Progress.Advance(s.name, n) }

func (s oneStage) Done(stage, detail string) {
	if stage != history.StageFetch {
		s.Progress.Done(s.name, detail)
	}
}

// liveSource returns what has the changes after the newest backup: the cluster if it serves, else the best disk.
func (sf *sourceFinder) liveSource(ctx context.Context, stored *storedHistory, o *observation) (
	*databaseSource, error) {
	if sf.isHostless {
		return nil, errors.New("only the stores are read")
	}
	if sf.Elsewhere != nil {
		return runningSource(ctx, sf.Elsewhere.Connect)
	}
	if len(o.healthy) > 0 {
		return runningSource(ctx, func() (*etcd.Client, error) { return sf.Connect(o.healthy) })
	}
	found, unreadable, err := sf.disks.present(ctx, o)
	if err != nil || len(found) == 0 {
		return nil, cmp.Or(err, errors.New(history.JoinNotes("the cluster does not serve, and no member has data",
			describeUnreadable(unreadable))))
	}
	src := sf.disks.survivorSource(stored, found[0], found)
	src.addNote(describeUnreadable(unreadable))
	return src, nil
}

// runningSource returns a cluster that serves as a source.
func runningSource(ctx context.Context, connect func() (*etcd.Client, error)) (*databaseSource, error) {
	from, err := history.RunningSource(ctx, connect)
	if err != nil {
		return nil, err
	}
	m := from.Member
	return &databaseSource{from: from, serverVersion: m.Version,
		Source: Source{Kind: from.Kind, ID: from.ID, Where: m.Endpoint, Term: m.RaftTerm, Index: m.RaftAppliedIndex}}, nil
}

// describeAccess returns what a person must know about the users and roles of a past state.
func (sb *storedBackups) describeAccess(ctx context.Context, p history.Point) string {
	if p.Manifest == nil {
		return "users and roles, if any, are the latest ones, because etcd has no history of them"
	}
	if p.Earlier != nil {
		if m, err := sb.backupRepository().Manifest(ctx, *p.Earlier); err == nil {
			if m.AuthHash == p.Manifest.AuthHash {
				return ""
			}
			return fmt.Sprintf("users or roles have changed since backup %s of %s: they are restored as they "+
				"were at revision %d, because etcd has no history of them", m.ID, stamp(m.Time), p.Backup.Revision)
		}
	}
	if p.Manifest.AuthEnabled {
		return "users and roles are those of the backup, because etcd has no history of them"
	}
	return ""
}

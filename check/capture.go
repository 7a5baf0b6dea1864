package check

import (
	"context"
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/requorum/requorum/internal/archive"
	"github.com/requorum/requorum/internal/etcd"
	"github.com/requorum/requorum/internal/history"
	"github.com/requorum/requorum/internal/message"
	"github.com/requorum/requorum/internal/progress"
	"github.com/requorum/requorum/internal/timeout"
	"github.com/requorum/requorum/storage/catalog"
)

const (
	longestWait = 30 * time.Second // for the end of an interval of the capture
	uploadTime  = 3 * time.Second  // that a store may need for an object
	rangeReads  = 50               // of manifests, to find recent gaps
)

// A clusterHead is how far the running cluster is.
type clusterHead struct {
	catalog.Moment
	line  string // empty if the cluster does not answer, or does not continue its backups
	users uint64 // the lowest revision of users and roles, because members can count differently; 0 if unknown
}

// askHead asks the members how far they are. If statuses is nil, it asks for them first.
func (t Target) askHead(ctx context.Context, h history.Continuity, statuses []etcd.MemberStatus) (at clusterHead) {
	at.Time, at.users = time.Now(), math.MaxUint64
	if h.Line.Line == "" || h.New || h.WentBack() {
		return at
	}
	client, err := t.Connect(nil)
	if err != nil {
		return at
	}
	defer client.Close()
	if statuses == nil {
		statuses, _ = client.Status(ctx) // the error is that of ctx
	}
	for _, m := range client.Serving(ctx, statuses) {
		at.line, at.Revision = h.Line.Line, max(at.Revision, m.Revision)
		at.users = min(at.users, client.AuthRevision(ctx, m.Endpoint))
	}
	return at
}

// coverage is how much of a cluster the stores have.
type coverage struct {
	catalog.Moment // the last revision without a gap, and the last time at which everything was known to be stored

	history *history.History // of the last pass
	backups []catalog.Snapshot
	newest  catalog.Snapshot
	listed  archive.Listing // after newest
	behind  bool            // the cluster has more, and capture should have stored that by now
}

// cover compares the stores with the head. After an idle time, the last stored change is old although capture works,
// so cover waits about one interval for what is missing.
func (t Target) cover(ctx context.Context, h *history.History, at clusterHead) (c coverage) {
	for deadline := time.Now().Add(min(t.Capture, longestWait) + uploadTime); ; h = h.Reload(ctx) {
		isLast := time.Now().After(deadline)
		c.history, c.backups = h, h.Snaps // a store that does not answer is reported with the backups
		c.newest, _ = h.Latest()
		c.listed = h.StoredChanges(ctx, c.newest.Revision) // if it is too old for the head, the next pass lists anew
		if c.Moment = c.listed.Reach(c.newest); at.line == "" || at.line != c.newest.Line {
			c.Time = h.Changes().Queue.SeenUntil(c.Moment)
			return c
		}
		m, err := h.Manifest(ctx, c.newest) // a role that can only write does not see the users
		hasUsers := err != nil || at.users <= max(1, m.AuthRevision)
		if hasUsers && c.Revision >= at.Revision {
			c.Time = at.Time
		}
		isRecent := at.Time.Sub(c.Time) <= 2*t.Capture+time.Second // names have whole seconds
		hasGap := c.listed.End(c.newest.Line, c.backups).Last > c.Revision
		awaitsBackup := hasGap && time.Since(c.listed.Restarted(c.newest)) < longestWait
		if isRecent && !awaitsBackup {
			return c
		}
		if c.behind = isLast; isLast || timeout.Sleep(ctx, time.Second) != nil {
			return c
		}
	}
}

// StoredUntil returns the newest stored revision of a cluster with capture, and the last time at which everything was
// known to be stored. It can wait about one interval.
func (t Target) StoredUntil(ctx context.Context) catalog.Moment {
	repo, err := t.Repository(ctx)
	if err != nil {
		return catalog.Moment{}
	}
	h := history.Load(ctx, repo)
	return t.cover(ctx, h, t.askHead(ctx, t.Relate(ctx, h, nil), nil)).Moment
}

// checkCapture adds the problems of the captured changes, and returns what [Stored] needs of them.
func (t Target) checkCapture(ctx context.Context, h *history.History, at clusterHead, r *Result) Changes {
	warn := func(try message.Choice, format string, args ...any) {
		note := progress.FailureNotef(format, args...)
		found := warning(ProblemCapture, note.Text, try)
		found.Err = note.Err
		r.add(found)
	}
	c := t.cover(ctx, h, at)
	switch end := c.listed.End(c.newest.Line, c.backups).Last; {
	case c.listed.Err != nil:
		warn(message.CheckConfig(), "%v", c.listed.Err)
	case end > c.Revision:
		warn(message.Run("backup", t.Name),
			"changes were captured up to revision %d, but the last good revision is %d", end, c.Revision)
	case slices.ContainsFunc(c.backups, func(b catalog.Snapshot) bool { return b.Line == at.line && b.Unconfirmed }):
		// That line is a problem of its own, and a further backup would not end it.
	case at.line != "" && at.line != c.newest.Line:
		warn(message.Run("backup", t.Name), "the present data has no backup that changes can follow")
	case c.behind:
		warn(message.Run("check", t.Name).After("start requorum serve, or read its log"),
			"changes since revision %d of %s are not being stored", c.Revision, c.Time.UTC().Format(time.RFC3339))
	}
	for _, store := range h.Backups.Stores() {
		if o, ok := c.firstMissing(store); ok && c.listed.Err == nil && at.Time.Sub(o.Time) > 2*t.Capture+uploadTime {
			r.warn(ProblemCapture, fmt.Sprintf("store %s lacks the captured changes of %s", store, o.Span),
				copyTo(t.Name, store)...)
		}
	}
	found := Changes{Stored: c.Time, Revision: c.Revision}
	if t.repairsOutage(r) {
		return found
	}
	all := c.history.StoredChanges(ctx, 0)
	for _, v := range h.Changes().Trust.Views {
		if base, isUnextended := v.FindUnextended(ctx, all, c.backups, time.Now()); isUnextended {
			r.add(warning(ProblemUnlocked, fmt.Sprintf("in store %s, the lock of backup %s ends before the locks of the "+
				"changes that need it", v.Name, base.ID),
				message.Run("check", t.Name).After("start requorum serve, or read in its log why it extends no lock")).
				About(v.Name))
		}
	}
	for _, s := range slices.Backward(all.Streams) {
		found.Began = s.Began
		if i := slices.IndexFunc(s.Objects, func(o archive.Object) bool { return o.Failed }); i >= 0 {
			warn(message.Run("verify", t.Name).With(message.Switch("--all")),
				"captured changes have failed their verification, first %s in store %s", s.Objects[i].Span, s.Objects[i].Store)
		}
	}
	if c.listed.Err == nil {
		ranges, _ := all.Archive.BackupRanges(ctx, all.Lines, c.backups, rangeReads) // what is unknown is no gap
		found.Ranges = all.AddTo(ranges, c.backups)
	}
	return found
}

// firstMissing returns the first object after the newest backup whose revisions only other stores have.
func (c coverage) firstMissing(store string) (archive.Object, bool) {
	streams, reach := c.listed.After(c.newest), c.newest.Revision
	for _, s := range streams {
		own := archive.Stream{Objects: slices.DeleteFunc(slices.Clone(s.Objects),
			func(o archive.Object) bool { return o.Store != store })}
		reach = max(reach, own.Reach(catalog.Moment{Revision: c.newest.Revision}).Revision)
	}
	if reach >= c.Revision {
		return archive.Object{}, false
	}
	best := streams[0].Objects
	return best[slices.IndexFunc(best, func(o archive.Object) bool { return o.Last > reach })], true
}

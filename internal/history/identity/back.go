package identity

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/requorum/requorum/internal/etcd/census"
	"github.com/requorum/requorum/internal/etcd/cluster"
	"github.com/requorum/requorum/internal/history/holdings"
	"github.com/requorum/requorum/internal/store/changes"
	"github.com/requorum/requorum/internal/text/advice"
	"github.com/requorum/requorum/storage/catalog"
)

// A Continuity is whether a running cluster continues its backups. The zero value means that the cluster
// has no backup, or is another one.
type Continuity struct {
	Unknown bool // the stores or the members did not answer; the other fields are zero

	// Line is the line for the next backup. If New is true, it is not stored yet, and has no name of a cluster.
	Line catalog.Line
	New  bool
	// Recorded reports that no run has opened Line, and that it has no backup: serve has seen the cluster go back.
	Recorded bool

	Backup   catalog.Snapshot // the latest one, or the last one before the cluster went back
	Reached  int64            // the revision of Backup, or of the last change that was captured after it
	Returned bool             // the cluster had gone back, and has the data of Backup again
	// WentBack describes for a person that the cluster lacks what Backup has. It is empty if the cluster continues
	// Backup, or if a person has accepted Line.
	WentBack string
}

// Advice returns the two commands between which a person must choose if the cluster with this name went back.
func (h Continuity) Advice(name string) string {
	return advice.Of(advice.Run("repair", name), h.OfferAccept(name)).Sentence()
}

// OfferRestore returns the choice to undo that the cluster with this name went back, if all its members serve.
func (h Continuity) OfferRestore(name string) advice.Choice {
	return advice.Run("restore", name).
		With(advice.At(changes.RefUpTo(h.Backup, h.Reached)), advice.Flag{Name: "--replace-healthy", Value: name}).
		Keeping("the stored data").Losing("what only the running cluster has")
}

// OfferAccept returns the choice to confirm that the cluster with this name went back on purpose.
func (h Continuity) OfferAccept(name string) advice.Choice {
	return advice.Run("lines accept", name, h.Line.Line).Keeping("what runs now")
}

// RequireLines returns an error if there are backups but no lines. An empty restart looks like any backup then.
func RequireLines(lines []catalog.Line, snaps []catalog.Snapshot) error {
	if len(lines) > 0 || len(snaps) == 0 {
		return nil
	}
	return errors.New("the stores list backups, but nothing below " + catalog.LinesPrefix + ", so an empty restart of " +
		"etcd would go unnoticed: remove any object with that name, with all its versions and delete markers. If there " +
		"is none, protect the last good backup with requorum keep, and take a backup")
}

// CompareHistory compares the cluster that serves at a client's endpoints with its latest backup. statuses is a result
// of the client's Status. What cannot be read or asked is no difference.
func CompareHistory(ctx context.Context, c *cluster.Client, statuses []cluster.MemberStatus, stored Backups,
	now time.Time) Continuity {
	return CompareAfterFall(ctx, c, statuses, stored, now, catalog.Seen{})
}

// CompareAfterFall is [CompareHistory] for a caller that has seen the revision fall, and has not recorded that yet.
func CompareAfterFall(ctx context.Context, c *cluster.Client, statuses []cluster.MemberStatus, stored Backups,
	now time.Time, fall catalog.Seen) Continuity {
	lines, linesErr := stored.Lines(ctx)
	snaps, snapsErr := stored.Snapshots(ctx)
	compare := func(snaps []catalog.Snapshot) Continuity {
		latest, _, err := catalog.Find(lines, snaps, "latest", now)
		if err != nil || len(lines) == 0 {
			return Continuity{Unknown: linesErr != nil || snapsErr != nil || !fall.Time.IsZero()} // it may be unmounted
		}
		return compareWithLatest(ctx, c, statuses, stored, lines, snaps, latest, now, fall)
	}
	h := compare(snaps)
	isLater := func(s catalog.Snapshot) bool { return s.Failed() && !s.Time.Before(h.Backup.Time) }
	if h.WentBack != "" || !slices.ContainsFunc(snaps, isLater) {
		return h
	}
	witnesses := slices.Clone(snaps) // a damaged backup has a manifest that shows what the cluster had
	for i := range witnesses {
		witnesses[i].FailedAt = time.Time{}
	}
	later := compare(witnesses)
	if later.WentBack == "" {
		return h
	}
	if slices.ContainsFunc(snaps, func(s catalog.Snapshot) bool { return s.ID == later.Backup.ID && s.Failed() }) {
		later.WentBack += ", but has failed its verification, so it may not be restorable"
	}
	return later
}

// compareWithLatest is [CompareAfterFall] with what the stores list.
func compareWithLatest(ctx context.Context, c *cluster.Client, statuses []cluster.MemberStatus, stored Backups,
	lines []catalog.Line, snaps []catalog.Snapshot, latest catalog.Snapshot, now time.Time, fall catalog.Seen) Continuity {
	// A member without a leader may be what is left of the cluster that was replaced.
	statuses = slices.DeleteFunc(slices.Clone(statuses), func(s cluster.MemberStatus) bool { return s.Leader == 0 })
	captured := changes.Of(stored).In(latest.Stores...).WithQueue().List(ctx, lines, latest.Revision)
	serving := c.Serving(ctx, statuses) // after the listings, so that no backup is newer than the answers
	if len(serving) == 0 {
		return Continuity{Unknown: true}
	}
	serving = withoutReplaced(serving, lines)
	// A minority can have other data than the cluster: less after a fault, or more if the others restarted empty.
	slices.SortFunc(serving, func(a, b cluster.MemberStatus) int { return cmp.Compare(a.Revision, b.Revision) })
	r := running{client: c, MemberStatus: serving[len(serving)/2]}
	seen := catalog.Seen{ClusterID: cluster.HexID(r.ClusterID), Revision: r.Revision, RaftTerm: r.RaftTerm, Time: now}
	for i := range lines {
		if lines[i].Source == "" { // the credentials may not read it
			lines[i].ClusterID = seen.ClusterID
		}
	}
	var h Continuity
	h.Line, h.New = lineFor(lines, snaps, seen)
	unconfirmed, newest := !h.New && h.Line.Unconfirmed(), latest
	if unconfirmed {
		latest = lastBefore(snaps, latest, h.Line.Time)
		for _, s := range snaps { // a rival can have a lower revision
			if s.Line == latest.Line && s.Time.Equal(h.Line.Since) && s.Time.After(latest.Time) && !s.Failed() {
				latest, newest = s, s
			}
		}
	} else if fall.ClusterID == seen.ClusterID {
		latest = lastBefore(snaps, latest, fall.Time)
	}
	m, _ := stored.Manifest(ctx, latest) // without it, only lines and revisions are compared
	lacksData := func(m catalog.Manifest) bool {
		return r.compare(ctx, m) == cluster.Different || m.ClusterID == seen.ClusterID && lostUsers(ctx, c, serving, m)
	}
	var since time.Time
	for _, rival := range Rivals(ctx, stored, lines, snaps, m, now) {
		if other, err := stored.Manifest(ctx, rival); err == nil && r.Revision >= latest.Revision && lacksData(other) &&
			!lacksData(m) {
			latest, m, since = rival, other, rival.Time
			break
		}
	}
	h.Backup, h.Reached = latest, captured.Reach(latest).Revision
	if h.Line.Line != latest.Line && (h.Line.Accepted || h.Line.Elsewhere) || !r.replaces(ctx, lines, latest, m) {
		return Continuity{}
	}
	if m.ClusterID != seen.ClusterID || h.Line.Run != "" && h.Line.Line != latest.Line {
		m.Census = "" // a restore may go back on purpose
	}
	h.Recorded = !h.New && h.Line.Run == "" &&
		!slices.ContainsFunc(snaps, func(s catalog.Snapshot) bool { return s.Line == h.Line.Line })
	continues := h.Line.Line == latest.Line
	leave := func(reason string) {
		if !h.New && !unconfirmed && !h.Recorded {
			h.open(lines, seen, reason)
			h.Line.Since = since
		}
	}
	compareCaptured := func() cluster.Comparison {
		return c.CompareRows(ctx, r.Endpoint, h.Reached, captured.LastRows(ctx, latest))
	}
	lacks := ""
	switch {
	case r.Revision < h.Reached:
		lacks = fmt.Sprintf("it is at revision %d", r.Revision)
		leave(fmt.Sprintf("revision %d is below that of backup %s", r.Revision, latest.ID))
	case (h.New || continues || unconfirmed) && lostUsers(ctx, c, serving, m):
		lacks = "it lacks changes of users or roles"
		leave("changes of users or roles in backup " + latest.ID + " are missing")
	case unconfirmed || h.Recorded && h.Line.FirstRevision < h.Reached:
		switch same := r.compare(ctx, m); {
		case same == cluster.Equal && h.Reached > latest.Revision && compareCaptured() != cluster.Equal:
			lacks = "it may lack captured changes (if you have put its own disk back, keep what runs now)"
		case same == cluster.Equal && lostBackup(ctx, stored, lines, snaps) != "":
			lacks = "it may lack the data of a later backup that is in no store"
		case same == cluster.Equal && latest.ID == newest.ID && m.AuthRevision <= 1 && !m.AuthEnabled: // no hash has users
			h.open(lines, seen, "the data of backup "+latest.ID+" is back, after the empty line "+h.Line.Line)
			h.Returned, h.Line.Parent, h.Line.ParentKnown = true, latest.Line, true
			return h
		case same == cluster.Different:
			lacks = fmt.Sprintf("it has reached revision %d with other data", r.Revision)
		default:
			lacks = fmt.Sprintf("it was at revision %d, and whether its data is back since cannot be compared (if you have "+
				"put its own disk back, keep what runs now)", h.Line.FirstRevision)
		}
	case continues && fall.ClusterID == seen.ClusterID && fall.Revision < h.Reached && fall.Time.After(latest.Time):
		lacks, seen.Revision, seen.Time = fmt.Sprintf("it was at revision %d", fall.Revision), fall.Revision, fall.Time
		leave(fmt.Sprintf("revision %d is below that of backup %s", fall.Revision, latest.ID))
	case (h.New || continues || h.Recorded) && r.hasJumped(m):
		leave(fmt.Sprintf("revision %d was not reached by writes since backup %s", r.Revision, latest.ID))
		keys, err := c.CountKeys(ctx, r.Endpoint)
		if err != nil || keys >= m.Keys-m.LeasedKeys {
			return h
		}
		lacks = fmt.Sprintf("it was restored by hand, and has %d of %d keys", keys, m.Keys)
	case h.New && r.replacesEmpty(m) && r.compare(ctx, m) != cluster.Equal:
		lacks = "it has another cluster id, and was not restored from a snapshot"
	case mostDiffer(ctx, c, serving, m), m.ClusterID == seen.ClusterID && compareCaptured() == cluster.Different:
		lacks = fmt.Sprintf("it has reached revision %d with other data", r.Revision)
		leave(differsFrom(latest.ID))
	default:
		return h
	}
	if h.New {
		h.Line.Empty = BeganEmpty(r.MemberStatus) || h.Reached > latest.Revision // capture takes a backup at once
	}
	how := "has lost data"
	if h.Line.Empty {
		how = "was started empty, or on an old copy of its disk"
	}
	h.WentBack = fmt.Sprintf("the cluster %s: %s, and backup %s of %s has revision %d", how, lacks, latest.ID,
		latest.Time.Format(time.RFC3339), h.Reached)
	if h.Reached > latest.Revision {
		h.WentBack += " with its captured changes"
	}
	return h
}

// withoutReplaced leaves out the members of a cluster that a restore has replaced, if other members serve too.
func withoutReplaced(serving []cluster.MemberStatus, lines []catalog.Line) []cluster.MemberStatus {
	replaced := holdings.Superseded(lines)
	others := slices.DeleteFunc(slices.Clone(serving), func(s cluster.MemberStatus) bool {
		return slices.Contains(replaced, cluster.HexID(s.ClusterID))
	})
	if len(others) == 0 {
		return serving
	}
	return others
}

// lostBackup returns the last backup if only a record names it, or "".
func lostBackup(ctx context.Context, stored Backups, lines []catalog.Line, snaps []catalog.Snapshot) string {
	if recorded, ok := stored.(interface {
		LostBackup(context.Context, []catalog.Line, []catalog.Snapshot) string
	}); ok {
		return recorded.LostBackup(ctx, lines, snaps)
	}
	return ""
}

// lastBefore returns the last good backup in the line of latest from before the cluster went back, or else latest.
// Later ones can be of the new history, if they were taken while no store had the record of that.
func lastBefore(snaps []catalog.Snapshot, latest catalog.Snapshot, back time.Time) catalog.Snapshot {
	earlier := slices.DeleteFunc(slices.Clone(snaps), func(s catalog.Snapshot) bool {
		return s.Line != latest.Line || s.Failed() || s.Time.After(back)
	})
	if !latest.Time.After(back) || len(earlier) == 0 {
		return latest
	}
	return slices.MaxFunc(earlier, func(a, b catalog.Snapshot) int { return cmp.Compare(a.Revision, b.Revision) })
}

// Contradicted returns the new line for a member whose database contradicts last, the last backup of its line.
func Contradicted(lines []catalog.Line, line catalog.Line, last catalog.Manifest, seen catalog.Seen) Continuity {
	h := Continuity{Line: line, Backup: last.Snapshot()}
	lines = slices.DeleteFunc(slices.Clone(lines), func(l catalog.Line) bool { return l.Line == line.Line })
	h.open(append(lines, line), seen, differsFrom(last.ID))
	h.Line.Since = last.Time
	return h
}

func differsFrom(backup string) string {
	return "the data differs from backup " + backup + " at its revision"
}

// BeganEmpty reports whether each revision has a raft entry. A restored snapshot has more revisions than entries.
func BeganEmpty(m cluster.MemberStatus) bool {
	return uint64(m.Revision) <= m.RaftIndex+1 //nolint:gosec // revisions are positive
}

// mostDiffer reports whether most members have another hash than a backup. A single one may be damaged.
func mostDiffer(ctx context.Context, c *cluster.Client, members []cluster.MemberStatus, m catalog.Manifest) bool {
	others := 0
	for _, member := range members {
		if (running{member, c}).compare(ctx, m) != cluster.Different {
			others++
		}
		if 2*others >= len(members) {
			return false
		}
	}
	return true
}

// lostUsers reports whether the members have seen fewer changes of users and roles than a backup. The member that sent
// the backup must be one of them, because members that have run etcd 3.4 can count differently.
func lostUsers(ctx context.Context, c *cluster.Client, members []cluster.MemberStatus, m catalog.Manifest) bool {
	sent := func(s cluster.MemberStatus) bool { return cluster.HexID(s.MemberID) == m.Member.ID }
	return m.AuthRevision > 1 && m.Member != nil && slices.ContainsFunc(members, sent) &&
		!slices.ContainsFunc(members, func(s cluster.MemberStatus) bool {
			revision := c.AuthRevision(ctx, s.Endpoint)
			return revision == 0 || revision >= m.AuthRevision
		})
}

// lineFor returns the line for a backup of a cluster, by the revisions of the backups.
func lineFor(lines []catalog.Line, snaps []catalog.Snapshot, seen catalog.Seen) (line catalog.Line, isNew bool) {
	newest := map[string]catalog.Seen{}
	for _, s := range snaps {
		newest[s.Line] = newest[s.Line].Higher(catalog.Seen{Revision: s.Revision})
	}
	id, open, _ := catalog.Continue(lines, newest, seen)
	if open != nil {
		return *open, true
	}
	return lines[slices.IndexFunc(lines, func(l catalog.Line) bool { return l.Line == id })], false
}

// open replaces the line, which the cluster continues only by its numbers, by a new one.
func (h *Continuity) open(lines []catalog.Line, seen catalog.Seen, reason string) {
	h.Line, h.New = lineFor(lines, []catalog.Snapshot{{Line: h.Line.Line, Revision: seen.Revision + 1}}, seen)
	h.Line.Reason = reason
}

// running is the member that represents a running cluster.
type running struct {
	cluster.MemberStatus
	client *cluster.Client
}

// replaces reports whether the cluster has the id or the addresses of the cluster that a backup was taken from.
func (r running) replaces(ctx context.Context, lines []catalog.Line, backup catalog.Snapshot, m catalog.Manifest) bool {
	if slices.ContainsFunc(lines, func(l catalog.Line) bool {
		return l.Line == backup.Line && l.ClusterID == cluster.HexID(r.ClusterID)
	}) {
		return true
	}
	var members []cluster.Member // without them, the relation is unknown
	for _, listed := range r.client.Memberships(ctx) {
		if listed.Endpoint == r.Endpoint {
			members = listed.Members
		}
	}
	relation := Lookup(ctx).Relate(Live("", r.ClusterID, members), Stored(m))
	return relation == Same || relation == Rebuilt
}

// replacesEmpty reports whether the cluster has another id than a backup, and began empty. A restore by requorum raises
// the raft index as well as the revision, by a billion.
func (r running) replacesEmpty(m catalog.Manifest) bool {
	const restored = 500_000_000
	return m.ClusterID != "" && m.ClusterID != cluster.HexID(r.ClusterID) && BeganEmpty(r.MemberStatus) &&
		r.Revision-m.Revision < restored
}

// hasJumped reports whether the cluster of a backup has made more revisions than raft entries since. Only a restored
// snapshot does that.
func (r running) hasJumped(m catalog.Manifest) bool {
	const slack = 1000 // a member does not read both numbers at once
	return m.ClusterID == cluster.HexID(r.ClusterID) &&
		r.Revision-m.Revision > int64(r.RaftIndex-m.RaftIndex)+slack //nolint:gosec // the difference can be negative
}

// compare compares a small database with a backup: by its hash, or after a compaction by its census.
func (r running) compare(ctx context.Context, m catalog.Manifest) cluster.Comparison {
	if r.DBSizeInUse > cluster.SmallDatabase || m.HashKV.Revision == 0 {
		return cluster.Incomparable
	}
	result, counted := r.compareHash(ctx, m), census.Parse(m.Census)
	if result != cluster.Incomparable || counted == nil {
		return result
	}
	keys, _ := r.client.ListKeys(ctx, r.Endpoint, counted.Revision) // none after an error
	for _, k := range keys {
		if counted.Contradicts(census.Name(k.Key), k.CreateRevision, k.ModRevision) {
			return cluster.Different
		}
	}
	return cluster.Incomparable
}

// compareHash compares the hash with that of a backup, at the revision of the backup.
func (r running) compareHash(ctx context.Context, m catalog.Manifest) cluster.Comparison {
	ctx, cancel := context.WithTimeout(ctx, hashPatience)
	defer cancel()
	hash, err := r.client.HashKV(ctx, r.Endpoint, m.HashKV.Revision)
	if err != nil {
		return cluster.Incomparable
	}
	if hash.CompactRevision < m.HashKV.CompactRevision { // no history loses a compaction, but that hash can be cached
		if now, err := r.client.HashKV(ctx, r.Endpoint, 0); err == nil && now.CompactRevision < m.HashKV.CompactRevision {
			return cluster.Different
		}
	}
	result, _ := cluster.Hash(m.HashKV).Compare(hash)
	return result
}

// hashPatience bounds the wait for the hash of a small database.
const hashPatience = 5 * time.Second

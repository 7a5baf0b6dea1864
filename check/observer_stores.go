package check

import (
	"context"
	"errors"
	"io/fs"
	"net"
	"net/url"
	"slices"
	"time"

	"github.com/requorum/requorum/internal/archive"
	"github.com/requorum/requorum/internal/decide"
	"github.com/requorum/requorum/internal/diagnosis"
	"github.com/requorum/requorum/internal/etcd"
	"github.com/requorum/requorum/internal/history"
	"github.com/requorum/requorum/storage/catalog"
	"github.com/requorum/requorum/storage/repository"
)

// This file gathers the parts of a round that come from the stores.

// LongestMaintenance limits an announcement, because a forgotten one would hide a dead member.
const LongestMaintenance = 7 * 24 * time.Hour

// The times of a series.
const (
	recallMembersTimeout = 3 * time.Second  // for the members of the newest backup
	announceTimeout      = 5 * time.Second  // for holds and maintenance
	compareTimeout       = 10 * time.Second // for a comparison with the backups

	retryInterval    = time.Minute      // between two reads of what is unknown, or may have ended
	wentBackInterval = 10 * time.Second // between two comparisons while the cluster lacks stored data
	listingValid     = 10 * time.Minute // how long a listing can show that all is well
)

// recallMembers adds what is known of the members to a survey in which none has answered: the number of voters in the
// round before, or else what the newest backup has. Voters without an endpoint may still serve.
func (ob *Observer) recallMembers(ctx context.Context, o *diagnosis.Survey) {
	r, t := &ob.round, ob.target
	if o.Answered() {
		var urls []string
		for _, m := range o.Listed {
			if !m.IsLearner {
				urls = append(urls, m.ClientURLs...)
			}
		}
		r.AreEndpointsUnproven, r.OtherURLs, r.VoterURLs = false, nil, t.chooseVoterURLs(*o, urls)
	}
	if known := r.Survey.Voters; known > 0 || len(o.Members) == 0 || o.Answered() {
		o.Recall(known)
		return
	}
	ctx, cancel := ob.limit(ctx, recallMembersTimeout)
	defer cancel()
	h := ob.load(ctx)
	if h == nil {
		return
	}

	manifest, err := h.LatestManifest(ctx) // what cannot be read is a problem of the backups
	r.AreEndpointsUnproven = errors.Is(err, fs.ErrNotExist) || err == nil && !namesEndpointOf(manifest, *o)
	if t.Restorer != nil { // the configuration has the members
		return
	}
	voters := slices.DeleteFunc(slices.Clone(manifest.Members), func(m catalog.Member) bool { return m.Learner })
	o.Recall(len(voters))

	var urls []string
	for _, m := range voters {
		urls = append(urls, m.ClientURLs...)
	}
	r.VoterURLs = t.chooseVoterURLs(*o, urls)
	mayBeMember := func(m diagnosis.ObservedMember) bool {
		return slices.ContainsFunc(urls, func(u string) bool { return mayBeAlias(m.Endpoint, u) })
	}
	namesOthers := r.AreEndpointsUnproven && manifest.Member != nil && !slices.ContainsFunc(o.Members, mayBeMember)
	if namesOthers && t.Repair == nil {
		r.OtherURLs = urls
	}
}

// chooseVoterURLs returns [Round].VoterURLs. It returns nil if the advice for the cluster needs no endpoints, and if
// the URLs cannot lead to all voters, as when each advertises localhost.
func (t Target) chooseVoterURLs(o diagnosis.Survey, urls []string) []string {
	hasOtherAdvice := t.Restorer != nil || t.Repair != nil || t.Distribution != "" || t.IsRepairedOnNode || t.IsStatefulSet
	urls = slices.Compact(slices.Sorted(slices.Values(urls)))
	if hasOtherAdvice || o.Unasked == 0 || len(urls) < o.Voters {
		return nil
	}
	return urls
}

// mayBeAlias reports whether two URLs may lead to one server: they have the same port, and the same host or one that is
// a name or a local address.
func mayBeAlias(a, b string) bool {
	first, errFirst := url.Parse(a)
	second, errSecond := url.Parse(b)
	if errFirst != nil || errSecond != nil {
		return true
	}
	isAmbiguous := func(host string) bool {
		ip := net.ParseIP(host)
		return ip == nil || ip.IsLoopback() || ip.IsUnspecified()
	}
	return first.Host == second.Host ||
		first.Port() == second.Port() && (isAmbiguous(first.Hostname()) || isAmbiguous(second.Hostname()))
}

// namesEndpointOf reports whether a backup was taken from an endpoint of a survey, or lists one as a client URL.
func namesEndpointOf(manifest catalog.Manifest, o diagnosis.Survey) bool {
	isAsked := func(u string) bool { return o.MemberAt(u).Endpoint != "" }
	return manifest.Member != nil && isAsked(manifest.Member.Endpoint) ||
		slices.ContainsFunc(manifest.Members, func(m catalog.Member) bool {
			return slices.ContainsFunc(m.ClientURLs, isAsked)
		})
}

// readAnnouncements reads why members may be down on purpose: maintenance, or a restore. before is the survey of the
// round before. In a series, what was known stays while the stores do not answer.
func (ob *Observer) readAnnouncements(ctx context.Context, before diagnosis.Survey) {
	r, o := &ob.round, ob.round.Survey
	if ob.series == nil {
		if h := ob.load(ctx); h != nil {
			r.Holds = h.Holds
		}
		if ob.stores.History != nil && ob.target.Repair == nil { // a repair is asked for, also in maintenance
			r.Maintenance, _ = readMaintenance(ctx, ob.stores.listRecords(ctx), o.Time) // checkBackups reports it
		}
		return
	}

	hasNewLeader := before.LeaderID != "" && before.LeaderID != o.LeaderID
	if !ob.series.MayRun(o) && !hasNewLeader && (isComplete(o) || o.Time.Sub(ob.announceAt) < retryInterval) {
		return
	}
	ob.announceAt = o.Time
	ctx, cancel := ob.limit(ctx, announceTimeout)
	defer cancel()
	repo, log := ob.series.Repository, ob.series.Log

	until, err := readMaintenance(ctx, repo.ListRecords(ctx, o.Time.Add(-LongestMaintenance)), o.Time)
	if err != nil {
		log.Warn("whether maintenance was announced is unknown", "error", err)
	}
	if err == nil || !until.IsZero() {
		r.Maintenance = until
	}
	holds, err := repo.Holds(ctx)
	if err != nil {
		log.Warn("whether a restore runs is unknown", "error", err)
	}
	if err == nil || len(holds) > 0 {
		r.Holds = holds
	}
}

// readMaintenance returns when the last announced maintenance ends, or zero without an announcement.
func readMaintenance(ctx context.Context, records repository.RecordList, now time.Time) (time.Time, error) {
	listed := listedOf(records, catalog.MaintenanceRecords, now.Add(-LongestMaintenance))
	announced, err := records.Read(ctx, listed[max(0, len(listed)-1):])
	if len(announced) == 0 {
		return time.Time{}, err
	}
	return announced[0].Ended, err
}

// findFall returns [Round].FellFrom. A member that has just started reports an old revision, so only the revision after
// a linearizable read proves a fall.
func (ob *Observer) findFall(ctx context.Context, o diagnosis.Survey) (from int64) {
	if o.Healthy == 0 || len(o.ClusterIDs) != 1 {
		return 0
	}
	seen := catalog.Seen{ClusterID: o.ClusterIDs[0], Revision: o.Revision, Time: o.Time}
	isLower := func() bool {
		return history.RelateByNumbers(history.CopyOfSeen(seen), history.CopyOfSeen(ob.seen)).WentBack()
	}
	if isLower() {
		serving := ob.client.Serving(ctx, o.Statuses)
		if len(serving) == 0 { // the next round decides
			return 0
		}
		for _, m := range serving {
			seen.Revision = max(seen.Revision, m.Revision)
		}
	}

	if isLower() {
		ob.fall, from = seen, ob.seen.Revision
	}
	ob.seen = seen
	return from
}

// CompareNext makes the next round compare the cluster with its backups.
func (ob *Observer) CompareNext() { ob.compareAt = ob.round.Survey.Time.Add(time.Nanosecond) }

// compareWithBackups sets the comparison of the round. A series lists the stores after each sign that members were
// restarted or replaced, and else only if an earlier listing does not show that all is well.
func (ob *Observer) compareWithBackups(ctx context.Context) {
	o := ob.round.Survey
	if ob.series == nil {
		if h := ob.load(ctx); h != nil {
			ob.round.Comparison = ob.compare(ctx, h)
		}
		return
	}

	isRepeated := !ob.compareAt.IsZero() && !o.Time.Before(ob.compareAt)
	isDue := ob.hasSign || isRepeated || !ob.fall.Time.IsZero()
	if o.Healthy > 0 && (isDue || ob.details.At.Equal(o.Time) && !ob.continuesListed(ctx)) {
		ob.compareAndRecord(ctx)
	}
}

// compare compares the cluster of the round with a listing. Only a quorum has the present data.
func (ob *Observer) compare(ctx context.Context, h *history.History) Comparison {
	o := ob.round.Survey
	c := Comparison{At: o.Time, WasHeld: len(h.Holds) > 0}
	switch {
	case ob.series != nil:
		c.Continuity = h.RelateRunning(ctx, history.Running{Client: ob.client, Statuses: o.Statuses, Fall: ob.fall}, o.Time)
	case o.Serving() == decide.QuorumYes: // with a new client, because members can have returned since the survey began
		c.Continuity = ob.target.including(o).Relate(ctx, h, o.Statuses)
	}
	if c.Fork == nil {
		c.Fork = ob.findFork(ctx, h, c.HasAll())
	}
	return c
}

// findFork searches for a second writer that the comparison has not met, as after a new backup. A series searches only
// for the one that it knows, and keeps it unless the stores show that it has ended.
func (ob *Observer) findFork(ctx context.Context, h *history.History, hasAll bool) *archive.Fork {
	known := ob.round.Comparison.Fork
	if ob.series != nil && known == nil {
		return nil
	}
	fork := h.Writers(ctx, history.WriterSearch{HasAll: hasAll}).Fork
	if fork == nil && (h.Unlisted() != nil || ctx.Err() != nil) {
		return known
	}
	return fork
}

// continuesListed reports whether the cluster still continues its backups as they were last listed.
func (ob *Observer) continuesListed(ctx context.Context) bool {
	ctx, cancel := ob.limit(ctx, compareTimeout)
	defer cancel()
	o := ob.round.Survey
	listed := ob.series.Since(ctx, o.Time.Add(-listingValid))
	h := listed.RelateRunning(ctx, history.Running{Client: ob.client, Statuses: o.Statuses}, o.Time)
	return !h.Unknown && !h.New && !h.WentBack() && h.Fork == nil && h.Line.Line == ob.round.Comparison.Line.Line
}

// compareAndRecord compares the cluster with a new listing. It stores the line of a cluster that went back or has
// returned, because writes and a compaction can remove every sign of that before the next backup.
func (ob *Observer) compareAndRecord(ctx context.Context) {
	ctx, cancel := ob.limit(ctx, compareTimeout)
	defer cancel()
	now, c := ob.round.Survey.Time, ob.compare(ctx, ob.load(ctx))
	switch {
	case c.Unknown: // what was known remains valid
		ob.compareAt = now.Add(retryInterval)
		return
	case c.WentBack():
		ob.compareAt = now.Add(wentBackInterval)
	case c.Fork != nil:
		ob.compareAt = now.Add(retryInterval)
	default:
		ob.compareAt = time.Time{}
	}
	ob.round.Comparison = c

	// A restore or a rollback opens its own line before it ends its hold, which every store that answers has.
	isNews := func(c Comparison) bool { return c.New && (c.WentBack() || c.Evidence == history.Returned) }
	if isNews(c) {
		if holds, _ := ob.series.Repository.Holds(ctx); len(holds) == 0 {
			if c = ob.compare(ctx, ob.load(ctx)); isNews(c) && !ob.record(ctx, c.Line) {
				return
			}
		}
	}
	ob.fall = catalog.Seen{}
}

// record stores a line, and reports whether a store has taken it.
func (ob *Observer) record(ctx context.Context, line catalog.Line) bool {
	repo := ob.series.Repository
	line.Cluster = repo.Cluster()
	err := repo.OpenLine(ctx, line)
	if err != nil {
		ob.series.Log.Warn("not every store has the record that the cluster went back", "error", err)
	}
	return !errors.Is(err, repository.ErrNoStore)
}

// RecordFall records a fall of the revision that the caller has seen between two rounds. It returns an error unless
// that is done, or the stores have no backup to protect.
func (s Series) RecordFall(ctx context.Context, client *etcd.Client, fall catalog.Seen) error {
	statuses, err := client.Status(ctx)
	ob := Observer{client: client, series: &s, fall: fall}
	ob.round.Survey = diagnosis.Survey{Statuses: statuses, Time: fall.Time}
	if ob.compareAndRecord(ctx); !ob.fall.Time.IsZero() {
		if h := s.Load(ctx); len(h.Snaps) > 0 || h.SnapsErr != nil {
			return errors.New("that is not recorded in a store yet")
		}
	}
	return err
}

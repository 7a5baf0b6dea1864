package check

import (
	"context"
	"log/slog"
	"time"

	"github.com/requorum/requorum/internal/diagnosis"
	"github.com/requorum/requorum/internal/etcd"
	"github.com/requorum/requorum/internal/history"
	"github.com/requorum/requorum/storage/catalog"
	"github.com/requorum/requorum/storage/repository"
)

// An Observer gathers the rounds of one cluster. The single round of a check asks everything, and waits for each
// answer. A series repeats what is expensive only when it is due, and limits each wait for a store. An Observer is not
// safe for concurrent use.
type Observer struct {
	// DetailsValid is how long clocks, certificates and hashes are not read again. The caller can change it.
	DetailsValid time.Duration

	target Target
	client *etcd.Client // nil if no member can be asked
	depth  surveyDepth
	series *Series // nil for a single round
	stores *Result // of a single round, which loads them once

	round      Round // the last one; its parts from the stores stay until they are read again
	details    diagnosis.Details
	previous   diagnosis.Survey // the last one, if it had a healthy member
	difference etcd.Difference  // between the members, when their hashes were last compared
	hasSign    bool             // the members were restarted or replaced since the round before

	seen       catalog.Seen // the last revision of a cluster with a healthy member
	fall       catalog.Seen // a lower revision than before, until a store has the record of it
	compareAt  time.Time    // when the cluster is compared with its backups again; zero: only after a sign
	announceAt time.Time    // when holds and maintenance were last read
}

// A Series has what an [Observer] needs to gather one round after the other.
type Series struct {
	Repository *repository.Repository
	// Load lists the stores anew. Since can return a listing that began at a time or later.
	Load  func(context.Context) *history.History
	Since func(context.Context, time.Time) *history.History
	// MayRun is called once in each round, and reports whether a restore may have begun or ended.
	MayRun func(diagnosis.Survey) bool
	Log    *slog.Logger
}

// NewObserver returns an observer for a series of rounds. It asks no hosts. The caller closes the client.
func NewObserver(t Target, client *etcd.Client, s Series) *Observer {
	return &Observer{target: t, client: client, series: &s}
}

// Gather asks the members and the stores. A cluster that is down gives a round, too. The only error is that ctx has
// ended before the members have answered.
func (ob *Observer) Gather(ctx context.Context) (Round, error) {
	before, o := ob.round.Survey, diagnosis.Survey{Time: time.Now()}
	if ob.client != nil {
		o = ob.survey(ctx)
	}
	if ctx.Err() != nil && (o.IsCut || ob.series == nil) { // late hashes must not hide the answers from a series
		return Round{}, context.Cause(ctx)
	}

	ob.round.HasConfigFile = ob.target.HasConfigFile
	ob.recallMembers(ctx, &o)
	ob.round.Survey, ob.round.FellFrom = o, ob.findFall(ctx, o)
	ob.readAnnouncements(ctx, before)
	ob.compareWithBackups(ctx)
	if ob.depth != hostsNever && ob.round.Comparison.WentBack() && o.Hosts.Hosts.Access == diagnosis.NotAsked {
		ob.round.Survey = ob.surveyHosts(ctx, o, nil) // they can show that a restore is the wrong remedy
	}
	ob.round.Facts = ob.joinFacts(ctx)
	return ob.round, nil
}

// joinFacts returns the facts for the diagnosis. A series summarizes the stores only if they must tell two clusters
// apart.
func (ob *Observer) joinFacts(ctx context.Context) diagnosis.Facts {
	t, o, holds := ob.target, ob.round.Survey, ob.round.Holds
	f := diagnosis.Facts{Cluster: t.Name, Kubernetes: t.Kubernetes}
	if ob.series != nil && isComplete(o) { // it reads the holds only while members are missing
		holds = nil
	}
	if f.Hold = HoldFact(holds); len(holds) == 0 || o.Healthy > 0 {
		f.WentBack = WentBackFact(t.Name, ob.round.Comparison.Continuity)
	}

	switch {
	case ob.series == nil:
		f.IsRepairedOnNode = t.IsRepairedOnNode
		if finder, err := t.openFinder(ctx, ob.stores); err == nil { // checkBackups reports it
			f.Stores = finder.Summarize(ctx)
		}
	case len(o.ClusterIDs) > 1:
		ctx, cancel := ob.limit(ctx, compareTimeout)
		defer cancel()
		finder := history.Finder{History: ob.series.Since(ctx, o.Time.Add(-time.Minute)), Now: o.Time}
		f.Stores = finder.Summarize(ctx)
	}
	o.AddTo(&f)
	return f
}

// isComplete reports whether every voter that can be asked is healthy.
func isComplete(o diagnosis.Survey) bool { return o.Healthy+o.Unasked >= o.Voters }

// limit returns the context for a request to the stores. Those that hang must not delay the next round of a series.
func (ob *Observer) limit(ctx context.Context, d time.Duration) (context.Context, context.CancelFunc) {
	if ob.series == nil {
		return ctx, func() {}
	}
	return context.WithTimeout(ctx, d)
}

// load returns a new listing of the stores, or the one listing of a single round. It is nil if they cannot be opened.
func (ob *Observer) load(ctx context.Context) *history.History {
	if ob.series != nil {
		return ob.series.Load(ctx)
	}
	_, _ = ob.target.load(ctx, ob.stores) // checkBackups reports the error
	return ob.stores.History
}

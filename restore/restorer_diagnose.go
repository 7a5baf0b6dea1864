package restore

import (
	"cmp"
	"context"
	"maps"
	"slices"

	"github.com/requorum/requorum/internal/decide"
	"github.com/requorum/requorum/internal/diagnosis"
	"github.com/requorum/requorum/internal/history"
	"github.com/requorum/requorum/internal/message"
	"github.com/requorum/requorum/restore/hostapi"
)

// gatherFacts reads the disks, and asks the raft logs and the agents what the diagnosis needs of them.
func (r *restoration) gatherFacts(ctx context.Context, g *planInputs) (diagnosis.Facts, error) {
	o, last := g.o, latest(g.o.states)
	f := diagnosis.Facts{Cluster: r.Cluster, Hosts: diagnosis.Hosts{Access: diagnosis.HostsAsked}, Gone: r.without,
		Stores: r.archive.newFinder(g.history, "").Summarize(ctx), Unfinished: describeOpenRun(r.Cluster, o.states)}
	disks, err := r.readDisks(ctx, g)
	if err != nil {
		return f, err
	}
	r.fleet.addEnds(ctx, o)
	for _, m := range r.Members {
		member := o.describeMember(m)
		member.Disk = disks[m.Name]
		if s, isReached := o.states[m.Name]; isReached {
			member.Machine = r.fleet.describeMachine(ctx, o, m.Member, s, member.Disk)
			f.Stores.Superseded = append(f.Stores.Superseded, g.history.findReplacedBy(s.Journal, member.Disk.Log.ClusterID)...)
		}
		f.Members = append(f.Members, member)
	}
	f.Members = append(f.Members, r.fleet.describeUnconfigured(o)...)
	r.readEntries(ctx, &f)
	isUnread := func(m diagnosis.Member) bool { return m.Disk.State == diagnosis.Unread }
	if len(o.healthy) > 0 && len(o.healthy) < len(r.Members) && !slices.ContainsFunc(f.Members, isUnread) {
		f.WaysBack = r.findWaysBack(ctx, g.history.loaded, o)
	}
	r.askAgents(ctx, &f, g.history.loaded, last)
	return f, context.Cause(ctx)
}

// readEntries reads the entries of the best raft log that the other logs are compared with. What a host does not answer
// stays unknown.
func (r *restoration) readEntries(ctx context.Context, f *diagnosis.Facts) {
	name, indexes := f.EntriesToRead()
	if len(indexes) == 0 {
		return
	}
	m, entries := r.member(name), map[uint64]diagnosis.Entry{}
	for _, index := range indexes {
		s, err := m.On.Inspect(ctx, hostapi.InspectRequest{Member: m.Member, Log: true, Entry: index})
		switch {
		case err != nil || s.Log == nil || s.Log.Problem != "":
		case s.EntrySum == nil:
			entries[index] = diagnosis.Entry{IsRemoved: true}
		default:
			entries[index] = diagnosis.Entry{Sum: *s.EntrySum}
		}
	}
	f.Members[slices.IndexFunc(f.Members, func(m diagnosis.Member) bool { return m.Name == name })].Disk.Entries = entries
}

// findWaysBack returns [diagnosis.Facts].WaysBack of a cluster that serves, or nil unless it went back.
func (r *restoration) findWaysBack(ctx context.Context, h *history.History, o *observation) []message.Choice {
	facts := decide.Facts{Cluster: decide.Cluster{Serving: o.healthy}}
	if r.gatherer.addWentBack(ctx, h, o, &facts); facts.Cluster.WentBack == nil {
		return nil
	}
	restore := decide.Request{Action: decide.Restore, Cluster: r.Cluster}
	return decide.Assess(facts, restore).Commands(restore).Choices
}

// describeMember returns what the etcd of a configured member has shown, from here and on its host.
func (o *observation) describeMember(m hostapi.Placed) diagnosis.Member {
	seen := o.here.MemberAt(m.ClientURL)
	s, isReached := o.states[m.Name]
	if _, isOfOther := o.states[seen.Name]; isOfOther && seen.Name != m.Name && isReached && s.Stopped() {
		return diagnosis.Member{Name: m.Name, Answer: diagnosis.Closed} // its URL leads elsewhere, as 0.0.0.0 does
	}

	found := diagnosis.Member{Name: m.Name, Answer: seen.Answer(), ClusterID: seen.ClusterID, Revision: seen.Revision}
	switch v := o.voterOf(m); {
	case v.Quorum == decide.QuorumYes:
		found.Answer = diagnosis.Serves
	case isReached && (s.Stopped() || o.keepsCrashing(m.Name)):
		found.Answer = diagnosis.Closed
	case v.Quorum == decide.QuorumNo && len(s.Running) > 0, o.leaderless(m.ClientURL) && o.answered(m.ClientURL):
		found.Answer = diagnosis.NoLeader
	case v.Quorum == decide.QuorumNo:
		found.Answer = diagnosis.Closed
	case isReached && found.Answer != diagnosis.Closed, found.Answer == diagnosis.Serves:
		found.Answer = diagnosis.Unclear
	}
	for why, names := range o.hidden {
		if slices.Contains(names, m.Name) {
			found.Failure = cmp.Or(diagnosis.FailureOf(seen.Err), &diagnosis.Failure{What: why})
		}
	}
	return found
}

// describeUnconfigured returns the voters of the newest list that the configuration has under no name or address. While
// a configured member serves, the list of the running cluster counts instead.
func (fl *fleet) describeUnconfigured(o *observation) (members []diagnosis.Member) {
	if o.last == nil || len(o.healthy) > len(o.unnamed) {
		return nil
	}
	for _, name := range slices.Sorted(maps.Keys(o.last.quorum)) {
		m := diagnosis.Member{Name: name, Unconfigured: true, Disk: diagnosis.Disk{Why: "it is not configured"}}
		switch v := o.last.quorum[name]; {
		case v.Quorum == decide.QuorumYes:
			m.Answer = diagnosis.Serves
		case slices.ContainsFunc(fl.Members, func(known hostapi.Placed) bool { return known.Name == name }):
			continue
		case v.Electing:
			m.Answer = diagnosis.NoLeader
		}
		members = append(members, m)
	}
	return members
}

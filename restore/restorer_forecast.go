package restore

import (
	"context"
	"errors"
	"strings"

	"github.com/requorum/requorum/agents"
	"github.com/requorum/requorum/internal/decide"
	"github.com/requorum/requorum/internal/etcd"
	"github.com/requorum/requorum/internal/history"
	"github.com/requorum/requorum/internal/message"
	"github.com/requorum/requorum/restore/hostapi"
	"github.com/requorum/requorum/storage"
	"github.com/requorum/requorum/storage/catalog"
)

// A Forecast applies the rules of a restore to what a check has read, as if every data dir were lost now. It opens no
// database, and asks neither a member nor a host. It is for requorum's own commands.
type Forecast struct {
	Cluster    string
	Members    []history.Member // the configured ones; can be empty
	Repository Repository
	Finder     *history.Finder   // of Repository; it needs Create
	Restores   []catalog.Run     // the records of restores
	Deletions  *decide.Deletions // of the running line, or nil
}

// Refusals returns the result of [decide.Foresee]. The error is why no state to restore was found, or why this caller
// may not read it.
func (f Forecast) Refusals(ctx context.Context) ([]message.Finding, error) {
	point, refusal := f.Finder.Resolve(ctx, history.Request{Replaces: true})
	if refusal != nil && (point.Source == nil || !errors.As(refusal, new(agents.Refusal))) {
		return nil, refusal
	}
	if errors.Is(point.Break.Err, storage.ErrDenied) { // the user who restores has other rights
		return nil, point.Break.Err
	}

	o := Options{Cluster: f.Cluster, Repository: f.Repository,
		Connect: func([]string) (*etcd.Client, error) { return nil, etcd.ErrUnreachable }}
	o.setDefaults()
	lost := &observation{states: map[string]hostapi.State{}}
	for _, m := range f.Members {
		o.Members = append(o.Members, hostapi.Placed{Member: hostapi.Member{Name: m.Name,
			PeerURL: strings.Join(m.PeerURLs, ",")}})
		lost.states[m.Name] = hostapi.State{}
	}
	r := (&Restorer{Options: o}).begin(intent{})
	r.archive.create = f.Finder.Create

	stored := &storedHistory{History: *f.Finder.History, loaded: f.Finder.History, runs: f.Restores}
	stored.listCaptured(ctx)
	g := &planInputs{history: stored, o: lost, src: storedSource(point.Source)}
	g.facts = decide.Facts{Now: r.Now(), Stores: decide.Stores{Lines: stored.Lines}}
	if len(f.Members) > 0 {
		r.gatherer.findMembers(ctx, stored, lost)
		g.facts.Cluster = r.fleet.describeCluster(ctx, lost)
	}
	if r.Now().Sub(point.Break.Restarted) >= baseBackupTime {
		g.src.broken = point.Break
	}
	r.sources.addStored(ctx, g, g.src, "", refusal)
	r.gatherer.addSource(ctx, g)

	if f.Deletions != nil {
		g.facts.AddDeletions(f.Deletions)
	}
	if end := g.facts.Stores.End; end.Ref() == g.facts.Source.Backup.Ref() { // so the changes show the number of keys
		g.facts.Comparison = &decide.Comparison{Keys: end.Keys, Failure: "no database was opened"}
	}
	return decide.Foresee(g.facts, r.requestFor(decide.Restore)), context.Cause(ctx)
}

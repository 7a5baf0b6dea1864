package patroni

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"path"
	"slices"
	"strings"
	"time"

	"go.etcd.io/etcd/api/v3/mvccpb"

	"github.com/requorum/requorum/agents"
	"github.com/requorum/requorum/internal/history"
	"github.com/requorum/requorum/internal/message"
	"github.com/requorum/requorum/internal/timeout"
)

// A podScope is the agent for one Patroni cluster.
type podScope struct {
	place
	source objects // what is restored; nil in a process that only continues the restore
	router *router
	agent  *Scope
}

func newPodScope(p place, source objects, dial agents.Dialer) *podScope {
	s := &podScope{place: p, source: source, router: newRouter(dial)}
	namespace, name := path.Split(p.path())
	s.agent, _ = New(Options{Namespace: namespace, Scope: name, Transport: s.router}) // it has a name
	s.agent.isInPods = true
	return s
}

func (s *podScope) configured() agents.Configured {
	return agents.Configured{Name: s.agentName(), Kind: "patroni", Agent: s}
}

// A podBaseline is the Data of a scope's [agents.Baseline].
type podBaseline struct {
	Place     place             `json:"kubernetes"`
	Addresses map[string]string `json:"addresses"`
	Later     []string          `json:"later,omitempty"`   // pods that run, and that the source lacks
	Patroni   json.RawMessage   `json:"patroni,omitempty"` // missing if the scope cannot be held
}

func parsePodBaseline(b agents.Baseline) (own podBaseline, ok bool) {
	err := json.Unmarshal(b.Data, &own)
	return own, err == nil && own.Place.Name != ""
}

// unwrap returns the baseline of package patroni, or nil for nil.
func unwrap(b *agents.Baseline) *agents.Baseline {
	if b == nil {
		return nil
	}
	own, _ := parsePodBaseline(*b)
	inner := *b
	inner.Data = own.Patroni
	return &inner
}

// Observe implements [agents.Agent].
func (s *podScope) Observe(ctx context.Context, _ agents.Reader) (json.RawMessage, error) {
	return s.agent.Observe(ctx, s.keysOf(s.source))
}

// findUnread returns why the scope cannot be held, or nil.
func (s *podScope) findUnread() error {
	for _, key := range slices.Sorted(maps.Keys(s.source)) {
		if err := s.source[key].unread; err != nil && (key == s.key("config") || key == s.key("leader") ||
			path.Dir(key)+"/" == s.podDir()) {
			return fmt.Errorf("%s cannot be read: %w", key, err)
		}
	}
	return nil
}

// Gate implements [agents.Agent].
func (s *podScope) Gate(ctx context.Context, known agents.Known) (b agents.Baseline, err error) {
	own := podBaseline{Place: s.place}
	switch before := unwrap(known.Before); {
	case before != nil && before.Data == nil:
		return *known.Before, nil
	case before != nil:
		own, _ = parsePodBaseline(*known.Before)
		s.router.remember(own.Addresses)
		// Patroni reads from a cache, so a node that has "seen" its store since the plan does not show that etcd served.
		b, err = s.agent.Gate(ctx, agents.Known{Before: before})
		b.Served = before.Served
	case s.findUnread() == nil:
		s.router.learnFrom(s.members(s.source))
		b, err = s.agent.Gate(ctx, agents.Known{Keys: s.keysOf(s.source).Keys})
		own.Later = slices.DeleteFunc(slices.Sorted(maps.Keys(s.router.known())), func(pod string) bool {
			return s.source[s.podDir()+pod].isRegistered()
		})
	}
	if err != nil {
		return b, err
	}
	if len(own.Later) > 0 {
		b.Warnings = append(b.Warnings, "the restored state lacks "+message.SafeLine(strings.Join(own.Later, ", "))+
			". If that is the primary, scale the database up again when kubectl works")
	}
	own.Addresses, own.Patroni = s.router.known(), b.Data
	b.Data, err = json.Marshal(own)
	return b, err
}

// Seed implements [agents.Seeder]. The volumes of pods cannot be read.
func (s *podScope) Seed(ctx context.Context, opt agents.Options) (agents.Seed, error) {
	if s.findUnread() != nil {
		return agents.Seed{}, nil //nolint:nilerr // Edits refuses it
	}
	opt.Baseline, opt.Source, opt.PatroniNodes = unwrap(opt.Baseline), s.keysOf(s.source), nil
	if opt.Replaced != nil {
		opt.Replaced = liveScope{Live: opt.Replaced, podScope: s}
	}
	return s.agent.Seed(ctx, opt)
}

// Edits implements [agents.Agent].
func (s *podScope) Edits(_ agents.Reader, opt agents.Options) (edits []agents.Edit, _ error) {
	if err := s.findUnread(); err != nil && !slices.Contains(opt.AcceptUnverified, s.path()) {
		return nil, agents.Refusal{
			What: fmt.Sprintf("Patroni scope %s cannot be held, because %v", s.path(), err),
			Risk: "its earlier leader is promoted; if another pod is the primary by now, copy its volume first, because " +
				"committed rows can be lost",
		}.Offering(message.Repeat(message.Flag{Name: "--accept-unverified", Value: s.path()}).
			Losing("the rows that the earlier leader lacks"))
	} else if err != nil {
		return nil, nil
	}
	opt.Baseline = unwrap(opt.Baseline)
	ofKeys, refused := s.agent.Edits(s.keysOf(s.source), opt)
	var changes []agents.Change
	reasons := map[string][]string{}
	for _, e := range ofKeys {
		if key, name := s.objectOf(e.Key); !e.Keep {
			changes = append(changes, agents.Change{Key: e.Key, Value: e.Value})
			reasons[key] = append(reasons[key], name+": "+e.Reason)
		}
	}
	changes, err := s.translate(s.source, changes)
	for _, c := range changes {
		slices.Sort(reasons[c.Key])
		edits = append(edits, agents.Edit{Key: c.Key, Value: c.Value, Reason: history.JoinNotes(reasons[c.Key]...)})
	}
	slices.SortFunc(edits, func(a, b agents.Edit) int { return cmp.Compare(a.Key, b.Key) })
	return edits, cmp.Or(err, refused)
}

// Verify implements [agents.Agent].
func (s *podScope) Verify(ctx context.Context, base agents.Baseline, done agents.Restored) (agents.Verdict, error) {
	own, _ := parsePodBaseline(base)
	if own.Patroni == nil {
		return agents.Verdict{Verdict: agents.Unknown, OK: true, Checks: []agents.Check{{Name: agents.CheckBaseline,
			Detail: "the scope was not held, so a loss is unknown"}}}, nil
	}
	s.router.remember(own.Addresses)
	live, inner := liveScope{Live: done.Live, podScope: s, change: done.Change}, done
	live.awaitPods(ctx, done)
	inner.Live, inner.Change, inner.HealthyAt = live, live.Change, time.Now()
	inner.Backup, inner.Leases, inner.PatroniNodes = nil, nil, nil
	inner.Written = map[string]bool{s.path() + "/config": done.Written[s.key("config")]}
	v, err := s.agent.Verify(ctx, *unwrap(&base), inner)
	waited := inner.HealthyAt.Sub(done.HealthyAt).Seconds()
	for i, c := range v.Checks {
		if c.OK {
			v.Checks[i].Seconds += waited
		}
	}
	if v.WritableSeconds != nil {
		*v.WritableSeconds += waited
	}
	if v.Unfinished != "" {
		v.Unfinished += ". The nodes are pods; if the restore has removed one, scale the database up again: " +
			message.QuoteCommand("kubectl", "get", "pods", "-n", s.Namespace)
	}
	return v, err
}

// A liveScope is a scope in a running cluster, as keys.
type liveScope struct {
	agents.Live
	*podScope
	change func(context.Context, ...agents.Change) (bool, error)
}

// startTime is how long the pods of a scope may need until one registers, once an API server runs.
const startTime = time.Minute

// awaitPods waits until a pod has registered, or has had the time. For Patroni, its store opens only then.
func (l liveScope) awaitPods(ctx context.Context, done agents.Restored) {
	for since := time.Now(); time.Since(since) < startTime; {
		if all, err := l.read(ctx); err == nil && len(l.members(all)) > 0 {
			return
		}
		if servers, _ := l.Live.Get(ctx, l.Prefix+apiServers); len(servers) == 0 { // an error is no server either
			since = time.Now()
		}
		if done.Tell != nil {
			done.Tell(agents.Verdict{Verdict: agents.NotBack, Checks: []agents.Check{{Name: "pods registered",
				Detail: "no pod has registered yet"}}})
		}
		if timeout.Sleep(ctx, time.Second) != nil {
			return
		}
	}
}

func (l liveScope) read(ctx context.Context) (objects, error) {
	all := objects{}
	for _, prefix := range []string{l.podDir(), l.stem()} {
		kvs, err := l.Live.Get(ctx, prefix)
		if err != nil {
			return nil, err
		}
		for _, kv := range kvs {
			all[string(kv.Key)] = parseObject(kv.Value, kv.ModRevision)
		}
	}
	if err := cmp.Or(all[l.key("config")].unread, all[l.key("leader")].unread); err != nil {
		return nil, fmt.Errorf("an object of %s: %w", l.stem(), err)
	}
	l.router.learnFrom(l.members(all))
	return all, nil
}

// Get implements [agents.Live].
func (l liveScope) Get(ctx context.Context, prefix string) ([]*mvccpb.KeyValue, error) {
	all, err := l.read(ctx)
	return slices.Collect(l.keysOf(all).Keys(prefix)), err
}

// Change is that of [agents.Restored].
func (l liveScope) Change(ctx context.Context, changes ...agents.Change) (bool, error) {
	all, err := l.read(ctx)
	if err != nil {
		return false, err
	}
	now := l.keysOf(all)
	if slices.ContainsFunc(changes, func(c agents.Change) bool { return now[c.Key].GetModRevision() != c.ModRevision }) {
		return false, nil
	}
	if changes, err = l.translate(all, changes); err != nil || len(changes) == 0 {
		return err == nil, err
	}
	return l.change(ctx, changes...)
}

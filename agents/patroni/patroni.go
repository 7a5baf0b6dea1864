// Package patroni is the kind of agent for Patroni, which keeps PostgreSQL clusters highly available. Their state is in
// etcd.
//
// A stale leader key makes Patroni promote an outdated replica and rewind the true primary, and so can an election in
// which the true primary takes no part. So etcd opens in a state in which no node can be promoted, and then exactly one
// node is released: the last primary. DESIGN.md explains how. [Scope] is one configured cluster, and [Unconfigured] all
// others in a backup. Patroni 3, 4 and 5 are supported. The package never writes to Patroni's API, only to its keys in
// etcd, as patronictl does.
package patroni

import (
	"cmp"
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"iter"
	"maps"
	"net"
	"net/http"
	"slices"
	"strings"
	"time"

	"go.etcd.io/etcd/api/v3/mvccpb"

	"github.com/requorum/requorum/agents"
)

// Options configure one scope. A group of a Citus cluster is a scope too, with
// the group's number as its name in the namespace <namespace>/<scope>.
type Options struct {
	Scope     string // Patroni's scope
	Namespace string // Patroni's namespace; "" means /service
	// REST are the base URLs of the REST API of every agent of the scope,
	// such as https://10.0.1.1:8008. All of them are expected. Without any they
	// are those that had registered in the backup, at the addresses they gave.
	REST     []string
	TLS      *tls.Config // for https: CA and client certificate
	Username string      // basic auth, "" for none
	Password string
	Poll     time.Duration // between two samples; 0 means 1 s
	// Dial connects to host:port of a REST API where this machine may not reach it by itself; that may take a login
	// elsewhere. nil means from this machine.
	Dial func(ctx context.Context, addr string) (net.Conn, error)
	// Transport, if set, sends the requests instead. TLS and Dial are not used then.
	Transport http.RoundTripper
}

// Scope is the agent for one configured scope.
type Scope struct {
	dir    string
	rest   []*endpoint
	poll   time.Duration
	client *client

	registerTime time.Duration
	hurried      []string          // URLs of nodes that get little time to answer
	names        map[string]string // of the nodes that the run knows, by URL
	size         int               // see hold.Size

	stored iter.Seq[[]agents.Record] // see [Scope.Recalling]; can be nil

	isInPods   bool // the keys are annotations of Kubernetes objects; see pods_scope.go
	isFound    bool // the scope is not configured; see found.go
	isAccepted bool // --accept-unverified names the found scope, so it is held only if a node answers the plan
}

var (
	_ agents.Agent    = (*Scope)(nil)
	_ agents.Selector = (*Scope)(nil)
	_ agents.Keyed    = (*Scope)(nil)
)

// New checks the options. Its errors name the setting as the configuration
// calls it.
func New(opt Options) (*Scope, error) {
	var errs []error
	if strings.Trim(opt.Scope, "/") == "" {
		errs = append(errs, errors.New("patroni: scope is missing: give the scope of patroni.yml"))
	}
	if opt.Namespace == "" {
		opt.Namespace = defaultNamespace
	}
	if opt.Poll == 0 {
		opt.Poll = time.Second
	}
	s := &Scope{dir: dirOf(opt.Namespace, opt.Scope), poll: opt.Poll, client: newClient(opt),
		registerTime: registerTime, size: len(opt.REST)}
	for _, raw := range opt.REST {
		e, err := parseEndpoint(raw)
		if err != nil {
			errs = append(errs, fmt.Errorf("patroni %s: rest: %w", opt.Scope, err))
			continue
		}
		if slices.ContainsFunc(s.rest, func(o *endpoint) bool { return o.base == e.base }) {
			errs = append(errs, fmt.Errorf("patroni %s: rest: %s is given twice", opt.Scope, raw))
		}
		e.configured = true
		s.rest = append(s.rest, e)
	}
	if err := errors.Join(errs...); err != nil {
		return nil, err
	}
	return s, nil
}

// registered returns the base URLs of the REST APIs that the members had registered, by name.
func (s *scope) registered() map[string]string {
	found := map[string]string{}
	for name, k := range s.members {
		m, _ := parseMember(k.Value)
		if base := baseOf(m.APIURL); base != "" {
			found[name] = base
		}
	}
	return found
}

// withAgentsOf returns an agent that also asks the agents of a baseline: a node keeps its rows when it is removed from
// the configuration. If the last primary is known, the missing replicas are hurried, so that a machine that is switched
// off does not delay it.
func (a *Scope) withAgentsOf(known baseline, missing ...string) *Scope {
	found := *a
	found.rest, found.names = slices.Clone(a.rest), map[string]string{}
	maps.Copy(found.names, a.names)
	if last, ok := known.primary(); ok && !slices.Contains(missing, last.URL) {
		found.hurried = missing
	}
	for _, raw := range known.Asked {
		found.names[raw] = cmp.Or(known.Names[raw], a.names[raw])
		if e, err := parseEndpoint(raw); err == nil && !slices.ContainsFunc(found.rest,
			func(o *endpoint) bool { return o.base == e.base }) {
			found.rest = append(found.rest, e)
		}
	}
	return &found
}

// Select implements [agents.Selector]: all keys of the scope.
func (a *Scope) Select() agents.Select { return agents.Select{Prefixes: []string{a.dir}} }

// Keyless implements [agents.Keyed].
func (a *Scope) Keyless(keys func(prefix string) iter.Seq[*mvccpb.KeyValue]) string {
	if readScope(a.dir, keys(a.dir)).isEmpty() {
		return a.keyless()
	}
	return ""
}

// keyless returns the two possible causes of a scope without keys.
func (a *Scope) keyless() string {
	return fmt.Sprintf("etcd has no key of Patroni below %s: either scope or namespace is not that of patroni.yml, or "+
		"patroni.yml says `etcd:`, which is API v2, whose keys no snapshot contains: write `etcd3:` there", a.dir)
}

// Observe returns a description of the scope, also if the scope has no keys.
func (a *Scope) Observe(_ context.Context, kv agents.Reader) (json.RawMessage, error) {
	return json.Marshal(readScope(a.dir, kv.Keys(a.dir)).facts())
}

// Edits returns the changes of the scope's keys. If the nodes were asked, the scope opens held, with the settings that
// [Scope.Seed] has found. It refuses a foreign system identifier, and a scope without settings.
func (a *Scope) Edits(kv agents.Reader, opt agents.Options) ([]agents.Edit, error) {
	if err := checkOptions(opt); err != nil {
		return nil, err
	}
	t := &scopeEdits{scope: readScope(a.dir, kv.Keys(a.dir)), opt: opt}
	var known baseline
	if opt.Baseline != nil {
		var err error
		if known, err = parseBaseline(*opt.Baseline); err != nil {
			return nil, err
		}
	}
	t.removeGhosts()
	if opt.Baseline != nil && opt.Baseline.Unheld != "" {
		t.opt.PatroniSync = cmp.Or(opt.PatroniSync, agents.PatroniSyncKeep)
		t.keepSettings("its nodes cannot be asked")
		t.decideSync()
		return t.sorted(), nil
	}
	if t.keys["sync"] != nil && known.Unused {
		t.keep("sync", "no member was registered")
	} else if t.keys["sync"] != nil {
		t.remove("sync", "it names the nodes that could be promoted then; the primary writes it anew")
	}
	switch config := opt.Seeded[a.dir+"config"]; {
	case opt.Baseline == nil || len(opt.Baseline.Data) == 0: // a drill asks no node, and no node can reach its etcd
		t.keepSettings(pauseByFlag(opt))
	case config != nil || t.config != nil:
		t.holdScope(known, config)
	case len(known.Asked) > 0 && !t.isAccepted():
		why := "the backup has no settings of it"
		if t.isEmpty() {
			why = a.keyless()
		}
		t.refuse(why+"; and its settings cannot be read from its nodes",
			"without settings it cannot be held, so a node that lags behind may elect itself, and committed rows are "+
				"lost; every node has them in patroni.dynamic.json in its PostgreSQL data directory",
			offerSettings(t.name()), offerUnverified(t.name()).Losing(laggingRows))
	}
	t.refuseForeign(known)
	return t.sorted(), agents.JoinRefusals(t.refusals)
}

package datadir

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"

	"github.com/requorum/requorum/agents"
	"github.com/requorum/requorum/restore"
	"github.com/requorum/requorum/restore/hostapi"
	"github.com/requorum/requorum/storage/catalog"
)

// ErrNeedsDecision means that a restore takes several calls, and that the request allows only one.
var ErrNeedsDecision = errors.New("the cluster has several members, or Patroni")

// Options are what [Begin] and [Finish] have in common.
type Options struct {
	restore.Options
	restore.Request
	// Endpoints are the client URLs that the caller knows. They can be empty.
	Endpoints []string
	// IsConfigured means that a configuration names the endpoints, and no flag.
	IsConfigured bool
	// PatroniTLS is for the nodes of scopes that are not configured. It can be nil.
	PatroniTLS *tls.Config
}

// asCopy returns the options for a copy with another name. The endpoints and the clients belong to the original.
func (o Options) asCopy(name string) Options {
	o.Elsewhere = &restore.Elsewhere{Cluster: o.Cluster, Repository: o.Repository}
	o.Cluster, o.Endpoints, o.Agents, o.Finder = name, nil, nil, nil
	o.IsConfigured = false
	o.PatroniSync = cmp.Or(o.PatroniSync, agents.PatroniSyncKeep)
	return o
}

// A Request is the first call of a restore.
type Request struct {
	Layout
	As              string // the name of a copy, or ""
	DataDir, WALDir string // of the member on this machine
	// FileDir gets the file of the decision. If it is empty, a restore that needs one is [ErrNeedsDecision].
	FileDir string
	// Confirm gets every plan before anything is written, and returns an error to end the restore. It can be nil if
	// FileDir is empty.
	Confirm func(context.Context, restore.Plan, Questions) error
}

// A Result is what a call has written.
type Result struct {
	Plan restore.Plan `json:"plan"`
	// Decision is the file for the next calls.
	Decision string `json:"decision"`
	// Member, DataDir and Owner describe the data dir. They are empty if the call has only decided.
	Member  string `json:"member,omitempty"`
	DataDir string `json:"data_dir,omitempty"`
	Owner   string `json:"owner,omitempty"`
}

// Begin plans a restore, and writes either the data dir or the file of the decision. The result has the plan also
// beside an error, as far as it is filled. The errors are a [FlagError], and those of [restore.PlanHostless].
func Begin(ctx context.Context, o Options, r Request) (Result, error) {
	place, err := NewPlace(r.DataDir, r.WALDir)
	if err != nil {
		return Result{}, FlagError{err}
	}
	if r.As != "" {
		o = o.asCopy(r.As)
	}
	c := &firstCall{options: o, request: r, place: place, decision: Decision{Format: decisionFormat}}

	o.Without = r.Without
	if o.Agents, err = possibleClients().addTo(o.Agents, nil); err != nil {
		return Result{}, err
	}
	plan, err := restore.PlanHostless(ctx, o.Options, o.Request, c)
	if c.result.DataDir == "" {
		c.result.Plan = plan
	}
	return c.result, err
}

// A firstCall stands in for the hosts while a restore is planned.
type firstCall struct {
	options Options
	request Request
	place   place

	old      oldCluster
	isAlone  bool // the new cluster has one member, and no other one can run beside it
	decision Decision
	unused   *Decision // see findUnused
	result   Result
}

func (c *firstCall) isCopy() bool { return c.options.Elsewhere != nil }

// ChooseMembers arranges the new cluster, and refuses while a member runs or the only data dir has data.
func (c *firstCall) ChooseMembers(ctx context.Context, ofSource, newest []catalog.Member) ([]hostapi.Member, error) {
	if !c.isCopy() {
		c.old = oldCluster{ofSource: ofSource, newest: newest}
	}
	members, err := c.request.arrange(c.old)
	if err != nil {
		return nil, err
	}
	if err := checkNames("--fenced", c.options.Fenced, c.old.voterNames()); err != nil {
		return nil, err
	}

	c.isAlone = len(members) == 1 && !c.old.hadSeveral()
	if !c.isAlone && c.request.FileDir == "" {
		return nil, ErrNeedsDecision
	}

	// A single member can start on any port, whatever peer URL its data has.
	stopped := c.old.all()
	if !c.isAlone {
		stopped = append(stopped, listPlanned(members)...)
	}
	c.decision.Stopped = addressesOf(stopped)
	if err := c.refuseRunning(ctx); err != nil || !c.isAlone {
		return members, err
	}

	members[0].Host, members[0].DataDir, members[0].WALDir = hostapi.HostLocal, c.request.DataDir, c.request.WALDir
	if c.unused = c.place.findUnused(); c.unused != nil { // only the whole plan shows whether it is this restore
		return members, nil
	}
	return members, c.place.Check()
}

// refuseRunning refuses while etcd runs at the address of a member, or at an endpoint of the cluster that is replaced.
func (c *firstCall) refuseRunning(ctx context.Context) error {
	addresses := slices.Clone(c.decision.Stopped)
	for _, endpoint := range c.options.Endpoints {
		addresses = append(addresses, address{URL: endpoint})
	}
	return refuseRunning(ctx, addresses, "")
}

// FindAgents adds the clients in the data to the configured agents. The clients in a copy belong to the original.
func (c *firstCall) FindAgents(keys agents.Reader) ([]agents.Configured, error) {
	if !c.isCopy() {
		c.decision.Clients = findClients(keys)
	}
	return c.decision.Clients.addTo(c.options.Agents, c.options.PatroniTLS)
}

// Deliver asks, checks once more that no member runs, and writes the data dir or the file of the decision.
func (c *firstCall) Deliver(ctx context.Context, plan restore.Plan, database string) error {
	hasPatroni := !c.isCopy() && HoldsClients(plan)
	isOneCall := c.isAlone && !hasPatroni
	isWritten := c.unused != nil && isOneCall && repeats(plan, c.unused.Plan)
	if isWritten {
		plan = c.unused.Plan
	} else if c.unused != nil {
		if err := c.place.Check(); err != nil {
			return err
		}
	}

	c.decision.Plan = plan
	if !isOneCall && c.request.FileDir == "" {
		return ErrNeedsDecision
	}

	var questions Questions
	if !isOneCall {
		isFenced := func(name string) bool { return slices.Contains(c.options.Fenced, name) }
		questions = Questions{Silent: slices.DeleteFunc(c.old.voterNames(), isFenced), HasPatroni: hasPatroni}
	}
	if c.request.Confirm != nil {
		if err := c.request.Confirm(ctx, withoutSecrets(plan), questions); err != nil {
			return err
		}
	}
	if err := c.refuseRunning(ctx); err != nil {
		return err
	}

	if isWritten {
		c.place.sweep()
		c.result = c.decision.describeDataDir(plan.Members[0].Name, c.request.DataDir)
		return nil
	}

	f, err := os.Open(database)
	if err != nil {
		return err
	}
	defer f.Close()
	if isOneCall {
		c.result, err = c.decision.writeDataDir(ctx, plan.Members[0].Name, c.request.DataDir, c.place, moveOrCopy(ctx, f))
		return err
	}

	c.result.Decision = filepath.Join(c.request.FileDir, c.decision.Name())
	if err := c.decision.save(ctx, c.result.Decision, f); err != nil {
		return fmt.Errorf("write %s: %w", c.result.Decision, err)
	}
	return nil
}

// HoldsClients reports whether the database of a plan keeps clients from electing a leader until [Finish].
func HoldsClients(plan restore.Plan) bool {
	return slices.ContainsFunc(plan.Edits, func(e restore.EditNote) bool { return e.Action == "write" })
}

// withoutSecrets returns a plan without the settings of its agents.
func withoutSecrets(plan restore.Plan) restore.Plan {
	plan.Source.Keys = nil
	return plan
}

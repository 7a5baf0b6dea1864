package restore

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/requorum/requorum/agents"
	"github.com/requorum/requorum/internal/etcd"
	"github.com/requorum/requorum/internal/history"
	"github.com/requorum/requorum/internal/message"
	"github.com/requorum/requorum/internal/progress"
)

// A Reinstater brings the deleted keys of one agent back, held, while etcd continues to serve all other clients. It
// changes no host and no store. The hold contains all that another process needs to end it.
type Reinstater struct {
	*restoration
	client *etcd.Client
	agent  string // its name
}

// NewReinstater returns the Reinstater of the named agent in the etcd of client. Of q, it reads only Gone and
// AcceptUnverified. Without members in the options, it reads no disk, so that every node must report.
func NewReinstater(o Options, q Request, client *etcd.Client, agent string) *Reinstater {
	o.setDefaults()
	r := (&Restorer{Options: o}).begin(intent{Request: q})
	if r.isHostless = len(o.Members) == 0; r.isHostless {
		r.PatroniNodes = nil
	}
	return &Reinstater{restoration: r, client: client, agent: agent}
}

// A ReinstatePlan is what [Reinstater.Write] will do.
type ReinstatePlan struct {
	State    string   // describes the state that the keys come from
	Primary  string   // says which node will lead
	Warnings []string // what the operator must do before the keys are written
	Notes    []string

	plan   *Plan
	agent  agents.Configured
	source agents.Reader
	seeded map[string][]byte
}

// Plan finds the state before the deletion of a key in stored, and asks the agent's programs. It changes nothing. The
// error can be a [Refusal].
func (r *Reinstater) Plan(ctx context.Context, stored *history.History, key string) (*ReinstatePlan, error) {
	point, source, err := r.readBefore(ctx, stored, key)
	if err != nil {
		return nil, err
	}

	p := &ReinstatePlan{State: point.String(), plan: r.newPlan(), source: source}
	p.plan.Request.At, p.plan.Source.Line, p.plan.Source.Time = BeforeKey+key, point.Line, point.Time
	if p.agent, err = r.findAmong(slices.Concat(r.Agents, r.agentSet.discoverAgents(source))); err != nil {
		return nil, err
	}
	asked := r.agentSet.remindAgents(ctx, func() *history.History { return stored }, p.plan,
		[]agents.Configured{p.agent}, nil)
	if p.plan.Gate, err = agents.Gate(ctx, asked, source.Keys, nil); err != nil {
		return nil, err
	}
	base := p.plan.Gate[r.agent]
	seeder, canSeed := p.agent.Agent.(agents.Seeder)
	if !canSeed || len(base.Data) == 0 || base.Unheld != "" {
		return nil, r.errNotHeld()
	}

	opt := r.agentOptions()
	opt.Baseline, opt.Source, opt.SourceTime = &base, source, point.Time
	opt.IsFinal, opt.Undoes = point.Exact(), !point.Exact()
	seed, err := seeder.Seed(ctx, opt)
	if err != nil {
		return nil, fmt.Errorf("ask agent %s for its settings: %w", r.agent, err)
	}
	p.seeded, p.Primary, p.Warnings, p.Notes = seed.Keys, base.Short, base.Warnings, p.plan.Notes
	if seed.Note != "" {
		p.Notes = append(p.Notes, "the newest settings are unknown: check them afterwards with `patronictl edit-config`")
	}

	_, err = r.listWrites(p, agents.Reinstatement{Gate: base})
	return p, err
}

// newPlan returns what the functions that are shared with a restore read of a plan.
func (r *Reinstater) newPlan() *Plan {
	plan := &Plan{}
	for _, m := range except(r.Members, r.Gone) {
		plan.Members = append(plan.Members, m.Member)
	}
	return plan
}

// readBefore returns the keys of the agents before the last change of a key, or the last known ones before that.
func (r *Reinstater) readBefore(ctx context.Context, stored *history.History, key string) (history.Point,
	agents.Reader, error) {
	finder := &history.Finder{History: stored, Now: r.asked, Create: r.spool.createTemp, Progress: progress.Discard{},
		Live: func(ctx context.Context) (*history.Source, error) {
			return history.RunningSource(ctx, func() (*etcd.Client, error) { return r.Connect(nil) })
		}}
	defer finder.Close()

	point, err := finder.Resolve(ctx, history.Request{Before: key, Writes: true})
	if err != nil {
		return point, nil, err
	}
	file, err := finder.Temp()
	if err != nil {
		return point, nil, err
	}
	db, err := history.Open(ctx, point, file, history.OpenOptions{Progress: progress.Discard{},
		Select: r.agentSet.selection()})
	if err != nil {
		return point, nil, err
	}
	return point, db.State.Index, nil
}

func (r *Reinstater) findAmong(all []agents.Configured) (agents.Configured, error) {
	i := slices.IndexFunc(all, func(c agents.Configured) bool { return c.Name == r.agent })
	if i < 0 {
		return agents.Configured{}, r.errNotHeld()
	}
	return all[i], nil
}

func (r *Reinstater) errNotHeld() error {
	return Refusal{What: message.SafeLine(r.agent) + " cannot be held, because its nodes cannot be asked",
		Risk: "a node that lags behind may elect itself, and committed rows are lost",
	}.Offering(message.After("add it to agents in the configuration, with rest: [URL of each node]"))
}

// listWrites returns the keys that the agent keeps or writes. Each requires that the agent has no key at all.
func (r *Reinstater) listWrites(p *ReinstatePlan, record agents.Reinstatement) (writes []etcd.Swap, _ error) {
	opt := r.agentOptions()
	opt.Baseline, opt.Seeded, opt.Reinstatement = &record.Gate, p.seeded, &record
	edits, err := p.agent.Agent.Edits(p.source, opt)
	if err != nil {
		return nil, err
	}

	for _, e := range edits {
		if e.Keep {
			e.Value = valueOf(p.source, e.Key)
		}
		if e.Value != nil {
			writes = append(writes, etcd.Swap{Key: e.Key, Value: e.Value, EmptyPrefix: e.Group})
		}
	}
	return writes, nil
}

// Write asks the programs again, and writes the keys of a plan in one transaction. That fails if the agent has any key.
func (r *Reinstater) Write(ctx context.Context, p *ReinstatePlan) (record agents.Reinstatement, _ error) {
	before := p.plan.Gate[r.agent]
	before.Served = true
	gate, err := agents.Gate(ctx, []agents.Configured{p.agent}, nil, map[string]agents.Baseline{r.agent: before})
	if err != nil {
		return record, err
	}
	base := gate[r.agent]
	record.Gate = agents.Baseline{Agent: r.agent, Missing: base.Missing, Data: base.Data}
	if record.Revision, err = r.client.Probe(ctx); err != nil {
		return record, fmt.Errorf("ask cluster %s for its revision: %w", r.Cluster, err)
	}

	writes, err := r.listWrites(p, record)
	if err != nil {
		return record, err
	}
	isWritten, _, err := r.client.Swap(ctx, writes...)
	if err == nil && !isWritten {
		err = errors.New("it has keys again, which stay as they are")
	}
	if err != nil {
		return record, &message.Error{Err: fmt.Errorf("write the keys of %s: %w", message.SafeLine(r.agent), err),
			Offer: message.Of(message.Repeat().Noting("shows its state now"))}
	}
	return record, nil
}

// Release ends the hold as a restore does, and waits for the verdict until the agents' deadline. isContinued means
// that another call has written the keys.
func (r *Reinstater) Release(ctx context.Context, record agents.Reinstatement, isContinued bool) (agents.Verdict,
	error) {
	plan := r.newPlan()
	plan.Gate = map[string]agents.Baseline{r.agent: record.Gate}
	agent, err := r.findAmong(r.agentSet.agentsOf(plan))
	if err != nil {
		return agents.Verdict{}, err
	}

	watch := watcher{say: r.Progress.Say, now: r.Now, since: r.Now(), brief: true}
	usable := usableReporter{say: r.Progress.Say}
	done := agents.Restored{Revision: record.Revision, HealthyAt: watch.since, Live: r.client,
		Change: changeWith(r.client), IsReinstated: true, PatroniNodes: r.PatroniNodes,
		Tell: func(v agents.Verdict) {
			usable.report(v)
			watch.report(v)
		}}
	for _, machine := range r.goneMachines(plan) {
		done.Gone, done.Fenced = append(done.Gone, machine), append(done.Fenced, machine...)
	}
	if isContinued {
		done.Later = new(r.agentOptions())
	}

	ctx, cancel := context.WithTimeout(ctx, r.AgentDeadline)
	defer cancel()
	verdicts, err := agents.Verify(ctx, []agents.Configured{agent}, plan.Gate, done)
	if err != nil {
		return agents.Verdict{}, err
	}
	return verdicts[0], nil // an agent that can be held always has a verdict
}

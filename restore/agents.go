package restore

import (
	"context"
	"fmt"
	"maps"
	"net/url"
	"slices"
	"strings"

	"golang.org/x/sync/errgroup"

	"github.com/requorum/requorum/agents"
	"github.com/requorum/requorum/internal/etcd/dbfile"
	"github.com/requorum/requorum/internal/history/state"
	"github.com/requorum/requorum/internal/text/safetext"
	"github.com/requorum/requorum/storage/catalog"
)

// An agentFinder finds agents that need no configuration.
type agentFinder interface {
	agents.Selector
	// Find returns the agents in a database, and warnings about programs without an agent.
	Find(ctx context.Context, db *state.Database) ([]agents.Configured, []string, error)
	// Planned returns those of them that a plan has asked, also if Find was not called.
	Planned(gate map[string]agents.Baseline) []agents.Configured
}

// A roster has the agents of a run, and asks them for its plan.
type roster struct {
	*call
	fleet   *fleet
	archive *archive
}

// selection returns the keys without a lease that the agents read.
func (ro *roster) selection() dbfile.Select {
	s := dbfile.Select(agents.Selection(ro.Agents))
	if ro.Finder != nil {
		s.Prefixes = append(s.Prefixes, ro.Finder.Select().Prefixes...)
	}
	return s
}

// agentsOf returns the configured agents, and those that a plan has found.
func (ro *roster) agentsOf(plan *Plan) []agents.Configured {
	if ro.Finder == nil {
		return ro.Agents
	}
	return slices.Concat(ro.Agents, ro.Finder.Planned(plan.Gate))
}

// planAgents asks the agents for their state, and for the keys that they know better than the source does.
func (ro *roster) planAgents(ctx context.Context, plan *Plan, p *preparedFile) (err error) {
	index, asked := p.index, slices.Concat(ro.remindAgents(ctx, plan), p.found)
	if plan.Gate, err = agents.Gate(ctx, asked, index.Keys, nil); err != nil {
		return err
	}
	for _, warning := range p.warnings {
		plan.Checks = append(plan.Checks, Check{Name: postgresCheck, Status: CheckWarning, Detail: warning})
		ro.warnIfUnseen(warning)
	}
	for name, b := range plan.Gate {
		b.Served = plan.Request.ReplaceHealthy || plan.Kind == PlanRollback
		plan.Gate[name] = b
	}
	ro.warnUnasked(plan.Gate)
	held := ro.heldAgents(plan)
	if len(held) == 0 {
		return nil
	}
	plan.Format = max(plan.Format, heldFormat)
	if plan.Source.Kind == FromEmpty { // it consists of these keys
		return nil
	}
	seeds := make([]agents.Seed, len(held))
	all := ro.agentOptions()
	all.Source, all.SourceTime = index, plan.Source.Time
	if e := plan.Effect; e != nil {
		all.Undoes = !e.IsClean()
		all.Latest = len(plan.Disks) > 0 && plan.isComplete()
	}
	if plan.Gate[held[0].Name].Served {
		if c, err := ro.Connect(clientURLs(ro.targets())); err == nil { // else it is unknown
			defer func() { _ = c.Close() }() // only reads
			all.Replaced = c
		}
	}
	group, ctx := errgroup.WithContext(ctx)
	for i, c := range held {
		group.Go(func() (err error) {
			opt, base := all, plan.Gate[c.Name]
			opt.Baseline = &base
			if seeds[i], err = c.Agent.(agents.Seeder).Seed(ctx, opt); err != nil {
				return fmt.Errorf("ask agent %s for its settings: %w", c.Name, err)
			}
			return nil
		})
	}
	if err := group.Wait(); err != nil {
		return err
	}
	plan.addSeeds(held, seeds, index)
	return nil
}

// warnUnasked prints the warnings of the first agents if no one sees the plan.
func (ro *roster) warnUnasked(gate map[string]agents.Baseline) {
	names := slices.DeleteFunc(slices.Sorted(maps.Keys(gate)), func(n string) bool { return len(gate[n].Warnings) == 0 })
	for _, name := range names[:min(len(names), fewAgents)] {
		ro.warnIfUnseen(name + ": " + strings.Join(gate[name].Warnings, ". "))
	}
}

// warnIfUnseen prints a warning of the plan if no one sees the plan.
func (r *call) warnIfUnseen(text string) {
	if r.Confirm == nil && r.rehearsal == "" && r.narrator() == nil {
		r.Progress.Say("warning: %s", text)
	}
}

// heldAgents returns the agents that were asked, and whose programs supply keys.
func (ro *roster) heldAgents(plan *Plan) []agents.Configured {
	return slices.DeleteFunc(slices.Clone(ro.agentsOf(plan)), func(c agents.Configured) bool {
		_, seeds := c.Agent.(agents.Seeder)
		return !seeds || len(plan.Gate[c.Name].Data) == 0
	})
}

// addSeeds adds the keys of the agents to the plan, and each different note once. The key that --before names keeps the
// value of the source, because its last change is what the operator wants to undo.
func (p *Plan) addSeeds(held []agents.Configured, seeds []agents.Seed, source agents.Reader) {
	p.Source.Keys = map[string][]byte{}
	noted := map[string][]string{}
	before, undoes := strings.CutPrefix(p.Request.At, BeforeKey)
	var earlier []byte
	if undoes {
		earlier = valueOf(source, before)
	}
	for i, seed := range seeds {
		maps.Copy(p.Source.Keys, seed.Keys)
		if earlier != nil && seed.Keys[before] != nil {
			p.Source.Keys[before], seed.Note = earlier, "" // the note is about the other value
			p.Notes = append(p.Notes, before+" gets its earlier value, as --before asks: the agents may delete what "+
				"only the present one names, such as a replication slot")
		}
		if seed.Note != "" {
			noted[seed.Note] = append(noted[seed.Note], held[i].Name)
		}
	}
	for _, note := range slices.Sorted(maps.Keys(noted)) {
		p.Notes = append(p.Notes, nameSome(noted[note])+": "+note)
	}
}

// valueOf returns the value of a key, or nil.
func valueOf(source agents.Reader, key string) []byte {
	for kv := range source.Keys(key) {
		if string(kv.Key) == key {
			return kv.Value
		}
	}
	return nil
}

// shown returns the plan without the keys of the agents, because their settings can contain secrets.
func (p Plan) shown() Plan {
	p.Source.Keys = nil
	return p
}

// holdLate makes a run of an earlier format prepare its database again, so that its agents open held. That is possible
// until a member is exchanged.
func (x *execution) holdLate(ctx context.Context) error {
	if x.plan.Format >= heldFormat || x.plan.step(StepPrepare) == nil || len(x.roster.heldAgents(x.plan)) == 0 {
		return nil
	}
	if err := x.refresh(ctx); err != nil {
		return err
	}
	if !x.isExchangeBegun() {
		x.plan.Prepared, x.plan.Gate = nil, nil
	}
	return nil
}

// gate asks the agents while no client can write. Their answers are the baseline for the proof. They also know of an
// etcd that has served since the plan, and has left no disk.
func (x *execution) gate(ctx context.Context) error {
	begun := x.Now()
	defer func() { x.waiting.Gate += x.Now().Sub(begun).Seconds() }()
	const brief = 5 // seconds, in which no etcd starts, serves agents, and is lost again
	for name, b := range x.plan.Gate {
		b.Unwatched = (len(x.plan.Disks) == 0 || x.plan.Source.KeysInDoubt) &&
			(x.resumed || x.waiting.Person+x.plan.seconds() > brief)
		x.plan.Gate[name] = b
	}
	answers, err := agents.Gate(ctx, x.roster.agentsOf(x.plan), nil, x.plan.Gate)
	if err != nil {
		return err
	}
	for name, b := range answers {
		switch {
		case len(x.plan.Source.Keys) == 0, x.plan.Live != nil: // a live drill has the keys of the last moment
		case b.Outdated:
			err = x.recheck().assessUnseenKeys(name + " reports other ones")
		case b.Served && !x.plan.Gate[name].Served && len(x.plan.Disks) == 0:
			err = x.recheck().assessUnseenKeys(name + " has seen an etcd that served")
		case b.Unwatched: // a new plan would know less: the programs no longer answer
			x.plan.Source.KeysInDoubt = true
			x.addNote("%s was stopped or restarted after the plan, and may have had newer settings: check them", name)
		}
		if err != nil {
			return err
		}
	}
	x.plan.Gate = answers
	return nil
}

// askAgents waits for the verdict of every agent. An agent that is not back is no error here: the cluster is proven,
// and the remaining steps are done.
func (x *execution) askAgents(ctx context.Context) error {
	x.verdicts = nil
	if len(x.roster.agentsOf(x.plan)) == 0 {
		return nil
	}
	c, err := x.Connect(clientURLs(x.targets()))
	if err != nil {
		return fmt.Errorf("connect to cluster %s: %w", x.Cluster, err)
	}
	defer func() { _ = c.Close() }() // only reads and confirmed writes
	done := agents.Restored{Revision: x.plan.Prepared.Revision, Leases: map[int64]bool{},
		HealthyAt: x.healthyAt, Live: c, Later: x.later, PatroniNodes: x.AgentOptions.PatroniNodes,
		KeysInDoubt: x.plan.Source.KeysInDoubt}
	for _, id := range x.plan.Prepared.Leases {
		done.Leases[id] = true
	}
	if x.prepared != nil && x.prepared.index != nil {
		done.Backup = x.prepared.index
	}
	for _, m := range except(x.Members, x.plan.memberNames()) {
		if u, err := url.Parse(m.PeerURL); err == nil {
			done.LeftOut = append(done.LeftOut, m.Name, u.Hostname())
		}
	}
	done.Fenced = fencedMachines(x.Members, x.plan.memberNames(), x.answers.Fenced)
	done.Gone = slices.Collect(maps.Values(x.goneMachines(x.plan)))
	done.Written = map[string]bool{}
	for _, e := range x.plan.Edits {
		done.Written[e.Key] = done.Written[e.Key] || e.Action == "write"
	}
	done.Change = changeWith(c)
	done.Tell = x.reportWaiting()
	limited, cancel := context.WithDeadline(ctx, x.healthyAt.Add(x.AgentDeadline).Add(x.plan.lockWait()))
	defer cancel()
	if x.verdicts, err = agents.Verify(limited, x.roster.agentsOf(x.plan), x.plan.Gate, done); err != nil {
		return err
	}
	unfinished := ""
	for _, v := range x.verdicts {
		if v.Unfinished != "" {
			unfinished += "\n  " + safetext.Line(v.Name+": "+v.Unfinished)
		}
	}
	if unfinished != "" {
		return fmt.Errorf("%w. The run still waits for:%s", ErrAgents, unfinished)
	}
	x.endKeeping(ctx)
	return nil
}

// reportWaiting returns a function that shows a person why a verdict is not final.
func (x *execution) reportWaiting() func(agents.Verdict) {
	if n := x.narrator(); n != nil {
		return n.Waiting
	}
	watch := watcher{say: x.Progress.Say, now: x.Now, since: x.healthyAt,
		brief: len(x.roster.agentsOf(x.plan)) > fewAgents+1}
	return watch.report
}

// fencedMachines returns the names and addresses of the fenced members that are not rebuilt. An address that another
// member shares is left out, because that machine can run.
func fencedMachines(members []Placed, rebuilt, fenced []string) (machines []string) {
	var others []string
	for _, m := range members {
		known := []string{m.Name}
		for _, address := range []string{m.PeerURL, m.ClientURL, m.Host} {
			if u, err := url.Parse(address); err == nil && u.Hostname() != "" {
				known = append(known, u.Hostname())
			}
		}
		if slices.Contains(fenced, m.Name) && !slices.Contains(rebuilt, m.Name) {
			machines = append(machines, known...)
		} else {
			others = append(others, known...)
		}
	}
	return slices.DeleteFunc(machines, func(machine string) bool { return slices.Contains(others, machine) })
}

// fewAgents is the number of agents up to which plans and progress describe each of them in full.
const fewAgents = 3

// nameSome returns the first names of a list, and the number of the others.
func nameSome(names []string) string {
	if len(names) <= fewAgents {
		return strings.Join(names, ", ")
	}
	return fmt.Sprintf("%s and %d more", strings.Join(names[:fewAgents], ", "), len(names)-fewAgents)
}

// describeAgents writes what the plan does with leased keys and with the keys of agents. Of many agents, it describes
// only those whose programs do not all answer, and those with warnings.
func (p Plan) describeAgents(line lineWriter) {
	var answered, doubtful []string
	for _, name := range slices.Sorted(maps.Keys(p.Gate)) {
		if b := p.Gate[name]; len(b.Missing)+len(b.Warnings) > 0 {
			doubtful = append(doubtful, name)
		} else if b.Detail != "" {
			answered = append(answered, name)
		}
	}
	brief := map[string]bool{}
	if all := slices.Concat(answered, doubtful); len(all) > fewAgents {
		for _, name := range all {
			brief[name] = true
		}
		if len(answered) > 0 {
			line("agents", "%s: all programs answer; -o json lists them, and the changes to their keys",
				nameSome(answered))
		}
		answered = nil
	}
	describe := func(action string, groups []Ghost) {
		for _, g := range groups {
			if !brief[g.Agent] {
				line(action, "%s below %s: %s", catalog.Count(g.Count, "leased key"), g.Prefix, g.Reason)
			}
		}
	}
	describe("remove", p.Ghosts)
	describe("keep", p.Kept)
	for _, name := range p.Commands {
		line("run", "%s, when etcd is healthy", name)
	}
	for _, e := range p.Edits {
		if !brief[e.Agent] {
			line(e.Action, "%s: %s", e.Key, e.Reason)
		}
	}
	for _, name := range slices.Concat(answered, doubtful) {
		line("agent", "%s: %s", name, p.Gate[name].Detail)
		for _, warning := range p.Gate[name].Warnings {
			line("warning", "%s: %s", name, warning)
		}
	}
}

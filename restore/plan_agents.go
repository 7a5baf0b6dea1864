package restore

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"net/url"
	"slices"
	"strings"

	"golang.org/x/sync/errgroup"

	"github.com/requorum/requorum/agents"
	"github.com/requorum/requorum/internal/history"
	"github.com/requorum/requorum/internal/message"
	"github.com/requorum/requorum/storage/catalog"
)

// planAgents asks the agents for their state, and for the keys that they know better than the source does. oldMembers
// are those of the source; they can be nil.
func (as *agentSet) planAgents(ctx context.Context, stored func() *history.History, plan *Plan,
	p *preparedFile, oldMembers []catalog.Member) (err error) {
	index, discovered := p.index, as.discoverAgents(p.index)
	fenced := describeFenced(oldMembers, as.answers.Fenced)
	asked := slices.Concat(as.remindAgents(ctx, stored, plan, slices.Concat(as.Agents, discovered), fenced), p.found)
	if plan.Gate, err = agents.Gate(ctx, asked, index.Keys, nil); err != nil {
		return err
	}
	for _, c := range discovered {
		if len(plan.Gate[c.Name].Data) == 0 {
			delete(plan.Gate, c.Name)
		}
	}
	for name, b := range plan.Gate {
		b.Served = plan.Request.ReplaceHealthy || plan.Kind == PlanRollback
		plan.Gate[name] = b
	}
	as.warnUnasked(plan.Gate)
	held := as.heldAgents(plan)
	if len(held) == 0 {
		return nil
	}
	plan.Format = max(plan.Format, heldFormat) // see holdLate
	if plan.Source.Kind == FromEmpty {         // it consists of these keys
		return nil
	}
	seeds := make([]agents.Seed, len(held))
	all := as.agentOptions()
	all.Source, all.SourceTime = index, plan.Source.Time
	if e := plan.Effect; e != nil {
		all.Undoes = !e.IsClean()
		all.Latest = len(plan.Disks) > 0 && plan.isComplete()
		all.ReplacedIsOutdated = plan.lacksWitness()
	}
	if plan.Gate[held[0].Name].Served {
		if c, err := as.Connect(clientURLs(as.targets())); err == nil { // else it is unknown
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

// describeFenced returns the names and addresses of those members of a backup that are fenced.
func describeFenced(members []catalog.Member, fenced []string) (machines []string) {
	for _, m := range members {
		if !slices.Contains(fenced, m.Name) {
			continue
		}
		machines = append(machines, m.Name)
		for _, address := range slices.Concat(m.PeerURLs, m.ClientURLs) {
			if u, err := url.Parse(address); err == nil && u.Hostname() != "" {
				machines = append(machines, u.Hostname())
			}
		}
	}
	return machines
}

// refuseUnheld returns the refusals for programs that no agent holds, and that the source may give an outdated primary.
func (as *agentSet) refuseUnheld(plan *Plan, source agents.Reader) []agents.Refusal {
	// A copy has none of these programs, and a live drill installs the last state.
	if as.Finder == nil || as.Sandbox || as.Elsewhere != nil || plan.Live != nil {
		return nil
	}
	return as.Finder.Refusals(source, plan.lastState, as.answers.AcceptUnverified)
}

// warnUnasked prints the warnings of the first agents if no one sees the plan.
func (as *agentSet) warnUnasked(gate map[string]agents.Baseline) {
	names := slices.DeleteFunc(slices.Sorted(maps.Keys(gate)), func(n string) bool { return len(gate[n].Warnings) == 0 })
	for _, name := range names[:min(len(names), fewAgents)] {
		as.warnIfUnseen(name + ": " + strings.Join(gate[name].Warnings, ". "))
	}
}

// addSeeds adds the keys of the agents to the plan, and each different note once. The key that --before names keeps the
// value of the source, because its last change is what the operator wants to undo.
func (p *Plan) addSeeds(held []agents.Configured, seeds []agents.Seed, source agents.Reader) {
	p.Source.Keys = map[string][]byte{}
	noted, short := map[string][]string{}, map[string]string{}
	before, undoes := strings.CutPrefix(p.Request.At, BeforeKey)
	var earlier []byte
	if undoes {
		earlier = valueOf(source, before)
	}
	for i, seed := range seeds {
		maps.Copy(p.Source.Keys, seed.Keys)
		if earlier != nil && seed.Keys[before] != nil {
			p.Source.Keys[before], seed.Note = earlier, "" // the note is about the other value
			p.Notes = append(p.Notes, before+" gets its earlier value, as --before asks: the clients may delete what "+
				"only the present one names, such as a replication slot")
		}
		if seed.Note != "" {
			noted[seed.Note] = append(noted[seed.Note], held[i].Name)
			short[seed.Note] = seed.ShortNote
		}
	}
	for _, note := range slices.Sorted(maps.Keys(noted)) {
		subject := nameSome(noted[note]) + ": "
		p.Notes = append(p.Notes, subject+note)
		if short[note] != "" {
			p.shortenNote(subject+note, subject+short[note])
		}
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

// checkSettings fails a new plan that would ignore settings of the operator.
func (as *agentSet) checkSettings(plan *Plan) (checks []message.Finding) {
	var held []string
	for _, c := range as.heldAgents(plan) {
		held = append(held, c.Name)
	}
	for _, scope := range as.unusedSettings(plan) {
		checks = append(checks, message.Finding{Name: "settings", Severity: message.Critical,
			What: fmt.Sprintf("--patroni-config %s "+
				"would not be used: correct the scope, or leave the flag out. The restore holds %s", scope,
				cmp.Or(nameSome(held), "no scope"))})
	}
	return checks
}

// checkPrimaries warns of each agent whose primary will step down in a live drill, and returns their names. It fails an
// agent that cannot be held. gate can be nil.
func (as *agentSet) checkPrimaries(ctx context.Context, asked []agents.Configured, gate map[string]agents.Baseline) (
	checks []message.Finding, unkept []string, err error) {
	c, err := as.Connect(clientURLs(as.targets()))
	if err != nil {
		return nil, nil, fmt.Errorf("connect to cluster %s: %w", as.Cluster, err)
	}
	defer func() { _ = c.Close() }() // only reads
	keepers := keepersOf(as.Agents)
	for _, a := range asked {
		why := ""
		if k, ok := keepers[a.Name]; ok {
			why = k.WhyNotKept(ctx, agents.Restored{Live: c})
		} else if a.Kind == "patroni" && len(gate[a.Name].Data) > 0 {
			why = "it is not among the configured agents, so its failsafe mode is not switched on"
		}
		if unheld := gate[a.Name].Unheld; unheld != "" { // a drill must not leave it paused
			checks = append(checks, message.Finding{Name: primaryCheck, Severity: message.Critical,
				What: a.Name + ": " + unheld})
		} else if why != "" {
			unkept = append(unkept, a.Name)
			checks = append(checks, warnOfPrimary(a.Name, why))
		}
	}
	return checks, unkept, context.Cause(ctx)
}

// primaryCheck names the warnings of primaries that may step down.
const primaryCheck message.Code = "primary"

func warnOfPrimary(agent, why string) message.Finding {
	return message.Finding{Name: primaryCheck, Severity: message.Warning,
		What: fmt.Sprintf("PostgreSQL of %s may take NO WRITES while etcd is down: %s", agent, why)}
}

// An elector is an agent whose programs elect a primary.
type elector interface {
	Readiness(gate agents.Baseline, kv agents.Reader) agents.RoleReport
}

// checkDemotions warns of the primaries that still run, and may step down during a restore. Many share one warning.
func checkDemotions(asked []agents.Configured, gate map[string]agents.Baseline,
	source agents.Reader) (checks []message.Finding) {
	var names []string
	for _, a := range asked {
		if e, ok := a.Agent.(elector); ok {
			if why := e.Readiness(gate[a.Name], source).Demotion; why != "" {
				names, checks = append(names, a.Name), append(checks, warnOfPrimary(a.Name, why))
			}
		}
	}
	if len(checks) > fewAgents {
		return []message.Finding{warnOfPrimary(nameSome(names), "Patroni may demote their primaries")}
	}
	return checks
}

// planPrimaries adds to the plan which primaries may step down while etcd is away.
func (as *agentSet) planPrimaries(ctx context.Context, plan *Plan, source agents.Reader) (err error) {
	var checks []message.Finding
	if plan.Live == nil {
		checks = checkDemotions(as.agentsOf(plan), plan.Gate, source)
	} else {
		checks, plan.Live.Unkept, err = as.checkPrimaries(ctx, as.agentsOf(plan), plan.Gate)
	}
	for _, c := range checks {
		as.warnIfUnseen(c.What)
	}
	plan.Checks = append(plan.Checks, checks...)
	return err
}

package restore

import (
	"context"
	"fmt"
	"maps"
	"net/url"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/requorum/requorum/agents"
	"github.com/requorum/requorum/internal/message"
)

// holdLate makes a run of an earlier format prepare its database again, so that its agents open held. That is possible
// until a member is exchanged.
func (x *execution) holdLate(ctx context.Context) error {
	if x.plan.Format >= heldFormat || x.plan.step(StepPrepare) == nil || len(x.agentSet.heldAgents(x.plan)) == 0 {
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
	answers, err := agents.Gate(ctx, x.agentSet.agentsOf(x.plan), nil, x.plan.Gate)
	if err != nil {
		return err
	}
	for name, b := range answers {
		switch {
		case len(x.plan.Source.Keys) == 0, x.plan.Live != nil: // a live drill has the keys of the last moment
		case b.Outdated:
			err = x.assessUnseenKeys(name + " reports other ones")
		case b.Served && !x.plan.Gate[name].Served && len(x.plan.Disks) == 0:
			err = x.assessUnseenKeys(name + " has seen an etcd that served")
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
	if len(x.agentSet.agentsOf(x.plan)) == 0 {
		return nil
	}
	c, err := x.Connect(clientURLs(x.targets()))
	if err != nil {
		return fmt.Errorf("connect to cluster %s: %w", x.Cluster, err)
	}
	defer func() { _ = c.Close() }() // only reads and confirmed writes
	done := agents.Restored{Revision: x.plan.Prepared.Revision, Leases: map[int64]bool{},
		HealthyAt: x.healthyAt, Live: c, Later: x.later, PatroniNodes: x.PatroniNodes,
		KeysInDoubt: x.plan.Source.KeysInDoubt, Confirmed: x.confirmed}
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
	awaited, skipped := x.skipUninstalled(ctx)
	limited, cancel := context.WithDeadline(ctx, x.healthyAt.Add(x.AgentDeadline).Add(x.plan.lockWait()))
	defer cancel()
	if x.verdicts, err = agents.Verify(limited, awaited, x.plan.Gate, done); err != nil {
		return err
	}
	x.verdicts = append(x.verdicts, skipped...)
	unfinished := ""
	for _, v := range x.verdicts {
		if v.Unfinished != "" {
			unfinished += "\n  " + message.SafeLine(v.Name+": "+v.Unfinished)
		}
	}
	if unfinished != "" {
		return fmt.Errorf("%w. The run still waits for:%s", ErrAgents, unfinished)
	}
	x.endKeeping(ctx)
	return nil
}

// reportWaiting returns a function that shows a person when clients can work, and why a verdict is not final.
func (x *execution) reportWaiting() func(agents.Verdict) {
	configured := x.agentSet.agentsOf(x.plan)
	watch := watcher{say: x.Progress.Say, now: x.Now, since: x.healthyAt, brief: len(configured) > fewAgents+1}
	explain := watch.report
	if n := x.narrator(); n != nil {
		explain = n.Waiting
	}

	usable := usableReporter{say: x.Progress.Say, hasSeveral: len(x.agentSet.heldAgents(x.plan)) > 1}
	return func(v agents.Verdict) {
		usable.report(v)
		explain(v)
	}
}

// noteLateSettings adds a note if the operator gives settings to a resumed run that has planned with others.
func (x *execution) noteLateSettings() {
	for _, scope := range x.agentSet.unusedSettings(x.plan) {
		x.addNote("--patroni-config %s is not used, because the run has its settings already: apply them afterwards "+
			"with `patronictl edit-config --replace`", scope)
	}
}

// proveClients waits for the agents, and runs the operator's commands. A run that is continued runs them again.
func (x *execution) proveClients(ctx context.Context) (detail string, err error) {
	done := agents.RestoredCluster{HealthyAt: x.healthyAt, LocksEnd: x.healthyAt.Add(x.plan.lockWait()),
		Tell: x.reportWaiting()}
	x.verdicts, err = x.commandsOf(x.plan).Around(ctx, done, func() ([]agents.Verdict, error) {
		err := x.askAgents(ctx)
		return x.verdicts, err
	})
	if err != nil {
		return "", err
	}
	if len(x.verdicts)+len(x.agentSet.agentsOf(x.plan)) == 0 {
		return "none configured", nil
	}
	back := 0
	for _, v := range x.verdicts {
		if v.OK {
			back++
		}
	}
	return fmt.Sprintf("%d of %d back", back, len(x.verdicts)), nil
}

func (x *execution) areAgentsBack() bool {
	return !slices.ContainsFunc(x.verdicts, func(v agents.Verdict) bool { return !v.OK })
}

// watchPause is the time between two messages about missing agents.
const watchPause = 10 * time.Second

// A watcher reports the progress of the agents' verdicts to a person: each check that becomes true, or is no longer
// true, and from time to time the missing ones.
type watcher struct {
	say   func(format string, args ...any)
	now   func() time.Time
	since time.Time // when etcd was healthy
	brief bool      // there are many agents, so only the missing checks of a few are reported

	mu    sync.Mutex
	holds map[string]bool      // by agent and check
	said  map[string]time.Time // by agent, when missing checks were last reported; "" for any agent
}

// report implements agents.Restored.Tell.
func (w *watcher) report(v agents.Verdict) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.holds == nil {
		w.holds, w.said = map[string]bool{}, map[string]time.Time{}
	}
	now := w.now()
	if w.said[v.Name].IsZero() {
		w.said[v.Name] = now
	}
	var missing []string
	for _, c := range v.Checks {
		key := v.Name + "\x00" + c.Name
		switch {
		case w.brief:
		case c.OK && !w.holds[key]:
			w.say("  %s: %s after %.1f s%s", v.Name, c.Name, c.Seconds, detail(c))
		case !c.OK && w.holds[key]:
			w.say("  %s: no longer: %s%s", v.Name, c.Name, detail(c))
		}
		if !c.OK {
			missing = append(missing, message.DescribeUnproven(c.Name, c.Detail))
		}
		w.holds[key] = c.OK
	}
	if len(missing) > 0 && now.Sub(w.said[v.Name]) >= watchPause {
		w.said[v.Name] = now
		if w.brief {
			if now.Sub(w.said[""]) < watchPause {
				return
			}
			w.said[""], missing = now, missing[:1]
		}
		w.say("  %s: not yet after %.0f s: %s", v.Name, now.Sub(w.since).Seconds(), strings.Join(missing, "; "))
	}
}

func detail(c agents.Check) string {
	if c.Detail == "" {
		return ""
	}
	return ": " + c.Detail
}

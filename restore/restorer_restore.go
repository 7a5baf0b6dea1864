package restore

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/requorum/requorum/agents"
	"github.com/requorum/requorum/internal/decide"
	"github.com/requorum/requorum/internal/message"
	"github.com/requorum/requorum/storage/catalog"
)

// planOnly is [Restorer.Plan].
func (r *restoration) planOnly(ctx context.Context) (Plan, error) {
	defer r.spool.notePlanning()()
	r.rehearsal = catalog.NewID(catalog.KindRun)
	r.takeHandover()
	last, err := r.fleet.latest(ctx)
	if err != nil {
		last = nil // the checks report unreachable hosts, with all other problems
	}
	r.spool.sweep(last)
	var outdated *outdatedRun
	if last != nil && !last.Ended {
		if outdated, err = r.judgeUnfinished(ctx, last); err != nil {
			return Plan{}, err
		}
		if outdated == nil {
			return Plan{}, r.unfinishedError(last)
		}
	}
	plan, p, err := r.planRestore(ctx, outdated)
	if err == nil {
		err = r.preparer.awaitPrediction(ctx, &plan, p)
	}
	p.close()
	return plan.shown(), errors.Join(err, r.spool.remove(r.planner.spoolName(&plan)))
}

// restore is [Restorer.Run].
func (r *restoration) restore(ctx context.Context) (Report, error) {
	if r.DryRun { // planning a real run ends an outdated one, or takes over its files
		plan, err := r.planOnly(ctx)
		return Report{}, r.endDryRun(ctx, plan, err)
	}
	begun := r.Now()
	defer r.spool.notePlanning()()
	r.takeHandover()
	last, err := r.fleet.latest(ctx)
	if err != nil {
		last = nil // no host is reachable, which the checks report together with all other problems
	}
	r.spool.sweep(last)
	var outdated *outdatedRun
	if last != nil && !last.Ended {
		if outdated, err = r.judgeUnfinished(ctx, last); err != nil {
			return Report{}, err
		}
		if outdated == nil {
			return r.resume(ctx, last, begun)
		}
		if outdated.opened && outdated.serves && outdated.plan.mayHold() && r.ReplaceHealthy != r.Cluster {
			r.Progress.Say("%s, but run %s must first release the clients that it holds", outdated.why, outdated.plan.Run)
		} else {
			r.Progress.Say("%s", outdated.note())
		}
	}
	if r.Resume {
		return Report{}, fmt.Errorf("--resume: cluster %s has no unfinished run to continue", r.Cluster)
	}
	// The run is ended whether the new plan is carried out or not, unless the new run is to release its agents.
	if outdated != nil && outdated.opened && outdated.serves &&
		(r.ReplaceHealthy != r.Cluster || !outdated.plan.mayHold()) {
		if err := r.endRun(ctx, outdated.plan); err != nil {
			return Report{}, err
		}
		outdated = nil
	}
	plan, p, err := r.planRestore(ctx, outdated)
	if err != nil {
		return Report{}, errors.Join(err, r.spool.remove(plan.Run))
	}
	x := &execution{parts: r.parts, plan: &plan, begun: begun, prepared: p}
	if outdated != nil && outdated.opened {
		x.supersedes = &outdated.plan
	}
	return x.confirm(ctx)
}

// planRestore plans a restore and prepares the database, whose prediction continues in the background. The plan
// replaces that of an outdated run, which may be nil.
func (r *restoration) planRestore(ctx context.Context, outdated *outdatedRun) (Plan, *preparedFile, error) {
	if outdated != nil && outdated.installed { // the freshest source continues the one that was asked for
		o := *r.Options
		o.Elsewhere = nil
		r.Options, r.At, r.From = &o, "", ""
	}
	plan, err := r.planner.newPlan(PlanRestore)
	if err != nil {
		return plan, nil, err
	}
	if outdated != nil && !outdated.opened && r.rehearsal == "" { // the new plan takes over its files
		if err := (&execution{parts: r.parts, plan: &outdated.plan}).keepLastCopy(ctx); err != nil {
			return plan, nil, err
		}
	}
	outdated.mark(&plan)
	p, err := r.planner.planOn(ctx, &plan, func(g *planInputs) (src *databaseSource, err error) {
		plan.Request.ReplaceHealthy = plan.Request.ReplaceHealthy && r.fleet.configuredVoters(g.o).Quorum() != decide.QuorumNo
		if r.keepsPoint(outdated) {
			plan.Request.At, plan.Request.From = outdated.plan.Request.At, outdated.plan.Request.From
			src, err = r.sources.reloadPoint(ctx, outdated)
		} else {
			src, err = r.sources.chooseSource(ctx, g)
		}
		if src != nil && src.Kind == FromEmpty {
			plan.Notes = append(plan.Notes, r.openNote(src))
		}
		if outdated != nil && outdated.opened {
			g.facts.Cluster.Undone = r.fleet.votersNamed(g.o, outdated.plan.memberNames())
		}
		return src, err
	})
	return plan, p, err
}

// openNote returns the note that the new cluster has no users and roles, with the commands that create them again.
func (r *restoration) openNote(src *databaseSource) string {
	etcdctl := fmt.Sprintf("%s --endpoints %s ", r.Etcdctl, r.targets()[0].ClientURL)
	commands := []string{"user add root", "user grant-role root root", "user add patroni", "role add patroni"}
	var dirs []string
	for key := range src.Keys {
		dirs = append(dirs, agents.Directory(key))
	}
	slices.Sort(dirs)
	for _, dir := range slices.Compact(dirs) {
		commands = append(commands, "role grant-permission --prefix patroni readwrite "+message.QuoteCommand(dir))
	}
	commands = append(commands, "user grant-role patroni patroni", "auth enable")
	return "the new etcd has no users and roles, so whoever reaches it can change it. If the old one had " +
		"them, create them " +
		"again:\n    " + etcdctl + strings.Join(commands, "\n    "+etcdctl)
}

// resume continues an unfinished run.
func (r *restoration) resume(ctx context.Context, last *HostRun, begun time.Time) (Report, error) {
	plan := last.Plan
	if plan.Kind != PlanRestore || plan.Abandoned {
		return Report{}, r.unfinishedError(last)
	}
	if err := r.refuseLeftBehind(ctx, last); err != nil { // first, because the next error advises to continue
		return Report{}, err
	}
	if other := r.findDifference(plan); other != "" {
		return Report{}, fmt.Errorf("%s, but %w", other, r.unfinishedError(last))
	}
	if err := r.adopt(plan); err != nil {
		return Report{}, err
	}
	if err := r.agentSet.checkAddedAgents(ctx, &plan); err != nil {
		return Report{}, err
	}
	x := &execution{parts: r.parts, plan: &plan, begun: begun, resumed: true}
	x.noteLateSettings()
	return x.execute(ctx)
}

// refuseLeftBehind refuses to resume a run that the other members have ended without this one. Then the member was
// unreachable, and has come back.
func (r *restoration) refuseLeftBehind(ctx context.Context, last *HostRun) error {
	states, _, err := r.fleet.inspectHosts(ctx, last.Plan.Run, false, false)
	if err != nil {
		return err
	}
	if slices.ContainsFunc(slices.Sorted(maps.Keys(states)), func(name string) bool {
		j := states[name].Journal
		return j != nil && !j.Ended.IsZero() && j.Plan.Abandoned
	}) {
		last.Plan.Abandoned = true
		return r.unfinishedError(last)
	}
	name, err := r.findLeftBehind(ctx, last.Plan, states)
	if err != nil {
		return err
	}
	if name != "" {
		left := strings.Join(last.Members, ", ")
		return fmt.Errorf("run %s was rolled back on %s while %s could not be reached: nothing can continue "+
			"it. Take %s out of the replaced cluster with %q, and add it to the present one with %q",
			last.Plan.Run, name, left, left, r.commandLine("rollback"),
			r.replaceCommand(last.Members[0]))
	}
	return nil
}

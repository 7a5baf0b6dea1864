package restore

import (
	"cmp"
	"context"
	"sync"

	"github.com/requorum/requorum/internal/diagnosis"
	"github.com/requorum/requorum/internal/history"
)

// A Restorer restores one cluster. Its methods must not be called at the same time.
type Restorer struct {
	Options
	// Handover, if set, connects the diagnosis of a repair with its restore.
	Handover *Handover
}

// New returns a Restorer, or an error that names what the options lack.
func New(o Options) (*Restorer, error) {
	if err := o.complete(); err != nil {
		return nil, err
	}
	return &Restorer{Options: o}, nil
}

// Run restores the cluster, or resumes the unfinished restore that the hosts remember. A run that is outdated, because
// the cluster has served since, gets a new plan.
//
// The report contains what the run has done, also beside an error. [ErrAgents] and [ErrPartly] come with a complete
// report. [*Stopped] has the state of every member and the next commands. Before anything is changed, the error is
// [*ChecksError], [Refusal], [ErrNothingToRestore], [ErrLocked] or that of the source.
func (r *Restorer) Run(ctx context.Context, q Request) (Report, error) {
	if err := q.check(&r.Options); err != nil {
		return Report{}, err
	}

	run := r.begin(intent{Request: q})
	report, err := run.restore(ctx)
	report.Times = run.Progress.take()
	return report, err
}

// Plan returns what a restore would do. It reads and computes, in the spool, and changes nothing on any host. What a
// restore would refuse is an error beside the plan, which is filled as far as possible.
func (r *Restorer) Plan(ctx context.Context, q Request) (Plan, error) {
	if err := q.check(&r.Options); err != nil {
		return Plan{}, err
	}

	return r.begin(intent{Request: q}).planOnly(ctx)
}

// Rollback undoes a run, or resumes an unfinished rollback. Report and errors are those of [Restorer.Run].
//
// Until a member of the new cluster was started, Rollback renames the old data dirs back and starts the members that
// ran before; a stopped cluster with held agents needs WithoutHold for that. Afterwards clients may have seen what the
// new cluster served. Then a rollback is a restore from the old dirs, and refuses to discard writes until DiscardWrites
// allows it.
//
// A member in Without that took part in the run is lost: the others are rolled back without it. Once it is reachable,
// the same call without it in Without rolls it back. After renames it rejoins its cluster. After a restore from the old
// dirs its cluster does not exist any more: its etcd stays stopped, and starts stay forbidden, until it is added to the
// present cluster ([ErrPartly]).
//
// An unfinished replacement that has removed the old member is abandoned: its learner is removed, and its old dirs are
// put back.
//
// A run is rolled back once, and a restore that was killed while it was planned has changed nothing: both return
// [ErrNothingToRollBack]. To undo a rollback, name its own run.
func (r *Restorer) Rollback(ctx context.Context, q RollbackRequest) (Report, error) {
	if err := r.checkWithout(q.Without); err != nil {
		return Report{}, err
	}

	return r.begin(q.intent()).rollback(ctx, q.Run)
}

// PlanReplace returns what [Restorer.ReplaceMember] would do. It changes nothing. What would be refused is an error
// beside the plan.
func (r *Restorer) PlanReplace(ctx context.Context, q ReplaceRequest) (Plan, error) {
	return r.begin(q.intent()).planReplaceOnly(ctx, q.Member)
}

// ReplaceMember replaces one lost member while the others serve. The cluster removes the old member and adds a learner,
// which starts with only its identity, catches up, and gets its vote. The member's old dirs are kept. After an
// interruption the same call continues. Report and errors are those of [Restorer.Run].
func (r *Restorer) ReplaceMember(ctx context.Context, q ReplaceRequest) (Report, error) {
	return r.begin(q.intent()).replaceMember(ctx, q.Member)
}

// Prune removes the old dirs that runs have kept, and returns them.
//
// Dirs with contents that no backup has are first given to Save, unless DiscardWrites is set. Prune returns a [Refusal]
// if that fails, and for a run that did not end well, until PruneUnproven allows it.
func (r *Restorer) Prune(ctx context.Context, q PruneRequest) ([]Kept, error) {
	return r.begin(intent{DiscardWrites: q.DiscardWrites, PruneUnproven: q.PruneUnproven}).prune(ctx, q)
}

// Survey asks as a restore does: from here, on the members' own hosts, and members that only the newest backup or the
// disks name. Then it reads the disks, and asks the agents. It changes nothing. It also returns the history that it has
// loaded. The error is that of ctx, or names an unknown member.
func (r *Restorer) Survey(ctx context.Context, q SurveyRequest) (diagnosis.Survey, *history.History, error) {
	if err := r.checkWithout(q.Gone); err != nil {
		return diagnosis.Survey{}, nil, err
	}

	o := r.Options
	o.Members = limitHosts(o.Members)
	run := newRestoration(&o, intent{Without: q.Gone, Fenced: q.Gone})
	run.handover, run.fleet.endpoints, run.archive.skipsRecords = r.Handover, q.Endpoints, true
	run.archive.listsRecordsAhead = r.Handover != nil
	r.Handover.Forget() // an earlier survey
	g, err := run.gatherer.gather(ctx)
	if err != nil {
		return diagnosis.Survey{}, nil, err
	}

	found := g.o.here.At(q.Endpoints)
	var completing sync.WaitGroup
	completing.Go(func() { found = q.Complete(found) })
	hosts, err := run.gatherFacts(ctx, g)
	completing.Wait()
	found.Hosts = hosts
	return found, g.history.loaded, cmp.Or(err, context.Cause(ctx))
}

// Latest returns the latest run that the hosts remember, or the unfinished one if there is one. It returns nil if they
// remember no run.
func (r *Restorer) Latest(ctx context.Context) (*HostRun, error) {
	last, err := r.begin(intent{}).fleet.latest(ctx)
	if last != nil {
		last.Plan = last.Plan.shown()
	}
	return last, err
}

// A restoration finds out which run a command means: a new one, or one that the hosts remember. An [execution] then
// takes its steps.
type restoration struct {
	*parts
	handover *Handover // can be nil
}

func (r *Restorer) begin(in intent) *restoration {
	begun := newRestoration(&r.Options, in)
	begun.asked, begun.handover = r.Now(), r.Handover
	return begun
}

func newRestoration(o *Options, in intent) *restoration {
	return &restoration{parts: newParts(newCall(o, in))}
}

// with returns a restoration for a changed copy of the call.
func (r *restoration) with(change func(*call)) *restoration {
	c := *r.call
	change(&c)
	return &restoration{parts: newParts(&c)}
}

// on returns a restoration that touches only the named members.
func (r *restoration) on(names ...string) *restoration {
	return r.with(func(c *call) {
		c.without = nil
		for _, m := range except(c.Members, names) {
			c.without = append(c.without, m.Name)
		}
	})
}

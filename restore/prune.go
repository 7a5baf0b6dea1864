package restore

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/requorum/requorum/internal/history/decide"
	"github.com/requorum/requorum/storage/catalog"
)

// A Kept is an old data dir that a run has kept.
type Kept struct {
	Member string `json:"member"`
	Run    string `json:"run"`
	Dir    string `json:"dir"`
	// Unsaved describes what the dir contains that no backup had before this call; empty if there is nothing.
	Unsaved string `json:"unsaved,omitempty"`
	// Saved is the ID of the saved import that has the contents of the dir; empty if it was not saved.
	Saved string `json:"saved,omitempty"`
	// Refused reports, in a dry run, that the dir would not be removed without a flag.
	Refused bool `json:"refused,omitempty"`
}

// prune is [Restorer.Prune].
func (r *restoration) prune(ctx context.Context, run string, dryRun bool) ([]Kept, error) {
	if !dryRun {
		if _, err := r.endOutdated(ctx); err != nil {
			return nil, fmt.Errorf("prune: %w", err)
		}
	}
	states, errs, err := r.fleet.inspectHosts(ctx, "", false, false)
	if err == nil {
		err = joinMap(errs)
	}
	if err != nil {
		return nil, fmt.Errorf("prune: %w", err)
	}
	history, err := r.archive.loadRepository(ctx, r.Repository)
	if err != nil {
		return nil, fmt.Errorf("prune: %w", err)
	}
	catalog.Mark(history.snaps, history.lines)
	if repo, ok := r.Repository.(interface {
		Marks(context.Context) (catalog.Marks, error)
	}); ok {
		marks, _ := repo.Marks(ctx) // a store that does not answer has no backup to compare with either
		marks.Apply(history.snaps)
	}
	saver := &dirSaver{r: r, history: history, known: map[fingerprint]dirCopy{}}
	switch last := latest(states); {
	case last == nil:
		return nil, fmt.Errorf("%w, and nothing to prune: no host remembers a run of cluster %s",
			ErrNothingToRollBack, r.Cluster)
	case !last.Ended:
		return nil, r.unfinishedError(last)
	case run != "":
		return r.pruneRun(ctx, saver, run, last.Plan, dryRun)
	default:
		return r.pruneAll(ctx, saver, states, last.Plan, dryRun)
	}
}

// pruneAll prunes all runs that have kept dirs.
func (r *restoration) pruneAll(ctx context.Context, saver *dirSaver, states map[string]State, last Plan,
	dryRun bool) ([]Kept, error) {
	runs := map[string]bool{}
	for _, s := range states {
		for _, run := range s.Kept {
			if catalog.CheckID(catalog.KindRun, run) == nil { // a person may have made DIR.before-upgrade
				runs[run] = true
			}
		}
	}
	var kept []Kept
	var failed []error
	for _, run := range slices.Sorted(maps.Keys(runs)) {
		some, err := r.pruneRun(ctx, saver, run, last, dryRun)
		kept, failed = append(kept, some...), append(failed, err)
	}
	return kept, errors.Join(failed...)
}

// pruneRun prunes one run. It removes no dir before all are saved or in a backup.
func (r *restoration) pruneRun(ctx context.Context, saver *dirSaver, run string, last Plan,
	dryRun bool) ([]Kept, error) {
	states, errs, err := r.fleet.inspectHosts(ctx, run, false, false)
	if err == nil {
		err = joinMap(errs)
	}
	if err != nil {
		return nil, fmt.Errorf("prune run %s: %w", run, err)
	}
	found := latest(states)
	if found == nil || found.Plan.Run != run {
		return nil, fmt.Errorf("%w: no host remembers a run %s of cluster %s", ErrNothingToRestore, run, r.Cluster)
	}
	members := slices.DeleteFunc(r.targets(), func(m Placed) bool { return states[m.Name].Before == "" })
	if len(members) == 0 {
		return nil, nil
	}
	unproven, err := r.findUnproven(ctx, found.Plan, last)
	if err != nil {
		return nil, err
	}
	if r.PruneUnproven {
		unproven = ""
	}
	copies, err := saver.saveDirs(ctx, found.Plan, dryRun || unproven != "")
	if err != nil && !r.DiscardWrites {
		return nil, fmt.Errorf("compare the old data dirs of run %s with the backups: %w", run, err)
	}
	refused := r.assess(decide.Prune, decide.Facts{OldDirs: describeOldDirs(found.Plan, unproven, copies)}).Err()
	if refused != nil && !dryRun {
		return nil, refused
	}
	var kept []Kept
	failed := []error{refused}
	for _, m := range members {
		if !dryRun {
			req := ApplyRequest{Action: ActPrune, Member: m.Member, Run: run, Owner: r.Owner}
			if err := m.On.Apply(ctx, req); err != nil {
				failed = append(failed, err)
				continue
			}
		}
		kept = append(kept, Kept{
			Member: m.Name, Run: run, Dir: states[m.Name].Before, Unsaved: copies[m.Name].unsaved,
			Saved: copies[m.Name].saved, Refused: refused != nil,
		})
	}
	return kept, errors.Join(failed...)
}

// describeOldDirs returns the facts about the dirs that a run has kept.
func describeOldDirs(of Plan, unproven string, copies map[string]dirCopy) *decide.OldDirs {
	dirs := &decide.OldDirs{Run: of.Run, CanReturn: of.Kind != PlanReplace, Unproven: unproven}
	for _, name := range slices.Sorted(maps.Keys(copies)) {
		if c := copies[name]; c.err != nil {
			dirs.Unsaved = append(dirs.Unsaved, fmt.Sprintf("%s on %s, which cannot be saved: %v", c.unsaved, name, c.err))
		}
	}
	return dirs
}

// findUnproven returns why the old dirs of a run may still be needed: neither this run nor the last one has proven its
// cluster, or something was left open that no one has acknowledged. It returns "" for a run that ended well.
func (r *restoration) findUnproven(ctx context.Context, of, last Plan) (why string, err error) {
	if !of.proven() && (last.Kind == PlanReplace || !last.proven()) {
		return "its cluster was never proven", nil
	}
	if r.Unproven == nil {
		return "", nil
	}
	if last.Of == of.Run && len(last.Without) > 0 { // it puts the old dirs of these members back when they return
		if why, err := r.Unproven(ctx, last.Run); why != "" || err != nil {
			return why, err
		}
	}
	return r.Unproven(ctx, of.Run)
}

// proven reports whether the run has proven its cluster.
func (p *Plan) proven() bool {
	s := p.step(StepProve)
	return s != nil && !s.Done.IsZero()
}

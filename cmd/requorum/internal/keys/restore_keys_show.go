package keys

import (
	"context"
	"fmt"
	"io"
	"slices"
	"strconv"

	"github.com/requorum/requorum/cmd/requorum/internal/cli"
	"github.com/requorum/requorum/internal/history/keydiff"
	"github.com/requorum/requorum/internal/history/state"
	"github.com/requorum/requorum/internal/recovery/restorekeys"
	"github.com/requorum/requorum/internal/text/advice"
	"github.com/requorum/requorum/storage/catalog"
)

// This file has what restore-keys prints before it asks.

// show prints the steps. If no state was named, it also offers a better one than the default, such as that of
// previous, which can be nil.
func (r *keysRun) show(ctx context.Context, plan keysPlan, previous *keysPlan, d writeDecision) error {
	key := state.ShowKey(r.flags.onlyKey())
	switch {
	case previous != nil && d.action == nothingToWrite:
		r.target.PrintNote("nothing is written yet: %s keeps its present value.", key)
		r.offerPrevious(*previous)
		return nil
	case plan.isPrevious:
		r.target.PrintNote("%s will get the value that it had before its last change", key)
	case r.flags.chooseSource().isDefault():
		noteDefaultStates(r.target, plan.request, d.writes)
	}

	isStepAnnounced := plan.isPrevious && d.changesCluster() && r.target.IsBriefScreen()
	if !isStepAnnounced {
		if err := showSteps(r.target.App, plan.steps, d.action); err != nil {
			return err
		}
	}
	if len(plan.steps) == 0 && !plan.request.Undo {
		if err := r.noteUnknownKeys(ctx, plan.request.Point); err != nil {
			return err
		}
	}
	step, isOnlyWrite := r.onlyPut(d)
	if replacesValue := isOnlyWrite && step.After != nil; replacesValue && d.action != writeAtOnce {
		r.noteValues(step, d.action)
	}

	r.offerBetter(ctx, plan, previous, d)
	if d.action == nothingToWrite {
		r.noteNothing(plan)
	}
	return nil
}

// offerBetter warns if the default state is probably not the one that the person wants. previous can be nil.
func (r *keysRun) offerBetter(ctx context.Context, plan keysPlan, previous *keysPlan, d writeDecision) {
	tooFar := "warning: this undoes more than the last change of " + state.ShowKey(r.flags.onlyKey())
	switch {
	case previous != nil:
		r.target.PrintNote("%s.", tooFar)
		r.offerPrevious(*previous)
	case r.flags.skipsValues(d):
		r.target.PrintNote("%s. Its values: %s", tooFar, r.spellValues())
	case r.flags.writesFromNewestBackup() && !r.flags.undoesLastChange(plan):
		correct := func(ref string) advice.Choice { return offerCorrection(r.flags, d, ref) }
		offerBetterState(ctx, r.target, r.finder, r.repo, plan.request, correct)
	}
}

// noteNothing prints that nothing is written, with the log in which another state can be found.
func (r *keysRun) noteNothing(plan keysPlan) {
	isOnlyKeyOwned := r.flags.onlyKey() != "" && len(plan.steps) == 1 && plan.steps[0].IsOwned
	if isOnlyKeyOwned {
		r.target.PrintNote("nothing to write")
		return
	}

	log := spellLog(r.target)
	if isKnownKey := r.flags.onlyKey() != "" && len(plan.request.Unknown) == 0; isKnownKey {
		log = r.spellValues()
	}
	r.target.PrintNote("nothing to write. To find another state for --at: %s", log)
}

// spellValues returns the command that shows the values which the only key has had.
func (r *keysRun) spellValues(flags ...advice.Flag) string {
	log := advice.Run("log", r.target.Cluster.Name, r.flags.onlyKey()).With(advice.Switch("--values")).With(flags...)
	return r.target.Spell(log.Command)
}

// offerPrevious prints the command that carries out a result of [keysRun.planPrevious].
func (r *keysRun) offerPrevious(previous keysPlan) {
	if r.target.Quiet {
		return
	}

	revision := strconv.FormatInt(previous.request.Point.Revision, 10)
	repeated := r.target.Repeat([]advice.Flag{advice.At(revision), advice.Switch("--overwrite")}, "plan", "dry-run")
	r.target.PrintNote("To put back the value from before its last change, run:")
	fmt.Fprintf(r.target.Err, "  %s\n", repeated)
}

// onlyPut returns the step of a call that names one key, and gives it a past value.
func (r *keysRun) onlyPut(d writeDecision) (_ restorekeys.Step, found bool) {
	if r.flags.onlyKey() == "" || len(d.writes) != 1 {
		return restorekeys.Step{}, false
	}
	step := d.writes[0]
	return step, step.Before != nil
}

// offerValues returns what the question offers to show, and the function that prints it. show can be nil.
func (r *keysRun) offerValues(d writeDecision) (what string, show func() error) {
	step, isOnlyWrite := r.onlyPut(d)
	if !isOnlyWrite {
		return "", nil
	}

	show = func() error { return showValues(r.target.Err, step) }
	if step.After == nil {
		return "the value", show
	}
	return "both values", show
}

// showValues prints the past value of a key, and its present one if it has any, for a person who has asked for them.
// Of long values, it prints the part in which they first differ.
func showValues(w io.Writer, s restorekeys.Step) error {
	past, err := s.Before.Value()
	if err != nil {
		return fmt.Errorf("read the past value: %w", err)
	}
	if s.After == nil {
		_, err = fmt.Fprintf(w, "  value to restore:  %s\n", quoteAround(past, 0))
		return err
	}

	now, err := s.After.Value()
	if err != nil {
		return fmt.Errorf("read the present value: %w", err)
	}

	common := 0
	for common < min(len(now), len(past)) && now[common] == past[common] {
		common++
	}
	_, err = fmt.Fprintf(w, "  value now:         %s\n  value to restore:  %s\n", quoteAround(now, common),
		quoteAround(past, common))
	return err
}

// quoteAround returns the part of a value around an offset. The quotes show spaces and binary bytes.
func quoteAround(value []byte, offset int) string {
	const before, after = 100, 300
	start, end := max(0, offset-before), min(len(value), offset+after)

	text := fmt.Sprintf("%#q", value[start:end])
	if start > 0 {
		text = "... " + text
	}
	if end < len(value) {
		text += " ..."
	}
	return text
}

// noteValues describes both values of an overwritten key. It does not print them, because they can be secrets.
func (r *keysRun) noteValues(s restorekeys.Step, action writeAction) {
	describe := func(k *keydiff.Key) string {
		return fmt.Sprintf("%s, written at revision %d", catalog.Count(int(k.ValueSize), "byte"), k.ModRevision)
	}
	r.target.PrintNote("  value now:         %s", describe(s.After))
	r.target.PrintNote("  value to restore:  %s", describe(s.Before))

	if action == showOnly { // otherwise the question offers them
		since := advice.Flag{Name: "--since", Value: strconv.FormatInt(s.Before.ModRevision, 10)}
		r.target.PrintNote("  to see both:       %s", r.spellValues(since))
	}
}

// noteUnknownKeys warns of each singly named key that a state lacks, because its name may be mistyped, or a prefix.
func (r *keysRun) noteUnknownKeys(ctx context.Context, point state.Point) error {
	for _, key := range r.flags.keys {
		first, err := r.findFirstKey(ctx, point, key)
		switch {
		case err != nil:
			return err
		case first == "":
			r.target.PrintNote("warning: that state has no key %s; is it spelled right?", state.ShowKey(key))
			r.offerEarlierLines(key)
		case first != key:
			r.target.PrintNote("warning: that state has no key %s; for the keys that begin with it, give --prefix",
				state.ShowKey(key))
		}
	}
	return nil
}

// offerEarlierLines prints how to find a key that was deleted before a restore, because the search ends there.
func (r *keysRun) offerEarlierLines(key string) {
	if current, _ := catalog.Current(r.finder.Lines); current.Parent == "" {
		return
	}

	log := advice.Run("log", r.target.Cluster.Name, key).With(advice.Flag{Name: "--since", Value: "1"})
	r.target.PrintNote("if it was deleted before the last restore, this shows when: %s", r.target.Spell(log.Command))
}

// findFirstKey returns the first key of a state that has a prefix, or "".
func (r *keysRun) findFirstKey(ctx context.Context, point state.Point, prefix string) (string, error) {
	keys, err := keydiff.Keys(ctx, r.finder, point, restorekeys.Ranges([]string{prefix}, nil)[0])
	if err != nil {
		return "", err
	}
	for k, err := range keys {
		return k.Key, err
	}
	return "", nil
}

// showSteps shows the steps, unless only a program reads them.
func showSteps(a *cli.App, steps []restorekeys.Step, action writeAction) error {
	switch {
	case !a.JSON() && a.IsRemedy && !a.IsDetailed(): // the cause has named the deleted keys
		isCreated := func(s restorekeys.Step) bool { return s.Skip == "" && s.Action() == "create" }
		return restorekeys.Show(a.Out, slices.DeleteFunc(slices.Clone(steps), isCreated))
	case !a.JSON():
		return restorekeys.Show(a.Out, steps)
	case action == writeIfConfirmed: // stdout gets the same as JSON at the end
		return restorekeys.Show(a.Err, steps)
	}
	return nil
}

package keys

import (
	"context"
	"fmt"
	"io"
	"slices"
	"strconv"

	"github.com/requorum/requorum/cmd/requorum/internal/cli"
	"github.com/requorum/requorum/internal/dbfile"
	"github.com/requorum/requorum/internal/history"
	"github.com/requorum/requorum/internal/message"
	"github.com/requorum/requorum/repair/undelete"
	"github.com/requorum/requorum/storage/catalog"
)

// This file has what restore-keys prints before it asks.

// show prints the steps, where their values come from, and what the plan cannot put back.
func (r *keysRun) show(ctx context.Context, plan undelete.KeysPlan, d writeDecision) error {
	if plan.Deletion != nil && plan.Deletion.Missing > 0 {
		r.target.PrintNote("found %s", undelete.DescribeDeletion(*plan.Deletion))
	}
	if !r.flags.namesState() && (r.flags.all || len(r.flags.Prefixes) > 0) {
		r.target.PrintNote("comparing with %s", plan.Point)
	}
	for _, k := range plan.Named {
		if slices.ContainsFunc(d.writes, func(s undelete.KeyStep) bool { return s.Key() == k.Now.Key }) {
			r.noteLastValue(k)
		}
	}

	if err := showSteps(r.target.App, plan.Steps, d.action); err != nil {
		return err
	}
	step, isOnlyWrite := r.onlyPut(d)
	if replacesValue := isOnlyWrite && step.After != nil; replacesValue && d.action != writeAtOnce {
		r.noteValues(step, d.action)
	}

	for _, name := range plan.Unknown {
		if err := r.noteUnknown(ctx, plan, name); err != nil {
			return err
		}
	}
	r.offerLongerSearch(plan)
	if d.action == nothingToWrite {
		r.noteNothing(plan)
	}
	return nil
}

// noteLastValue prints which value a key gets that was named without a state.
func (r *keysRun) noteLastValue(k undelete.NamedKey) {
	t, key := r.target, history.ShowKey(k.Now.Key)

	origin := "from the backups"
	if k.Last.Note != "" {
		origin = k.Last.String()
	} else if k.Last.Kind == history.KindCluster {
		origin = "read from etcd's own history, so no backup is needed"
	}

	switch {
	case k.Exists():
		t.PrintNote("%s will get the value that it had before its last change", key)
	case k.Last.IsFinal:
		t.PrintNote("%s will get the value that it had before its deletion (%s)", key, origin)
	default:
		t.PrintNote("%s will get its last known value (%s); it can have had a later value", key, origin)
	}
}

// noteNothing prints that nothing is written, and how to continue if the only key is not as asked for.
func (r *keysRun) noteNothing(plan undelete.KeysPlan) {
	t := r.target
	isLeft := r.flags.onlyKey() != "" && len(plan.Steps) == 1 && !plan.Steps[0].IsOwned && r.flags.undo == ""
	isGuess := !plan.Point.Exact() || len(plan.Named) == 1 && !plan.Named[0].Last.IsFinal

	switch {
	case isLeft && !isGuess && plan.Steps[0].Before != nil:
		t.PrintNote("nothing was written: the key keeps its present value.")
		t.PrintNote("To put back its earlier value, run:")
		if !t.Quiet {
			flags := []message.Flag{message.At(plan.Point.Ref()), message.Switch("--overwrite")}
			fmt.Fprintf(t.Err, "  %s\n", t.Repeat(flags, "plan", "dry-run"))
		}
	case isLeft:
		t.PrintNote("nothing to write. To find another state for --at: %s", r.spellValues(r.flags.onlyKey()))
	default:
		t.PrintNote("nothing to write")
	}
}

// spellLog returns the command that shows the changes of the cluster.
func (r *keysRun) spellLog() string {
	return r.target.Spell(message.Run("log", r.target.Settings.Name).Command)
}

// spellValues returns the command that shows the values which a key has had.
func (r *keysRun) spellValues(key string, flags ...message.Flag) string {
	log := message.Run("log", r.target.Settings.Name, key).With(message.Switch("--values")).With(flags...)
	return r.target.Spell(log.Command)
}

// onlyPut returns the step of a call that names one key, and gives it a past value.
func (r *keysRun) onlyPut(d writeDecision) (_ undelete.KeyStep, found bool) {
	if r.flags.onlyKey() == "" || len(d.writes) != 1 {
		return undelete.KeyStep{}, false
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
func showValues(w io.Writer, s undelete.KeyStep) error {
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
func (r *keysRun) noteValues(s undelete.KeyStep, action writeAction) {
	describe := func(k *history.Key) string {
		return fmt.Sprintf("%s, written at revision %d", catalog.Count(int(k.ValueSize), "byte"), k.ModRevision)
	}
	r.target.PrintNote("  value now:         %s", describe(s.After))
	r.target.PrintNote("  value to restore:  %s", describe(s.Before))

	if action == showOnly { // otherwise the question offers them
		since := message.Flag{Name: "--since", Value: strconv.FormatInt(s.Before.ModRevision, 10)}
		r.target.PrintNote("  to see both:       %s", r.spellValues(s.Key(), since))
	}
}

// noteUnknown prints why a key or a prefix has no past value. Its name may be mistyped.
func (r *keysRun) noteUnknown(ctx context.Context, plan undelete.KeysPlan, name string) error {
	t, shown := r.target, history.ShowKey(name)
	if !slices.Contains(r.flags.keys, name) {
		t.PrintNote("that state has no key that begins with %q. To find another state for --at: %s", name, r.spellLog())
		return nil
	}
	if slices.ContainsFunc(plan.Named, func(k undelete.NamedKey) bool { return k.Now.Key == name && k.Exists() }) {
		t.PrintNote("no other value of %s is known from just before its last change. To find a state for --at: %s",
			shown, r.spellValues(name))
		return nil
	}

	first, err := r.findFirstKey(ctx, plan.Point, name)
	switch {
	case err != nil:
		return err
	case first != "":
		t.PrintNote("no key %s was found; for the keys that begin with it, give --prefix", shown)
	default:
		t.PrintNote("no key %s was found; is it spelled right? This shows the changes: %s", shown, r.spellLog())
		r.offerEarlierLines(name)
	}
	return nil
}

// offerLongerSearch prints how to continue each search that has given up before the first backup.
func (r *keysRun) offerLongerSearch(plan undelete.KeysPlan) {
	t, since := r.target, message.Flag{Name: "--since", Value: "1"}
	offer := func(what string, end int64, log message.Choice) {
		t.PrintNote("backups before revision %d were not searched for %s. To find an earlier state for --at: %s", end, what,
			t.Spell(log.With(since).Command))
	}

	for _, k := range plan.Named {
		if k.SearchEnd > 0 {
			offer(history.ShowKey(k.Now.Key), k.SearchEnd, message.Run("log", t.Settings.Name, k.Now.Key))
		}
	}
	if plan.SearchEnd > 0 {
		offer("a deletion", plan.SearchEnd, message.Run("log", t.Settings.Name))
	}
}

// offerEarlierLines prints how to find a key that was deleted before a restore, because the search ends there.
func (r *keysRun) offerEarlierLines(key string) {
	if current, _ := catalog.Current(r.finder.Lines); current.Parent == "" {
		return
	}

	log := message.Run("log", r.target.Settings.Name, key).With(message.Flag{Name: "--since", Value: "1"})
	r.target.PrintNote("if it was deleted before the last restore, this shows when: %s", r.target.Spell(log.Command))
}

// findFirstKey returns the first key of a state that has a prefix, or "".
func (r *keysRun) findFirstKey(ctx context.Context, point history.Point, prefix string) (string, error) {
	keys, err := history.Keys(ctx, r.finder, point, dbfile.WithPrefix(prefix))
	if err != nil {
		return "", err
	}
	for k, err := range keys {
		return k.Key, err
	}
	return "", nil
}

// showSteps shows the steps, unless only a program reads them.
func showSteps(a *cli.App, steps []undelete.KeyStep, action writeAction) error {
	switch {
	case !a.JSON() && a.IsRemedy && !a.IsDetailed():
		return showFewSteps(a.Out, steps)
	case !a.JSON():
		return undelete.ShowKeySteps(a.Out, steps)
	case action == writeIfConfirmed: // stdout gets the same as JSON at the end
		return undelete.ShowKeySteps(a.Err, steps)
	}
	return nil
}

// fewCreations is the number of created keys that a repair names.
const fewCreations = 10

// showFewSteps shows the steps, but only counts the creations after the first few. They replace no value.
func showFewSteps(w io.Writer, steps []undelete.KeyStep) error {
	created := 0
	shown := slices.DeleteFunc(slices.Clone(steps), func(s undelete.KeyStep) bool {
		if s.Skip != "" || s.Action() != "create" {
			return false
		}
		created++
		return created > fewCreations
	})

	err := undelete.ShowKeySteps(w, shown)
	if err == nil && created > fewCreations {
		_, err = fmt.Fprintf(w, "create     %s, which -v lists\n", catalog.Count(created-fewCreations, "more key"))
	}
	return err
}

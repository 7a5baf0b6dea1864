package keys

import (
	"fmt"
	"io"
	"slices"
	"strconv"

	"github.com/requorum/requorum/internal/history"
	"github.com/requorum/requorum/internal/message"
	"github.com/requorum/requorum/repair/undelete"
	"github.com/requorum/requorum/storage/catalog"
)

// ShowProposal prints the steps, where their values come from, and what the plan cannot put back.
func (t keysTerminal) ShowProposal(p *undelete.KeysProposal) error {
	plan, writes := p.KeysPlan, p.Writes()
	if plan.Deletion != nil && plan.Deletion.Missing > 0 {
		t.PrintNote("found %s", undelete.DescribeDeletion(*plan.Deletion))
	}
	if !t.request.NamesState() && (t.request.All || len(t.request.Prefixes) > 0) {
		t.PrintNote("comparing with %s", plan.Point)
	}
	for _, k := range plan.Named {
		if slices.ContainsFunc(writes, func(s undelete.KeyStep) bool { return s.Key() == k.Now.Key }) {
			t.noteLastValue(k)
		}
	}

	if err := t.showSteps(plan.Steps, p.Action); err != nil {
		return err
	}
	step, isOnlyWrite := t.onlyPut(p)
	if replacesValue := isOnlyWrite && step.After != nil; replacesValue && p.Action != undelete.WriteAtOnce {
		t.noteValues(step, p.Action)
	}

	for _, name := range plan.Unknown {
		t.noteUnknown(p, name)
	}
	t.offerLongerSearch(plan)
	switch p.Action {
	case undelete.NothingToWrite:
		t.noteNothing(plan)
	case undelete.ShowOnly:
		t.PrintNote("would write %s", catalog.Count(len(writes), "key"))
	}
	return nil
}

// noteLastValue prints which value a key gets that was named without a state.
func (t keysTerminal) noteLastValue(k undelete.NamedKey) {
	key := history.ShowKey(k.Now.Key)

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
func (t keysTerminal) noteNothing(plan undelete.KeysPlan) {
	isLeft := t.request.OnlyKey() != "" && len(plan.Steps) == 1 && !plan.Steps[0].IsOwned && t.request.Undo == ""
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
		t.PrintNote("nothing to write. To find another state for --at: %s", t.spellValues(t.request.OnlyKey()))
	default:
		t.PrintNote("nothing to write")
	}
}

// spellLog returns the command that shows the changes of the cluster.
func (t keysTerminal) spellLog() string {
	return t.Spell(message.Run("log", t.cluster.Settings.Name).Command)
}

// spellValues returns the command that shows the values which a key has had.
func (t keysTerminal) spellValues(key string, flags ...message.Flag) string {
	log := message.Run("log", t.cluster.Settings.Name, key).With(message.Switch("--values")).With(flags...)
	return t.Spell(log.Command)
}

// onlyPut returns the step of a call that names one key, and gives it a past value.
func (t keysTerminal) onlyPut(p *undelete.KeysProposal) (_ undelete.KeyStep, found bool) {
	writes := p.Writes()
	if t.request.OnlyKey() == "" || len(writes) != 1 {
		return undelete.KeyStep{}, false
	}
	step := writes[0]
	return step, step.Before != nil
}

// offerValues returns what the question offers to show, and the function that prints it. show can be nil.
func (t keysTerminal) offerValues(p *undelete.KeysProposal) (what string, show func() error) {
	step, isOnlyWrite := t.onlyPut(p)
	if !isOnlyWrite {
		return "", nil
	}

	show = func() error { return showValues(t.Err, step) }
	if step.After == nil {
		return "the value", show
	}
	return "both values", show
}

// showValues prints the past value of a key, and its present one if it has any, for a user who has asked for them.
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
func (t keysTerminal) noteValues(s undelete.KeyStep, action undelete.WriteAction) {
	describe := func(k *history.Key) string {
		return fmt.Sprintf("%s, written at revision %d", catalog.Count(int(k.ValueSize), "byte"), k.ModRevision)
	}
	t.PrintNote("  value now:         %s", describe(s.After))
	t.PrintNote("  value to restore:  %s", describe(s.Before))

	if action == undelete.ShowOnly { // otherwise the question offers them
		since := message.Flag{Name: "--since", Value: strconv.FormatInt(s.Before.ModRevision, 10)}
		t.PrintNote("  to see both:       %s", t.spellValues(s.Key(), since))
	}
}

// noteUnknown prints why a key or a prefix has no past value. Its name may be mistyped.
func (t keysTerminal) noteUnknown(p *undelete.KeysProposal, name string) {
	switch shown := history.ShowKey(name); {
	case !slices.Contains(t.request.Keys, name):
		t.PrintNote("that state has no key that begins with %q. To find another state for --at: %s", name, t.spellLog())
	case p.NamedKeyExists(name):
		t.PrintNote("no other value of %s is known from just before its last change. To find a state for --at: %s",
			shown, t.spellValues(name))
	case p.MeantAsPrefix[name]:
		t.PrintNote("no key %s was found; for the keys that begin with it, give --prefix", shown)
	default:
		t.PrintNote("no key %s was found; is it spelled right? This shows the changes: %s", shown, t.spellLog())
		if p.FollowsRestore {
			t.offerEarlierLines(name)
		}
	}
}

// offerLongerSearch prints how to continue each search that has given up before the first backup.
func (t keysTerminal) offerLongerSearch(plan undelete.KeysPlan) {
	since := message.Flag{Name: "--since", Value: "1"}
	offer := func(what string, end int64, log message.Choice) {
		t.PrintNote("backups before revision %d were not searched for %s. To find an earlier state for --at: %s", end, what,
			t.Spell(log.With(since).Command))
	}

	for _, k := range plan.Named {
		if k.SearchEnd > 0 {
			offer(history.ShowKey(k.Now.Key), k.SearchEnd, message.Run("log", t.cluster.Settings.Name, k.Now.Key))
		}
	}
	if plan.SearchEnd > 0 {
		offer("a deletion", plan.SearchEnd, message.Run("log", t.cluster.Settings.Name))
	}
}

// offerEarlierLines prints how to find a key that was deleted before a restore, because the search ends there.
func (t keysTerminal) offerEarlierLines(key string) {
	log := message.Run("log", t.cluster.Settings.Name, key).With(message.Flag{Name: "--since", Value: "1"})
	t.PrintNote("if it was deleted before the last restore, this shows when: %s", t.Spell(log.Command))
}

// showSteps shows the steps, unless only a program reads them.
func (t keysTerminal) showSteps(steps []undelete.KeyStep, action undelete.WriteAction) error {
	switch {
	case !t.JSON() && t.isBrief:
		return showFewSteps(t.Out, steps)
	case !t.JSON():
		return undelete.ShowKeySteps(t.Out, steps)
	case action == undelete.WriteIfConfirmed: // stdout gets the same as JSON at the end
		return undelete.ShowKeySteps(t.Err, steps)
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

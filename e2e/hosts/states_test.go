package hosts

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/requorum/requorum/internal/decide"
	"github.com/requorum/requorum/internal/diagnosis"
	"github.com/requorum/requorum/internal/etcdtest"
	"github.com/requorum/requorum/internal/etcdtest/command"
	"github.com/requorum/requorum/internal/etcdtest/model"
	"github.com/requorum/requorum/repair"
)

// usualStates have every value and every store, and share two pasts.
var usualStates = []model.State{
	{Members: []model.Value{model.Serving, model.Serving, model.Wiped}, Store: model.StoreCurrent},
	{Members: []model.Value{model.Current, model.Stale, model.Damaged}, Store: model.StoreNone},
	{Members: []model.Value{model.Empty, model.Blocked, model.Stale}, Store: model.StoreOld},
	{Members: []model.Value{model.Lagging, model.Empty, model.Current}, Store: model.StoreOld},
	{Members: []model.Value{model.Earlier, model.Earlier, model.Earlier}, Store: model.StoreQueued},
	{Members: []model.Value{model.Serving, model.Refusing, model.Wiped}, Store: model.StoreAway},
	{Members: []model.Value{model.Stale, model.Wiped, model.Gone}, Store: model.StoreCurrent},
	{Members: []model.Value{model.Empty, model.Empty, model.Empty}, Store: model.StoreUnmounted},
	{Members: []model.Value{model.Serving, model.Back, model.Back}, Store: model.StoreCurrent},
	{Members: []model.Value{model.Replaced, model.Back, model.Back}, Store: model.StoreOld},
}

// TestStates ties package model to etcd. It builds states of the model on real members, and repairs them as the model's
// person does. What each repair sees, asks and does, its exit code, and the writes that survive must be the model's.
func TestStates(t *testing.T) {
	t.Parallel()
	all := &pasts{dir: t.TempDir()}
	for i, state := range etcdtest.Variations(usualStates, drawStates(t)...) {
		name := strings.ReplaceAll(state.String(), ", ", "+") // it names a directory, and overlayfs takes no comma
		t.Run(fmt.Sprintf("%03d %s", i, name), func(t *testing.T) {
			t.Parallel()
			p := all.of(t, state)
			w := newWorld(t, len(state.Members))
			w.build(state, p)
			w.compareWithModel(state)
		})
	}
}

// drawStates returns 100 states by the seed in REQUORUM_STATES_SEED. With each number of voters, they have every value
// and every store. A third of the further members serve or are current, so that not every quorum is lost.
func drawStates(t *testing.T) (states []model.State) {
	seed, err := strconv.ParseUint(cmp.Or(os.Getenv("REQUORUM_STATES_SEED"), "1"), 10, 64)
	if err != nil {
		t.Fatalf("REQUORUM_STATES_SEED: %v", err)
	}
	random := rand.New(rand.NewPCG(seed, 0))
	values := append(slices.Clone(model.Values), model.Serving, model.Serving, model.Serving, model.Current)
	for i := range 100 {
		var s model.State
		for attempt := 0; attempt == 0 || !canBuild(s); attempt++ {
			s = model.Draw(random, []int{3, 5, 3, 1, 3}[i%5], values)
			s.Members[0], s.Store = model.Values[i%len(model.Values)], model.Stores[(i+attempt/100)%len(model.Stores)]
			random.Shuffle(len(s.Members), func(a, b int) { s.Members[a], s.Members[b] = s.Members[b], s.Members[a] })
			// States share their past if the restore has given up the same hosts.
			others := slices.DeleteFunc(slices.Clone(s.Members), func(v model.Value) bool { return v == model.Back })
			s.Members = append(others, slices.Repeat([]model.Value{model.Back}, len(s.Members)-len(others))...)
		}
		states = append(states, s)
	}
	return states
}

func TestDrawnStatesHaveEveryValue(t *testing.T) {
	for _, voters := range []int{1, 3, 5} {
		values, stores := slices.Clone(model.Values), slices.Clone(model.Stores)
		for _, s := range drawStates(t) {
			if len(s.Members) == voters {
				values = slices.DeleteFunc(values, func(v model.Value) bool { return slices.Contains(s.Members, v) })
				stores = slices.DeleteFunc(stores, func(store model.Store) bool { return store == s.Store })
			}
		}
		if len(values)+len(stores) > 0 {
			t.Errorf("no state of %d voters has %q or the stores %q", voters, values, stores)
		}
	}
}

// canBuild reports whether real members can be in a state. Without a configuration, a disk must name all members.
func canBuild(s model.State) bool {
	isNamed := findLogin(s) >= 0 && !slices.Contains(s.Members, model.Back)
	return model.New(s).IsDefined() && (s.Store != model.StoreNone || isNamed)
}

// findLogin returns the index of the member on whose host a person without a configuration logs in, or -1.
func findLogin(s model.State) int {
	return slices.IndexFunc(s.Members, func(v model.Value) bool {
		return !slices.Contains([]model.Value{model.Wiped, model.Gone, model.Refusing}, v)
	})
}

// compareWithModel makes the calls that the model's person makes, with the same answers.
func (w *world) compareWithModel(state model.State) {
	t, play := w.t, &model.Play{World: model.New(state)}
	lastBatch := 5
	for _, batches := range play.World.Served() {
		lastBatch = max(lastBatch, slices.Max(batches))
	}
	play.Finish(t.Context())
	login, args := w.desk.login(), []string{requorum, "repair", "dcs", "--yes", "-o", "json"}
	if state.Store == model.StoreNone {
		h := w.all[findLogin(state)]
		w.letLogIn(t, h, w.all...)
		must(t, "install", requorum, h.disk("root", "/usr/bin/requorum"))
		login, args[0] = h.login(t, frugal...), "/usr/bin/requorum"
	}
	for i, call := range play.Calls {
		want, got := expectOutcome(call), outcome{}
		r := converse(t, login, func(condition string) bool {
			got.questions = append(got.questions, condition)
			return call.Answers[condition]
		}, args...)
		if got.read(t, r); i > 0 { // the clients of the model have written since
			got.members, want.members = nil, nil
		}
		if got.String() != want.String() {
			t.Fatalf("on real members:\n%s\nin the model:\n%s\n%s\n%s", got, want, play.Describe(), r)
		}
		t.Logf("as in the model:\n%s", got)
		w.doTasks(got.left)
		for _, name := range call.Gone {
			args = append(args, "--gone", name)
		}
	}
	for name, want := range play.World.Served() {
		want = slices.DeleteFunc(want, func(batch int) bool { return batch > lastBatch }) // no client writes meanwhile
		if got := w.readBatches(w.member(name), lastBatch); !slices.Equal(got, want) {
			t.Errorf("%s serves the batches %v, and in the model %v", name, got, want)
		}
	}
}

// An outcome is what a call of repair has seen and done.
type outcome struct {
	members        []repair.Seen
	questions      []string
	remedies, left []diagnosis.CauseReport
	code           int
}

// expectOutcome returns the outcome of a call in the model, with the exit code that the manual promises.
func expectOutcome(c model.Call) outcome {
	o := outcome{members: c.Seen, questions: slices.Collect(maps.Keys(c.Answers))}
	for _, cause := range c.Remedies {
		o.remedies = append(o.remedies, cause.Report())
	}
	for _, cause := range c.Causes {
		o.left = append(o.left, cause.Report())
	}

	switch {
	case errors.Is(c.Err, model.ErrNothing):
		o.code = command.ExitNothing
	case errors.Is(c.Err, model.ErrChoice):
		o.code = command.ExitRefused
	case c.Err != nil:
		o.code = command.ExitError
	case c.Verdict() == diagnosis.Healthy:
		o.code = command.ExitOK
	case c.Verdict() == diagnosis.NotCompared:
		o.code = command.ExitPartly
	case c.Unanswered:
		o.code = command.ExitRefused
	case len(c.Remedies) > 0 && c.Quorum == decide.QuorumYes:
		o.code = command.ExitPartly
	default:
		o.code = command.ExitError
	}
	return o
}

// read adds what a call has printed.
func (o *outcome) read(t *testing.T, r command.Result) {
	var report struct {
		Members []repair.Seen
		Steps   []struct{ Cause diagnosis.CauseReport }
		Causes  []diagnosis.CauseReport
	}
	r.Decode(t, &report)
	o.members, o.left, o.code = report.Members, report.Causes, r.Code
	for _, step := range report.Steps {
		o.remedies = append(o.remedies, step.Cause)
	}
}

// String returns all that must be equal in the model and on real members.
func (o outcome) String() string {
	var b strings.Builder
	for _, m := range o.members {
		fmt.Fprintf(&b, "  %s: %s\n", m.Name, strings.Join(describeSeen(m, o.members), ", "))
	}
	for _, condition := range slices.Sorted(slices.Values(o.questions)) {
		fmt.Fprintf(&b, "  question: %s\n", condition)
	}
	for _, c := range o.remedies {
		loses := c.Remedy.Loses
		if c.Kind == diagnosis.GoneBack && loses != "" { // its words have revisions
			loses = "something"
		}
		fmt.Fprintf(&b, "  remedy: %s %v, loses %q\n", c.Kind, c.Members, loses)
	}
	for _, c := range o.left {
		fmt.Fprintf(&b, "  left: %s %v\n", c.Kind, c.Members)
	}
	fmt.Fprintf(&b, "  exit code %d", o.code)
	return b.String()
}

// describeSeen returns the facts about a member. The model has other ids and numbers, so it only relates them to those
// of all members. The log of a member that serves is in a term that an election has decided.
func describeSeen(m repair.Seen, all []repair.Seen) []string {
	facts := []string{string(cmp.Or(m.Answer, "silent")), string(cmp.Or(m.Disk, "unread"))}
	add := func(isTrue bool, fact string) {
		if isTrue {
			facts = append(facts, fact)
		}
	}
	add(m.Failure != "", "cannot be asked")
	add(m.Unlisted, "unlisted")
	add(m.Running != nil && *m.Running, "runs")
	add(m.FreeBytes != nil && *m.FreeBytes == 0, "full")
	add(m.Damage != "", "damaged")
	add(m.FirstTerm > 0, "has had a leader")
	add(m.Revision > 0, "has a revision")
	for _, other := range all {
		if other.Name == m.Name || m.ClusterID == "" || other.ClusterID != m.ClusterID {
			continue
		}
		isQuiet := m.Answer != diagnosis.Serves && other.Answer != diagnosis.Serves
		add(other.Name < m.Name, "cluster of "+other.Name)
		add(other.Revision > 0 && m.Revision > other.Revision, "later revision than "+other.Name)
		add(isQuiet && cmp.Or(cmp.Compare(m.Term, other.Term), cmp.Compare(m.Index, other.Index)) > 0,
			"better log than "+other.Name)
	}
	return facts
}

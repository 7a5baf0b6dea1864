package stories

import (
	"cmp"
	"math/rand/v2"
	"slices"
	"testing"
	"time"
)

// An action is a row of the table of events or of commands.
type action struct {
	name string
	// weight is how likely the action is at a site in its present state. 0 means that the action is impossible.
	weight func(*site) int
	do     func(*site)
}

// A step is an action at a site. Its seed decides all details, so that they remain if other steps are removed.
type step struct {
	action
	site int
	seed uint64
}

// A story is a world, and what has happened in it.
type story struct {
	t      testing.TB
	seed   int
	dir    string
	random *rand.Rand // of the current step
	steps  []step
	fixed  fixedStory // zero if the seed draws the steps

	sites        []*site  // production, and possibly staging or a clone, under the same name and with the same stores
	stores       []string // the configured ones
	storeMissing bool
	backupStarts []time.Time // of each call of backup
	ledger
	protected map[string]bool // ids of backups that no retention may delete
	givenUp   map[string]bool // the values of the writes that a person has given up
	accepted  bool            // a line was accepted
	mixed     bool            // a site has data of the other site
	unusual   bool            // more has happened than plain losses and complete commands

	databases   map[string]*database // by the content of their files
	ids         map[byte][]string    // of backups, lines and runs by their first letter, in order of appearance
	tried       map[string]bool      // the forms of the offered commands that were tried
	transcript  []string
	violations  []string // each kind once
	reached     tally
	lastCommand string // the name of the call that has ended last
}

// quiet drops the log of a test, because the transcript has the same facts.
type quiet struct{ testing.TB }

func (quiet) Logf(string, ...any) {}

// play plays the given steps in a new world, and skips those that are impossible. With nil, the seed draws the steps.
func play(t *testing.T, seed int, steps []step) *story {
	s := &story{seed: seed, stores: []string{"store1"}, next: map[string][]string{},
		protected: map[string]bool{}, databases: map[string]*database{}, ids: map[byte][]string{},
		givenUp: map[string]bool{}, reached: tally{}, tried: map[string]bool{}, fixed: fixedStories[seed]}
	if !t.Run("play", func(t *testing.T) {
		s.t, s.dir, s.random = quiet{t}, t.TempDir(), newRandom(uint64(seed))
		production := s.addSite("production", cmp.Or(s.fixed.members, pick(s.random, 1, 1, 3)))
		production.write(4)
		production.run("backup", "dcs")
		for _, st := range steps {
			s.take(st)
		}
		if s.isFixed() {
			s.take(step{action: action{s.fixed.name, always(1), s.fixed.do}})
		} else if steps == nil {
			s.improvise()
		}

		production.followAdvice()
		if production.serves() && len(production.findForgotten(production.view())) > 0 {
			production.backUpAndCheck()
		}
		production.checkPromise()
	}) {
		t.Fatalf("the simulator failed in this story:\n%s", s.script())
	}
	return s
}

// improvise draws and takes 8 to 20 steps. Each story favours some actions and lacks others, because a rare sequence
// is more likely among few actions.
func (s *story) improvise() {
	random := newRandom(s.random.Uint64())
	actions := slices.Concat(events, commands)
	if s.hasCapture() {
		actions = append(slices.Concat(actions, captureEvents), serveStep)
		s.take(step{serveStep, 0, random.Uint64()})
	}
	if s.hasLaterActions() {
		actions = append(actions, laterActions...)
	}
	favour := map[string]int{}
	for _, a := range actions {
		favour[a.name] = pick(random, 0, 1, 1, 4)
	}
	favour["write"], favour["restore"] = max(1, favour["write"]), max(1, favour["restore"])
	for range 8 + random.IntN(13) {
		i := random.IntN(len(filter(s.sites, func(site *site) bool { return site.name != cloneName })))
		a := draw(random, actions, func(a action) int { return favour[a.name] * a.weight(s.sites[i]) })
		s.take(step{a, i, random.Uint64()})
	}
}

// take takes a step if it is possible.
func (s *story) take(st step) {
	if st.site >= len(s.sites) || st.weight(s.sites[st.site]) == 0 {
		return
	}
	s.steps, s.random = append(s.steps, st), newRandom(st.seed)
	s.note("\n# %s: %s", s.sites[st.site].name, st.name)
	st.do(s.sites[st.site])
	s.sites[st.site].observe()
}

// shrink removes steps from a story as long as its first kind of violation remains.
func shrink(t *testing.T, s *story) *story {
	kind := s.violations[0]
	for size := max(1, len(s.steps)/2); size > 0; size /= 2 {
		for end := len(s.steps); end > 0; end = min(end-size, len(s.steps)) {
			fewer := slices.Delete(slices.Clone(s.steps), max(0, end-size), end)
			if shorter := play(t, s.seed, fewer); slices.Contains(shorter.violations, kind) {
				s = shorter
			}
		}
	}
	return s
}

func newRandom(seed uint64) *rand.Rand { return rand.New(rand.NewPCG(seed, 0x9e3779b97f4a7c15)) }

// chance returns true in so many percent of the calls.
func (s *story) chance(percent int) bool { return s.random.IntN(100) < percent }

// pick returns one of the choices, or the zero value if there is no choice.
func pick[T any](random *rand.Rand, choices ...T) (chosen T) {
	if n := random.Uint32(); len(choices) > 0 {
		chosen = choices[int(n)%len(choices)]
	}
	return chosen
}

// draw returns an action with a probability in proportion to its weight.
func draw(random *rand.Rand, actions []action, weight func(action) int) action {
	var lots []action
	for _, a := range actions {
		lots = append(lots, slices.Repeat([]action{a}, weight(a))...)
	}
	return pick(random, lots...)
}

// when returns the weight if the condition is true, and otherwise 0.
func when(condition bool, weight int) int {
	if condition {
		return weight
	}
	return 0
}

// filter returns the elements for which keep returns true.
func filter[T any](all []T, keep func(T) bool) []T {
	return slices.DeleteFunc(slices.Clone(all), func(v T) bool { return !keep(v) })
}

package stories

import (
	"fmt"
	"maps"
	"os"
	"regexp"
	"slices"
	"strings"

	"github.com/requorum/requorum/internal/etcdtest"
	"github.com/requorum/requorum/internal/etcdtest/command"
)

var lastCommand = regexp.MustCompile(`requorum[\w-]* (?:-c \S+ )?((?:restore|rollback|undo)[a-z-]* dcs .*)\s*$`)

// offers returns the printed commands that change something, as an operator runs them who has read their plans.
func (c *call) offers() (offers []command.Offer) {
	if c.Code == command.ExitOK {
		return nil
	}
	printed := command.Offers(c.Stdout + c.Stderr)
	if len(printed) == 0 && os.Getenv("REQUORUM_STORIES_WITH") != "" {
		printed = c.offersInProse()
	}
	for _, o := range printed {
		next := call{args: filter(o.Args, func(arg string) bool { return arg != "--plan" && arg != "--dry-run" })}
		if (next.changesMembers() || next.name() == "restore-keys") && !next.has("--yes") {
			next.args = append(next.args, "--yes")
		}
		isRepair := next.changesMembers() || slices.Contains([]string{"restore-keys", "lines accept"}, next.name())
		isAnswer := next.name() == c.name() && c.Code == command.ExitRefused
		if (isRepair || isAnswer || next.confirmsNewStore()) && !slices.ContainsFunc(next.args, placeholder.MatchString) {
			offers = append(offers, command.Offer{Intro: o.Intro, Args: next.args})
		}
	}
	return offers
}

// confirmsNewStore reports whether a call acknowledges a store that was empty at a restore. Its id is that of a line.
func (c *call) confirmsNewStore() bool {
	return c.name() == "runs acknowledge" && len(c.args) > 3 && strings.HasPrefix(c.args[3], "writes@l")
}

var placeholder = regexp.MustCompile(`^ID@|FILE$`)

// undo returns the command with which the last line of stdout or stderr ends, or nil.
func (c *call) undo() []string {
	for _, output := range []string{c.Stdout, c.Stderr} {
		if found := lastCommand.FindStringSubmatch(output); found != nil {
			return append(filter(command.Split(found[1]), func(arg string) bool { return arg != "--yes" }), "--yes")
		}
	}
	return nil
}

// trueOffers returns the offers of a call that need no step by hand, and whose conditions are true.
func (s *site) trueOffers(c *call) []command.Offer {
	return filter(c.offers(), func(o command.Offer) bool {
		isConditional := strings.Contains(o.Intro, " if: ") || strings.Contains(o.Intro, "only if ")
		needsStep := strings.Contains(o.Intro, " first: ") || strings.Contains(o.Intro, ", then")
		return !needsStep && (!isConditional || s.isTrue(o)) && !s.installsClone(o)
	})
}

// installsClone reports whether an offer names a state with writes of a clone. The operator reads that state, because
// all machines of a story have one host name.
func (s *site) installsClone(o command.Offer) bool {
	at := (&call{args: o.Args}).value("--at")
	if at == "" || s.sites[len(s.sites)-1].name != cloneName {
		return false
	}

	keys := command.Run(s.t, command.Options{Dir: s.home}, program, "get", "dcs", "/", "--prefix", "--at", at)
	return strings.Contains(keys.Stdout, cloneName+"-")
}

// isTrue reports whether the condition of an offer is true. This operator wants the newest data of the own cluster, and
// has given nothing up on purpose.
func (s *site) isTrue(o command.Offer) bool {
	switch offered := (call{args: o.Args}); {
	case offered.has("--other-cluster"), strings.Contains(o.Intro, "on purpose"):
		return false
	case offered.has("--fenced"), offered.has("--gone"), strings.Contains(o.Intro, "does not serve"):
		return !s.serves()
	case offered.confirmsNewStore():
		return !s.storeMissing
	}
	return slices.ContainsFunc(trueConditions, func(condition string) bool {
		return strings.Contains(o.Intro, condition)
	})
}

// trueConditions hold in every story. Nothing but its data keeps a member from starting.
var trueConditions = []string{"the run is dead", "the backup is right", "lost data by accident", "data is the cause",
	"the deletion was a mistake", "split off by mistake", "has backed up this cluster"}

// follow runs an offer of a call. The first true offer of a refused restore must work: this is half of invariant 6.
func (s *site) follow(c *call, o command.Offer) *call {
	first := s.trueOffers(c)
	mustWork := c.name() == "restore" && c.Code == command.ExitRefused && !c.disturbed &&
		len(first) > 0 && slices.Equal(first[0].Args, o.Args)
	next := s.run(o.Args...)
	if mustWork && !next.done() && !isAskedAboutContents(c, next) && next.Code != -1 {
		s.violate(6, fmt.Sprint("the first offered command ends with exit ", next.Code), "")
	}
	return next
}

// isAskedAboutContents reports whether a restore of a cluster that serves is refused again, because most keys would be
// lost. The first refusal has fetched no database, and a manifest counts the keys of its own revision only.
func isAskedAboutContents(first, next *call) bool {
	isOtherRevision := first.has("--before") || strings.Contains(first.Stderr, "with its captured changes")
	return isOtherRevision && strings.Contains(first.Stderr, " is healthy: ") && next.Code == command.ExitRefused &&
		strings.Contains(next.Stderr, ", and the running cluster has ")
}

// checkFirstOffer checks the other half of invariant 6. A person who names a state does not want the newest one.
func (s *site) checkFirstOffer(c *call, after view) {
	if c.Code != command.ExitRefused || c.disturbed || c.has("--at") || c.has("--before") || c.has("--from") {
		return
	}
	offers := s.trueOffers(c)
	if len(offers) == 0 {
		return
	}
	first := s.offeredState(offers[0], after)
	for _, o := range c.offers() {
		if other := s.offeredState(o, after); first != nil && other != nil && s.losesMore(first, other) {
			s.violate(6, "the first offered command loses more than another", "first %s\n%v has %s", first, o.Args, other)
		}
	}
}

// offeredState returns the state of this site that an offered restore installs, or nil if the ledger cannot tell.
func (s *site) offeredState(o command.Offer, v view) state {
	offered := &call{args: o.Args}
	if offered.name() != "restore" || offered.has("--other-cluster") { // it can have been copied from this site
		return nil
	}
	states := slices.CompactFunc(s.named(offered, v).states, maps.Equal)
	if len(states) != 1 || s.isForeign(states[0]) {
		return nil
	}
	return states[0]
}

// losesMore reports whether a restore of a loses more than one of b. Of two states of one history, the earlier one
// does, unless a mass deletion lies between them. Of forked states, neither does.
func (s *site) losesMore(a, b state) bool {
	leadsTo := func(from, to state) bool { return s.preserves([]replica{{database: &database{state: to}}}, from) }
	switch {
	case leadsTo(a, b) == leadsTo(b, a), s.wasRestoredOver(a, b):
		return false
	case leadsTo(b, a):
		return isMassDeletion(b, a)
	}
	return !slices.ContainsFunc(s.entries(), func(e entry) bool {
		return leadsTo(a, e.state) && leadsTo(e.state, b) && isMassDeletion(a, e.state)
	})
}

// wasRestoredOver reports whether a restore has installed a after b last served. That forks the history, also before
// the next write.
func (s *site) wasRestoredOver(a, b state) bool {
	for _, h := range slices.Backward(s.histories) {
		if slices.ContainsFunc(h.entries, func(e entry) bool { return maps.Equal(e.state, b) }) {
			return false
		}
		if h.origin == restored && maps.Equal(h.entries[0].state, a) {
			return true
		}
	}
	return false
}

// isMassDeletion reports whether more than half of the keys are gone, or a quarter and at least 20.
func isMassDeletion(before, after state) bool {
	had := len(before.keys())
	gone := had - len(after.keys())
	return 2*gone > had || gone >= 20 && 4*gone >= had
}

var lostLog = regexp.MustCompile(`if the log is lost: mkdir (\S+)`)

// confirmLostLog creates the directory that a call has asked for, and reports whether there was one. No member of a
// story keeps its raft log elsewhere.
func (s *site) confirmLostLog(c *call) bool {
	found := lostLog.FindStringSubmatch(c.Stderr)
	if found != nil {
		s.note("mkdir %s", found[1])
		s.must(os.Mkdir(found[1], 0o700))
	}
	return found != nil
}

// isAskedWhichCluster reports whether a call was refused because two clusters share the name. To the store, a copy that
// was restored on other machines looks like a move, so only a person knows whose backups are meant.
func (s *site) isAskedWhichCluster(c *call) bool {
	offersOther := func(o command.Offer) bool { return slices.Contains(o.Args, "--other-cluster") }
	return len(s.sites) > 1 && c.Code == command.ExitRefused && slices.ContainsFunc(c.offers(), offersOther)
}

// followAdvice runs check, and does what is printed until the cluster serves its data. This is invariant 4.
func (s *site) followAdvice() {
	s.note("\n# %s: the operator does what is printed", s.name)
	if s.storeMissing {
		s.toggleStore() // no printed command can mount a disk
	}
	check := func() *call { return s.run("check", "dcs", "--wait", "0") }
	last, started := check(), false
	own := func(c replica) bool { return len(c.state) > 0 && !c.imported && !s.isForeign(c.state) }
	if !slices.ContainsFunc(s.backups(), own) || last.before.serves && last.Code != 2 {
		return // nothing to restore from, or no advice to expect
	}
	broken := func() bool { return !s.serves() || s.wentBack() }
	for steps, most := 0, 3; broken(); steps++ {
		if last.Code == -1 {
			return // the machine may be too busy
		}
		if s.isAskedWhichCluster(last) || last.confirmsNewStore() {
			most = 4
		}
		if steps == most {
			s.violate(4, "the printed commands do not lead to a serving cluster", "after %d commands", most)
			return
		}
		if s.confirmLostLog(last) {
			last = s.run(last.args...)
			continue
		}
		next := s.trueOffers(last)
		if len(next) == 0 && last.name() != "check" {
			last = check()
			next = s.trueOffers(last)
		}
		switch start := last.advisesStartByHand(); {
		case start && !started:
			s.boot(filter(s.Members, func(m *etcdtest.Member) bool { return exists(m.DataDir) })...)
			if started = true; broken() {
				last = check()
			}
		case start: // the runbook: restore if the members do not come up
			last = s.run("restore", "dcs", "--yes")
		case len(next) > 0:
			last = s.follow(last, next[0])
		case broken():
			s.violate(4, "no command is printed for a cluster that does not serve its data", "")
			return
		}
	}
}

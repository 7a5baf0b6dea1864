package stories

import (
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/requorum/requorum/internal/etcdtest/command"
)

// An offer is a choice that runs requorum.
type offer struct {
	choice
	args []string
}

// allOffers returns the commands in the output of a call, in their order.
func (c *call) allOffers() (offers []offer) {
	for _, choice := range c.output.choices() {
		if args := argsOf(choice.Command.Line); args != nil {
			offers = append(offers, offer{choice, args})
		}
	}
	return offers
}

// offers returns the offered commands that change something, as an operator runs them who has read their plans.
func (c *call) offers() (offers []offer) {
	if c.Code == command.ExitOK {
		return nil
	}
	for _, o := range c.allOffers() {
		next := call{args: filter(o.args, func(arg string) bool { return arg != "--plan" && arg != "--dry-run" })}
		if (next.changesMembers() || next.name() == "restore-keys") && !next.has("--yes") {
			next.args = append(next.args, "--yes")
		}
		isRepair := next.changesMembers() || slices.Contains([]string{"restore-keys", "lines accept"}, next.name())
		isAnswer := next.name() == c.name() && c.Code == command.ExitRefused
		if (isRepair || isAnswer || next.confirmsNewStore()) && !slices.ContainsFunc(next.args, placeholder.MatchString) {
			offers = append(offers, offer{o.choice, next.args})
		}
	}
	return offers
}

// confirmsNewStore reports whether a call acknowledges a store that was empty at a restore. Its id is that of a line.
func (c *call) confirmsNewStore() bool {
	return c.name() == "runs acknowledge" && len(c.args) > 3 && strings.HasPrefix(c.args[3], "writes@l")
}

var placeholder = regexp.MustCompile(`^ID@|FILE$`)

// trueOffers returns the offers of a call that need no step by hand, and whose conditions are true.
func (s *site) trueOffers(c *call) []offer {
	return filter(c.offers(), func(o offer) bool { return o.First == "" && s.isTrue(o) && !s.installsClone(o) })
}

// installsClone reports whether an offer names a state with writes of a clone. The operator reads that state, because
// all machines of a story have one host name.
func (s *site) installsClone(o offer) bool {
	at := (&call{args: o.args}).value("--at")
	return at != "" && s.sites[len(s.sites)-1].name == cloneName && s.storedKeys(at).isOfClone()
}

// follow runs an offer of a call. The first true offer of a refused restore must work: this is half of invariant 6.
func (s *site) follow(c *call, o offer) *call {
	first := s.trueOffers(c)
	mustWork := c.name() == "restore" && c.Code == command.ExitRefused && !c.disturbed &&
		len(first) > 0 && slices.Equal(first[0].args, o.args)
	next := s.run(o.args...)
	if mustWork && !s.isAskedAboutContents(c, next) && next.Code != -1 {
		s.compare(offersFailure, !next.done(), "")
	}
	return next
}

// firstChoices returns the first choice of a refusal, and of each cause and finding.
func (o output) firstChoices() (first []choice) {
	lists := [][]choice{o.failure().Choices}
	for _, c := range o.Causes {
		if c.Remedy != nil {
			lists = append(lists, []choice{*c.Remedy})
		}
		lists = append(lists, c.Otherwise)
	}
	for _, p := range o.Problems {
		lists = append(lists, p.Choices)
	}
	for _, list := range lists {
		first = append(first, list[:min(1, len(list))]...)
	}
	return first
}

// Commands that can be tried without a change of the story.
var (
	withPlan = words("backup copy defrag expire import repair replace-member restore restore-keys rollback " +
		"runs-acknowledge runs-prune config-update")
	readOnly = words("diff get lines list log runs show")
)

// toFillIn matches every value that the operator must replace. As an endpoint, URL would be the name of a host.
var toFillIn = regexp.MustCompile(placeholder.String() + `|^(URL|DIR|ID)$`)

// tryFirstOffers runs the first commands that a call offers, in a way that changes nothing. None may be a usage error.
func (s *site) tryFirstOffers(c *call) {
	if c.disturbed || c.signalled { // the offers can be about an earlier state
		return
	}
	for _, choice := range c.output.firstChoices() {
		offered := &call{args: argsOf(choice.Command.Line)}
		if offered.args == nil {
			continue
		}

		name, trial := strings.ReplaceAll(offered.name(), " ", "-"), "--help"
		switch {
		case choice.First != "", slices.ContainsFunc(offered.args, toFillIn.MatchString):
		case slices.Contains(withPlan, name):
			trial = "--plan"
		case slices.Contains(readOnly, name):
			trial = "--quiet"
		}
		flags := filter(offered.args, func(arg string) bool { return strings.HasPrefix(arg, "--") })
		form := fmt.Sprint(name, flags, trial)
		if s.tried[form] {
			continue
		}
		s.tried[form] = true

		args := slices.Concat([]string{program}, offered.args, []string{trial})
		r := command.Run(s.t, command.Options{Dir: s.home, Env: shortProcess}, args...)
		isMisused := r.Code == command.ExitUsage || trial == "--help" && r.Code != command.ExitOK
		s.compare(offersUsageError, isMisused, "%s", r)
	}
}

// isAskedAboutContents reports whether a restore of a cluster that serves is refused again, because most keys would be
// lost. The first refusal has fetched no database, and a manifest counts the keys of its own revision only.
func (s *site) isAskedAboutContents(first, next *call) bool {
	namesBackup := slices.Contains(s.ids['b'], first.value("--at"))
	isOtherRevision := first.has("--before") || len(first.before.captured) > 0 && !namesBackup
	return isOtherRevision && first.output.isRefusedBy("serves") && next.output.isRefusedBy("few-keys")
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
		if other := s.offeredState(o, after); first != nil && other != nil && !maps.Equal(first, other) {
			s.compare(offersWorseFirst, s.losesMore(first, other), "first %s\n%v has %s", first, o.args, other)
		}
	}
}

// offeredState returns the state of this site that an offered restore installs, or nil if the ledger cannot tell.
func (s *site) offeredState(o offer, v view) state {
	offered := &call{args: o.args}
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

// confirmLostLog creates the directory of a raft log that a call has missed, and reports whether there was one. No
// member of a story keeps its raft log elsewhere.
func (s *site) confirmLostLog(c *call) bool {
	for _, check := range c.output.failure().Checks {
		if check.Name != "wal dir" {
			continue
		}
		if dir := filepath.Join(s.member(check.Member).DataDir, "member/wal"); !exists(dir) {
			s.note("mkdir %s", dir)
			s.must(os.Mkdir(dir, 0o700))
			return true
		}
	}
	return false
}

// isAskedWhichCluster reports whether a call was refused because two clusters share the name. To the store, a copy that
// was restored on other machines looks like a move, so only a person knows whose backups are meant.
func (s *site) isAskedWhichCluster(c *call) bool {
	offersOther := func(o offer) bool { return slices.Contains(o.args, "--other-cluster") }
	return len(s.sites) > 1 && c.Code == command.ExitRefused && slices.ContainsFunc(c.offers(), offersOther)
}

// followAdvice runs check, and does what is printed until the cluster serves its data. This is invariant 4.
func (s *site) followAdvice() {
	s.note("\n# %s: the operator does what is printed", s.name)
	if s.storeMissing {
		s.toggleStore() // no printed command can mount a disk
	}
	check := func() *call { return s.run("check", "dcs", "--wait", "0") }
	last := check()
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
		if s.compare(advisesTooLong, steps == most, "after %d commands", most) {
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
		if s.compare(advisesNothing, len(next) == 0 && broken(), "") || len(next) == 0 {
			return
		}
		last = s.follow(last, next[0])
	}
}

package stories

import (
	"maps"
	"slices"
	"strings"

	"github.com/requorum/requorum/internal/etcdtest/command"
)

// This file checks that "OK" and "loses nothing" are true. A write is known by its value, which no other write has.

// valuesOf returns the values of the keys of some states.
func valuesOf(states []state) map[string]bool {
	values := map[string]bool{}
	for _, st := range states {
		for _, value := range st.keys() {
			values[value] = true
		}
	}
	return values
}

// past returns the states that have led to the present one, also through restores.
func (s *site) past() (states []state) {
	wanted := s.current().last().keys()
	for _, h := range slices.Backward(s.histories) {
		last := len(h.entries) - 1
		for last >= 0 && !maps.Equal(h.entries[last].keys(), wanted) {
			last--
		}
		if last < 0 {
			continue
		}

		states = append(states, statesOfEntries(h.entries[:last+1])...)
		if h.origin != restored && h.origin != returned {
			break
		}
		wanted = h.entries[0].keys()
	}
	return states
}

// namesState reports whether a person has decided by this call which state the cluster gets.
func (c *call) namesState() bool {
	hasFlag := slices.ContainsFunc(words("--at --before --from --replace-healthy"), c.has)
	return c.name() == "rollback" || (c.name() == "restore" && hasFlag)
}

// noteGivenUp records the writes that a person has given up by a call. Naming a state gives up nothing that only a
// missing store has.
func (s *site) noteGivenUp(c *call, after view) {
	isAcknowledgement := c.name() == "runs acknowledge" && strings.HasPrefix(c.args[3], "writes@")
	acceptsPresent := c.name() == "lines accept" || (isAcknowledgement && !c.confirmsNewStore())
	hasInstalled := c.namesState() && len(s.histories) > c.before.histories
	mayHaveFinished := slices.ContainsFunc(s.unfinished, (*call).namesState)
	if !acceptsPresent && !hasInstalled && !mayHaveFinished {
		return
	}

	kept := valuesOf(s.past())
	seen := valuesOf(statesOf(slices.Concat(c.before.stored(), after.stored())))
	inAnyStore := valuesOf(statesOf(filter(after.replicas, func(r replica) bool { return r.member == "" })))
	for value := range valuesOf(statesOfEntries(s.entries())) {
		isUnseen := inAnyStore[value] && !seen[value] && !acceptsPresent
		if !kept[value] && !isUnseen {
			s.givenUp[value] = true
		}
	}
}

// findForgotten returns the writes in the last stored state of each history that the present history lacks, and that no
// one has given up. A history that began empty does not count, because it is the accident.
func (s *site) findForgotten(v view) (forgotten []string) {
	var ends []state
	for _, h := range s.histories {
		newest := h.newest(v.stored())
		if newest >= 0 && h.origin != emptied && h.origin != rebuilt {
			ends = append(ends, h.entries[newest].state)
		}
	}

	kept := valuesOf(s.past())
	return filter(slices.Sorted(maps.Keys(valuesOf(ends))), func(value string) bool {
		return !kept[value] && !s.givenUp[value]
	})
}

// checkVerdict checks invariant 7 for check and repair.
func (s *site) checkVerdict(c *call, after view) {
	isLedgerSure := !c.disturbed && after.serves && !s.mixed && !anyDiverged(after.replicas)
	if c.Code != command.ExitOK || s.storeMissing || !isLedgerSure {
		return
	}

	forgotten := s.findForgotten(after)
	s.compare(forgetsWrites, len(forgotten) > 0, "%v", forgotten)
}

// checkWitness checks that a restore reports no loss only if a disk has come as far as its source.
func (s *site) checkWitness(c *call, _ view) {
	got, h := s.installed(c), c.before.history
	if !c.done() || got == nil || c.disturbed || c.before.serves || len(s.unfinished) > 0 {
		return
	}

	source := slices.IndexFunc(h.entries, func(e entry) bool { return maps.Equal(e.keys(), got.keys()) })
	hasLost := !maps.Equal(got.keys(), h.last().keys())
	if c.output.report().Effect.deniesLoss() {
		s.compare(deniesLossUnseen, hasLost && h.newest(c.before.disks) < source, "got %s\nwas %s", got, h.last().state)
	}
}

// checkChosenSource checks that a restore takes neither a blank disk nor the writes of a clone by itself.
func (s *site) checkChosenSource(c *call, _ view) {
	got := s.installed(c)
	isNamed := slices.ContainsFunc(words("--at --before --from"), c.has)
	if isNamed || len(s.unfinished) > 0 {
		return
	}

	if len(s.sites) > 1 && s.sites[1].name == cloneName && !s.mixed && s.isForkStored(c.resumed) {
		s.compare(choosesClone, got.isOfClone(), "got %s", got)
	}

	wasEverEmpty := slices.ContainsFunc(s.histories[:len(s.histories)-1], func(h *history) bool {
		return slices.ContainsFunc(h.entries, func(e entry) bool { return len(e.state) == 0 && e.revision > 1 })
	})
	isBackedUpEmpty := slices.ContainsFunc(c.resumed.backups, func(b replica) bool { return len(b.state) == 0 })
	if got != nil && !wasEverEmpty && !isBackedUpEmpty {
		s.compare(choosesBlankDisk, len(got) == 0, "")
	}
}

// isForkStored reports whether the stores have a write that the original has taken after it was cloned. Without one,
// nothing tells the clone from the original. The story must have a clone.
func (s *site) isForkStored(v view) bool {
	cloned := s.sites[1].current()
	return slices.ContainsFunc(v.stored(), func(r replica) bool {
		return r.cluster == cloned.cluster && r.revision > cloned.entries[0].revision && !r.state.isOfClone()
	})
}

// checkPromise checks invariant 8, and returns the call of check. Only readiness sees the journal of an unfinished run.
func (s *site) checkPromise() *call {
	if !s.serves() || len(s.unfinished) > 0 {
		return &call{}
	}
	s.note("\n# %s: if check is OK, the data dirs are lost", s.name)
	verdict := s.run("check", "dcs", "--wait", "0")
	if verdict.Code != command.ExitOK {
		return verdict
	}

	s.lose(s.Members...)
	if repair := s.run("repair", "dcs", "--yes"); repair.Code != -1 {
		s.compare(breaksPromise, !repair.done(), "")
	}
	return verdict
}

// settle checks invariant 8 where a restore would ask, and that the offered command with a name ends the problem.
func (s *site) settle(name string) {
	offers := s.checkPromise().allOffers()
	i := slices.IndexFunc(offers, func(o offer) bool { return (&call{args: o.args}).name() == name })
	if i >= 0 {
		s.run(offers[i].args...)
	}
	if s.serves() {
		s.compare(offersNoEnd, i < 0 || s.run("check", "dcs", "--wait", "0").Code != command.ExitOK, "want %s", name)
	}
}

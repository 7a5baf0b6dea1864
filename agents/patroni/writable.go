package patroni

import "slices"

// acknowledges reports whether a commit on the primary can end. In strict synchronous mode it waits for a standby.
func (s *sample) acknowledges() bool {
	if !s.scope.config.isSynchronous() || !s.scope.config.isOn("synchronous_mode_strict") {
		return true
	}
	state, _ := parseSync(s.scope.value("sync"))
	return len(state.standbys()) > 0
}

// noteWritable remembers since when the primary accepts writes. A sample without an answer changes nothing.
func (p *proof) noteWritable(s *sample) {
	writes := func(w answer) bool { return w.lock.holds && w.isPrimary() && s.acknowledges() }
	silent := func(w answer) bool { return w.err != nil || w.lock.err != nil }
	if writable := slices.ContainsFunc(s.answers, writes); writable && p.writable == nil {
		p.writable = new(max(0, s.at.Sub(p.done.HealthyAt).Seconds()))
	} else if !writable && !slices.ContainsFunc(s.answers, silent) {
		p.writable = nil
	}
}

package patroni

// writable answers whether a primary accepts writes. Patroni runs one of a standby cluster as a replica.
func (s *sample) writable() decision {
	answer := no
	for _, w := range s.answers {
		switch {
		case w.err != nil || w.lock.err != nil:
			answer = unknown
		case w.lock.holds && w.isPrimary() && s.acknowledges():
			return yes
		}
	}
	return answer
}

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
	switch s.writable() {
	case no:
		p.writable = nil
	case yes:
		if p.writable == nil {
			seconds := max(0, s.at.Sub(p.done.HealthyAt).Seconds())
			p.writable = &seconds
		}
	}
}

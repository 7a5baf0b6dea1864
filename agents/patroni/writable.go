package patroni

import "slices"

// blockingSetting returns the setting for which commits on a primary wait, because no synchronous standby streams from
// it, or "".
func (c config) blockingSetting(primary status) string {
	own := parseConfig(parseConfig(c["postgresql"])["parameters"])
	switch {
	case slices.Contains([]string{"off", "false", "local"}, own.word("synchronous_commit")),
		slices.ContainsFunc(primary.Replication, func(r stream) bool {
			return r.SyncState == "sync" || r.SyncState == "quorum"
		}):
	case c.isSynchronous() && c.isOn("synchronous_mode_strict"):
		return "synchronous_mode_strict"
	case !c.isSynchronous() && own.word("synchronous_standby_names") != "":
		return "synchronous_standby_names"
	}
	return ""
}

// noteWritable remembers since when the primary accepts writes. A sample without an answer changes nothing.
func (p *proof) noteWritable(s *sample) {
	writes := func(w answer) bool {
		return w.lock.holds && w.isPrimary() && s.scope.config.blockingSetting(w.status) == ""
	}
	silent := func(w answer) bool { return w.err != nil || w.lock.err != nil }
	if writable := slices.ContainsFunc(s.answers, writes); writable && p.writable == nil {
		p.writable = new(max(0, s.at.Sub(p.done.HealthyAt).Seconds()))
	} else if !writable && !slices.ContainsFunc(s.answers, silent) {
		p.writable = nil
	}
}

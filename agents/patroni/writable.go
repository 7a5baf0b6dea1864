package patroni

import (
	"cmp"
	"regexp"
	"slices"
	"strconv"
)

// standbyCount finds the number in a synchronous_standby_names such as "any 2 (a, b)".
var standbyCount = regexp.MustCompile(`^(?:any|first)?\s*(\d+)\s*\(`)

// parameters returns the settings of PostgreSQL.
func (c config) parameters() config { return parseConfig(parseConfig(c["postgresql"])["parameters"]) }

// blockingSetting returns the setting for which commits on a primary wait, because too few synchronous standbys stream
// from it, or "". synchronous_commit does not count, because each database, role and session can have its own.
func (c config) blockingSetting(primary status) string {
	names, needed, streaming := c.parameters().word("synchronous_standby_names"), 1, 0
	if m := standbyCount.FindStringSubmatch(names); m != nil {
		needed, _ = strconv.Atoi(m[1]) // they are digits
	}
	for _, r := range primary.Replication {
		if r.SyncState == "sync" || r.SyncState == "quorum" {
			streaming++
		}
	}
	switch {
	case c.isSynchronous() && c.isOn("synchronous_mode_strict") && streaming == 0:
		return "synchronous_mode_strict"
	case !c.isSynchronous() && names != "" && streaming < needed:
		return "synchronous_standby_names"
	}
	return ""
}

// noteWritable remembers since when the primary accepts writes. A sample without an answer changes nothing.
func (p *proof) noteWritable(s *sample) {
	writes := func(w answer) bool {
		return w.lock.holds && w.isPrimary() && s.scope.config.blockingSetting(w.status) == "" &&
			!s.scope.config.parameters().isOn("default_transaction_read_only")
	}
	silent := func(w answer) bool { return w.err != nil || w.lock.err != nil }

	primary := slices.IndexFunc(s.answers, writes)
	if primary < 0 {
		if !slices.ContainsFunc(s.answers, silent) {
			p.writable, p.writer = nil, ""
		}
		return
	}

	// Its label would change once it registers, which would look like another primary.
	p.writer = cmp.Or(s.answers[primary].knownName(), s.answers[primary].base)
	if p.writable == nil {
		p.writable = new(max(0, s.at.Sub(p.done.HealthyAt).Seconds()))
	}
}

package patroni

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/requorum/requorum/agents"
	"github.com/requorum/requorum/internal/message"
)

// noReinit warns of a command that Patroni refuses without a leader, but accepts while the leader key has a name.
const noReinit = "Do NOT run `patronictl reinit` meanwhile: the huge lag that patronictl shows is not real"

// laggingRows is what a scope can lose that opens without a hold.
const laggingRows = "committed rows, if a node that lags behind elects itself"

// adviseCA is what to do about a REST API whose certificate is not trusted.
const adviseCA = "set tls.ca of this agent to the authority of Patroni's REST API, " +
	"usually restapi.cafile in patroni.yml"

// offerUnverified returns the choice to restore scopes without the proof that this is safe.
func offerUnverified(scopes ...string) message.Choice {
	return message.Repeat(message.Each("--accept-unverified", scopes...)...)
}

// offerSettings returns the choice to give the settings of a scope in a file.
func offerSettings(scope string) message.Choice {
	return message.Repeat(message.Flag{Name: "--patroni-config", Value: scope + "=FILE"}).
		After("copy a node's patroni.dynamic.json to FILE")
}

// adviseCopy returns the advice for nodes that may have rows which the primary lacks, or "" without nodes.
func adviseCopy(nodes []string) string {
	if len(nodes) == 0 {
		return ""
	}
	return "After a failover, " + strings.Join(nodes, ", ") + " may have rows that no other node has, and Patroni " +
		"deletes them. Unless you can exclude that, FIRST stop Patroni and PostgreSQL there, and copy the data directory"
}

// atRisk returns the nodes that may have rows which the last primary lacks: they are silent, cannot be asked, are on an
// earlier timeline than newest, or were a primary and report no position. answers are those of all nodes. The silent
// nodes that awaited shows to be current are left out, and so are those of gone machines. awaited can be nil.
func (b baseline) atRisk(answers []answer, newest position, awaited *silence, gone machines) (nodes []string) {
	last, known := b.primary()
	answers, unasked := gone.without(answers, b.withoutRetired(b.Unasked))
	for _, w := range answers {
		behind := w.Timeline > 0 && w.Timeline < max(newest.Timeline, b.Then.Timeline)
		former := known && w.base != last.URL && w.Timeline == 0 && w.hasPrimaryData()
		isUnknown := w.err != nil && !awaited.isCurrent(w.base, newest) && !b.isRetired(w.base)
		if isUnknown || behind || former {
			nodes = append(nodes, cmp.Or(w.knownName(), w.base))
		}
	}
	return append(nodes, unasked...)
}

// warnings returns what the operator must do before etcd opens, because Patroni rewinds a node within seconds.
func (b baseline) warnings(answers []answer) (all []string) {
	if b.Fork != nil && !b.isRetired(b.Fork.Mark.Node) {
		all = append(all, b.Fork.String()+". Unless Patroni has rewound it already, FIRST stop Patroni and "+
			"PostgreSQL on "+b.Fork.Mark.Node+", and copy the data directory")
	}
	trusted := slices.DeleteFunc(slices.Clone(answers), func(w answer) bool { return isUntrusted(w.err) })
	if len(trusted) < len(answers) {
		all = append(all, "The certificate of a node is not trusted, so the scope would stay paused. FIRST "+adviseCA)
		answers = trusted // the others run, and may be well
	}
	if nodes := b.atRisk(answers, b.Furthest, b.Silence, b.Gone); len(nodes) > 0 {
		all = append(all, adviseCopy(nodes))
	} else if unread := b.Silence.describeUnread(); unread != "" && !b.isRestoredOnOneNode() {
		all = append(all, unread)
	}
	last, known := b.primary()
	isUnexplained := !known && !b.Unused && !b.Complete && !b.lacksOnlyGoneNodes(answers) && !b.isRestoredOnOneNode()
	if isUnexplained || b.mayMissSuccessor() || b.Furthest.Timeline > max(last.Position.Timeline, b.Then.Timeline) {
		warning := "A newly added node may be the last primary: start it"
		if !b.Hostless {
			warning += ", or list it in `rest`"
		}
		all = append(all, warning)
	}
	answers, unasked := b.Gone.without(answers, b.withoutRetired(b.Unasked))
	if b.Overwrites && (len(unasked) > 0 || slices.ContainsFunc(answers, func(w answer) bool { return w.err != nil })) {
		all = append(all, "Patroni before 3.0.3 takes the leader key when it wakes from a hang, and the true primary "+
			"is then rewound. Before you continue, stop or kill Patroni and PostgreSQL on each node that does not answer")
	}
	return append(all, b.warnOfSlots()...)
}

// adviseSplit returns what to do about a primary that runs although another node has replaced it.
func (h hold) adviseSplit(s *scope) string {
	if string(s.value("leader")) == h.Replaced {
		return fmt.Sprintf("%s. %s has the leader key, so Patroni rewinds %s, which has the rows of the later "+
			"timeline. Stop Patroni and PostgreSQL on %[3]s AT ONCE, and copy its data directory; if it is rewound "+
			"already, only an earlier copy has these rows. Then keep %[2]s with --accept-unverified %[4]s, or stop and "+
			"copy it too, and start Patroni on %[3]s", h.Split, h.Replaced, h.Successor, s.word())
	}
	return fmt.Sprintf("%s. Each may have rows that the other lacks: keep the one that your clients use. To give %s "+
		"up, stop Patroni and then PostgreSQL on %[2]s, copy its data directory, and leave it off until the restore has "+
		"ended. Or give rows up with --accept-unverified %s: "+
		"those of %[2]s once it is no primary, or else those of nodes whose Patroni you stop",
		h.Split, h.Replaced, s.word())
}

// advise returns how to choose between the two primaries.
func (p primaryPair) advise(s *scope) string {
	later := ""
	if p.isSecondLater() {
		later = fmt.Sprintf(", or has followed one, on the LATER timeline %d", p.second.lastSeen.Timeline)
	}

	return fmt.Sprintf("%s was a primary when it lost etcd, and %s has been a primary too%s: each may have rows "+
		"that the other lacks. Keep the one that your clients used last. Copy both data directories, stop Patroni "+
		"and PostgreSQL on the one to give up, let Patroni run on the other, and run the restore again with "+
		"--accept-unverified %s", p.last.label, p.second.label, later, s.word())
}

// adviseCopyInHold returns a further sentence for the nodes of a held scope that Patroni may rewind, or "".
func (r *release) adviseCopyInHold(s *sample) string {
	awaited := r.base.Silence
	if r.givesUp || s.scope.keys["leader"] != nil { // the primary may lack the rows of a silent node
		awaited = nil
	}

	nodes := r.base.atRisk(s.answers, r.furthest, awaited, r.done.Gone)
	if len(nodes) == 0 {
		return ""
	}
	return ". " + adviseCopy(nodes)
}

// adviseMissing returns why no node is released yet, and what to do.
func (r *release) adviseMissing(s *sample, h hold, c choice) string {
	risk := c.describeRisk(s.scope)
	for _, n := range c.missing {
		if n.err == nil && n.Role == "replica" { // another node could start as a second primary
			risk += r.adviseRestart(n.Name, n.State)
		}
	}
	start := "Start what is down, or correct its address in rest. If it is lost, with Patroni and PostgreSQL stopped, " +
		"or if that address never had a node"
	if unasked := unmatched(s.answers, r.base.Unasked); len(c.missing) == 0 && len(unasked) > 0 {
		start = "Start " + strings.Join(unasked, ", ") + ". If that is lost, with Patroni and PostgreSQL stopped"
	} else if len(c.missing)+len(s.silent()) == 0 {
		start = "All known nodes answer. If the scope has another one, start it. If it has none, or that is lost"
	} else if slices.ContainsFunc(c.missing, contender.isGone) {
		start = mountVolume + ". " + start
	}
	waits := fmt.Sprintf("%s. %s%s, --accept-unverified %s promotes the most advanced node that answers, and gives up "+
		"the rows that only a lost one has", risk, r.adviseStandby(s, c.best), start, s.scope.word())
	switch later := r.done.Later; {
	case slices.ContainsFunc(c.missing, func(n contender) bool { return isUntrusted(n.err) }):
		waits = risk // which has the advice
	case slices.ContainsFunc(c.missing, func(n contender) bool { return n.evidence == proven && n.isChanging() }):
		waits = risk + ". Wait for it: a primary stops only when its replicas have its WAL, or after " +
			"wal_sender_timeout"
	case c.isBarred() && (r.givesUp || len(c.missing) == 0):
		waits = c.describeDoubt(s.scope)
	case len(s.scope.members) == 0 && !s.isAnswered():
		waits = risk + ". Start the nodes, or correct their addresses in rest. If the data of all is lost, first " +
			"restore PostgreSQL on one node from its own backup, and start Patroni on every node; then continue with " +
			"--accept-unverified " + s.scope.word() + ". While no node runs, that flag only ends the hold: the scope " +
			"stays paused, and gets no primary"
	case r.givesUp && c.best == nil && !slices.ContainsFunc(c.missing, r.mayCome):
		waits = risk + ". No node that answers has data, so none can be promoted"
	case r.givesUp:
		waits = risk + ". It may still start. To give it up, stop its Patroni, copy its data directory, and " +
			"repeat this command if it has ended by then"
	case r.identified:
		waits += ". In this call, the flag has accepted only the system identifier: if you repeat it, it gives rows up"
	case later != nil && len(later.AcceptUnverified) > 0:
		waits += fmt.Sprintf(". The flag names only %s", strings.Join(later.AcceptUnverified, ", "))
	}
	if h.Mode != nil && slices.ContainsFunc(c.missing, contender.isDown) {
		waits += ". If PostgreSQL's log blames an older setting, such as wal_level: `patronictl edit-config`"
	}
	return waits
}

// adviseReplaced returns what to do about a running primary that a missing node may have replaced.
func (r *release) adviseReplaced(s *scope, primary, missing contender) string {
	start := "Start Patroni there"
	if missing.isGone() {
		start = mountVolume
	} else if missing.err == nil {
		start = "Start it with `patronictl restart " + ctlWord(r.dir) + " " + message.QuoteCommand(missing.label) + "`"
	}
	return fmt.Sprintf("%s runs as a primary, but may have been replaced by %s. %s. Or give up the rows that only it "+
		"has: stop Patroni and PostgreSQL there, copy its data directory, and continue with --accept-unverified %s",
		primary.label, missing, start, s.word())
}

// adviseRestart returns a further sentence for a node whose start has failed, or "". If a demotion is slow, Patroni can
// start PostgreSQL twice at once. It then reports the failed start until a restart, although the other one runs.
func (r *release) adviseRestart(name, state string) string {
	if name == "" || state != "start failed" {
		return ""
	}
	return ". If this state lasts, run `patronictl restart " + ctlWord(r.dir) + " " + message.QuoteCommand(name) + "`"
}

// adviseAfterLoss returns what to do about the rows that only one node had.
func (p *proof) adviseAfterLoss(node string) string {
	isGone := func(w answer) bool {
		return machines(p.done.Gone).nameOf(w) != "" && (w.knownName() == node || w.label() == node)
	}
	if slices.ContainsFunc(p.absent, isGone) {
		return node + " is gone, so tell the database's owner that rows may be lost"
	}
	if p.base.isRetired(node) {
		return "tell the database's owner that rows may be lost"
	}
	lost := node + " had WAL that the primary lacks, which may contain committed rows. "
	return lost + "If that node's disk is lost, only tell the database's owner. If the disk exists, and you have no " +
		"copy of its data directory, run `patronictl pause`, stop that node and copy it at once: Patroni may have " +
		"rewound it already. Then start the node, and run `patronictl resume`. Start PostgreSQL on the copy, with " +
		"another port and archive_mode=off, and compare its newest rows with the primary's"
}

// next returns what to do about a verdict, or "" if it is OK or contains the advice.
func (p *proof) next(v agents.Verdict) string {
	if v.OK || p.now == nil || v.Unfinished != "" {
		return ""
	}
	switch s, nodes := p.now.scope, p.base.atRisk(p.now.answers, p.release.furthest, nil, p.done.Gone); {
	case v.Verdict == agents.DataLossSuspected || p.base.findGap(p.now) != nil:
		return p.adviseAfterLoss(cmp.Or(p.loss(p.now).node, "the node that was further"))
	case v.Degraded != "" && len(p.silentAtRisk()) > 0:
		return adviseCopy(p.silentAtRisk()) + ". Then start Patroni on " + strings.Join(p.now.silentLabels(), ", ") +
			", or see why it cannot be asked: `systemctl status patroni` there"
	case v.Degraded != "" && len(p.now.silent()) > 0:
		return "unless its restart is planned, start Patroni on " + strings.Join(p.now.silentLabels(), ", ") +
			", or see why it cannot be asked: `systemctl status patroni` there"
	case len(p.now.silent()) > 0 && len(nodes) > 0:
		text := adviseCopy(nodes) + ". Then start Patroni on " + strings.Join(nodes, ", ") +
			", or see why it cannot be asked: `systemctl status patroni` there"
		if s.keys["leader"] == nil && s.config.isPaused() {
			text += ". " + adviseResume(p.dir)
		} else if s.keys["leader"] == nil && s.config.isSynchronous() {
			text += ". Patroni promotes only a synchronous standby. If the primary is lost for good, give up the rows " +
				"that only it has: `patronictl failover " + ctlWord(p.dir) + " --candidate NODE`, with the most advanced one"
		}
		return text
	case p.held[converged] != nil && p.now.at.Sub(p.held[converged].at) < s.config.loopWait():
		return "the time ran out before the checks had passed twice: check again"
	case s.keys["leader"] == nil && s.config.isPaused():
		return adviseResume(p.dir)
	}
	return fmt.Sprintf("`patronictl list %s`, and Patroni's log on the nodes that the checks name", ctlWord(p.dir))
}

// adviseResume returns how a scope gets its primary back that is paused, and not held.
func adviseResume(dir string) string {
	return "The scope is paused: start PostgreSQL ONLY on the last primary, with `patronictl restart " + ctlWord(dir) +
		" NODE`, because an earlier one would accept writes too. When it runs, `patronictl resume` starts the others"
}

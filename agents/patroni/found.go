package patroni

import (
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"time"
	"unicode/utf8"

	"github.com/requorum/requorum/agents"
	"github.com/requorum/requorum/internal/network"
)

// This file gives each scope that is not configured a [Scope] of its own, so that a restore holds it. Clients of etcd
// have written its addresses, so it has no password and no certificate. No one has listed its nodes, so it follows the
// rule in hostless.go: every node must report.

var _ agents.Discoverer = (*Unconfigured)(nil)

// canBeHeld reports whether a scope can be held without a configuration. A plan stores its name as JSON.
func (s *scope) canBeHeld() bool { return s.citus == "" && s.config != nil && utf8.ValidString(s.dir) }

// holdsFound reports whether a restore with these options holds scopes that are not configured.
func holdsFound(opt agents.Options) bool { return !opt.OpenPaused && !opt.Elsewhere }

// newFound returns the agent for the scope in dir.
func (u *Unconfigured) newFound(dir string) *Scope {
	return &Scope{dir: dir, poll: time.Second, client: newClient(Options{Dial: u.dial}), registerTime: registerTime,
		isFound: true}
}

// configured returns the agent under the name that a configuration gives it.
func (a *Scope) configured() agents.Configured {
	return agents.Configured{Name: agentName(a.dir), Kind: "patroni", Agent: a}
}

// Discover implements [agents.Discoverer].
func (u *Unconfigured) Discover(kv agents.Reader, opt agents.Options) (found []agents.Configured) {
	for _, s := range u.scopes(kv) {
		if s.canBeHeld() && holdsFound(opt) {
			a := u.newFound(s.dir)
			a.isAccepted = accepts(opt, s.name())
			found = append(found, a.configured())
		}
	}
	return found
}

// Recall implements [agents.Discoverer].
func (u *Unconfigured) Recall(observed json.RawMessage) (found []agents.Configured) {
	var all []Facts
	_ = json.Unmarshal(observed, &all) // damaged facts name no scope
	for _, f := range all {
		hasSettings, dir := f.SynchronousMode != "unknown", f.Scope+"/"
		if len(f.Members) == 0 || !hasSettings || f.CitusGroup != nil || slices.Contains(u.configured, dir) {
			continue
		}

		var nodes baseline
		for _, m := range f.Members {
			nodes.Asked = append(nodes.Asked, baseOf(m.REST))
		}
		a := u.newFound(dir).withAgentsOf(nodes)
		if len(a.rest) < len(f.Members) { // a part of the nodes must not pass for all
			a.rest = nil
		}
		found = append(found, a.configured())
	}
	return found
}

// Planned implements [agents.Discoverer].
func (u *Unconfigured) Planned(gate map[string]agents.Baseline) (found []agents.Configured, others agents.Agent) {
	rest := *u
	rest.configured = slices.Clone(u.configured)
	for _, name := range slices.Sorted(maps.Keys(gate)) {
		known, _ := parseBaseline(gate[name]) // the baselines of other kinds name no scope
		if known.Found != "" && !slices.Contains(u.configured, known.Found) {
			found, rest.configured = append(found, u.newFound(known.Found).configured()), append(rest.configured, known.Found)
		}
	}
	return found, &rest
}

// errLogin is the response of a REST API that wants a password.
var errLogin = errors.New("the REST API wants other credentials")

// isRejected reports whether a request has failed for lack of a password, an authority or a client certificate.
func isRejected(err error) bool {
	return network.IsTLSAlert(err) || errors.Is(err, errLogin) || errors.Is(err, http.ErrSchemeMismatch) ||
		errors.As(err, new(*tls.CertificateVerificationError)) || errors.As(err, new(tls.RecordHeaderError))
}

// adviseEntry returns the line of the configuration with which a node accepts the request that it has rejected.
func (a *Scope) adviseEntry(rejection error) string {
	access := "tls: {ca: FILE}"
	if errors.Is(rejection, errLogin) {
		access = "rest: [URL of each node], username: NAME, password_file: FILE"
	} else if !isUntrusted(rejection) {
		access = "tls: {ca: FILE, cert: FILE, key: FILE}"
	}
	return fmt.Sprintf("add \"patroni: %s\" to agents in the configuration", newScope(a.dir).configuration(access))
}

// describeUnheld returns why a found scope opens paused and not held, and what to do; or "". Its hold would never end.
func (a *Scope) describeUnheld(answers []answer) string {
	i := slices.IndexFunc(answers, func(w answer) bool { return isRejected(w.err) })
	if i < 0 {
		return ""
	}
	return fmt.Sprintf("it opens paused, because its node %s cannot be asked (%v). When PostgreSQL runs on every node, "+
		"run `patronictl resume %s`; do not start a former primary by hand", answers[i].label(), answers[i].err,
		ctlWord(a.dir))
}

package patroni

import (
	"path"

	"github.com/requorum/requorum/agents"
	"github.com/requorum/requorum/internal/k8s/roles"
)

// Readiness reports whether the answers of a gate show which node a restore would release, and what would make a loss
// of etcd less harmful. kv has the keys of the backup.
func (a *Scope) Readiness(gate agents.Baseline, kv agents.Reader) roles.Answer {
	known, _ := parseBaseline(gate) // Gate has just written it
	_, hasPrimary := known.primary()
	return roles.Answer{Asked: len(known.Asked) > 0, Unused: known.Unused, HasLeader: hasPrimary,
		Hardening: a.hardening(kv)}
}

// hardening returns, for a person, the settings in kv that would make a loss of etcd less harmful for the scope.
func (a *Scope) hardening(kv agents.Reader) []string {
	if c := readScope(a.dir, kv.Keys(a.dir)).config; c == nil || c.isOn("failsafe_mode") {
		return nil
	}
	return []string{"failsafe mode is off, so the primary stops taking writes when etcd is lost. With Patroni 3.0 or " +
		"later, set failsafe_mode: true with `patronictl edit-config " + path.Base(a.dir) + "`"}
}

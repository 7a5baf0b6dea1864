package patroni

import (
	"path"

	"github.com/requorum/requorum/agents"
)

// Hardening returns, for a person, the settings in kv that would make a loss of etcd less harmful for the scope.
func (a *Scope) Hardening(kv agents.Reader) []string {
	if c := readScope(a.dir, kv.Keys(a.dir)).config; c == nil || c.isOn("failsafe_mode") {
		return nil
	}
	return []string{"failsafe mode is off, so the primary stops taking writes when etcd is lost. With Patroni 3.0 or " +
		"later, set failsafe_mode: true with `patronictl edit-config " + path.Base(a.dir) + "`"}
}

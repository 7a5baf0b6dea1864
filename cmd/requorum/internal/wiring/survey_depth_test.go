package wiring

import (
	"testing"

	"github.com/requorum/requorum/cluster"
	"github.com/requorum/requorum/internal/archive"
)

// A command that deletes or verifies must read every manifest from its store.
func TestChooseSurvey(t *testing.T) {
	t.Setenv("XDG_CACHE_HOME", t.TempDir())
	type depth struct{ usesInventory, usesCache bool }
	for command, want := range map[string]depth{
		"expire": {}, "verify": {}, "config check": {}, "serve": {},
		"check": {usesCache: true}, "list": {usesCache: true},
		"backup": {usesInventory: true}, "get": {usesInventory: true}, "restore": {usesInventory: true},
	} {
		env := Env{Session: new(cluster.Session)}
		env.ChooseSurvey(command)
		if got := (depth{env.UsesInventory, env.Cache != archive.PrivateCache{}}); got != want {
			t.Errorf("%s: %+v, want %+v", command, got, want)
		}
	}
}

package history

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/requorum/requorum/agents"
	"github.com/requorum/requorum/internal/dbfile"
)

func stateWith(t *testing.T, keys map[string]string) dbfile.State {
	t.Helper()
	path, values := filepath.Join(t.TempDir(), "db"), map[string][]byte{}
	for key, value := range keys {
		values[key] = []byte(value)
	}
	if err := dbfile.New(path, values); err != nil {
		t.Fatal(err)
	}
	f, err := os.Open(path)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { f.Close() })
	return dbfile.State{File: f}
}

func TestNoiseIsNoChange(t *testing.T) {
	installed := stateWith(t, map[string]string{"/same": "1", "/reset": "old", "/deleted": "1", "/app/status": "up",
		"/service/main/status": `{"optime":1}`, "/registry/leases/a": "1"})
	known := stateWith(t, map[string]string{"/same": "1", "/reset": "new", "/a": "1", "/b": "1", "/app/status": "down",
		"/service/main/status": `{"optime":2}`, "/registry/leases/a": "2", "/registry/events/a": "1"})
	for want, state := range map[string]dbfile.State{
		"undoes 5 changes: removes 2 keys, resets 2 keys, brings back 1 key": installed,
		"loses nothing that is known":                                        known,
	} {
		if e, err := EffectOf(t.Context(), state, known, agents.DataRule{}); err != nil || e.String() != want {
			t.Errorf("got %q, %v; want %q", e, err, want)
		}
	}
}

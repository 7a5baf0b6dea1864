package serve

import (
	"context"
	"testing"

	"github.com/requorum/requorum/internal/history/missed"
	"github.com/requorum/requorum/internal/monitor/daemon"
	"github.com/requorum/requorum/storage/catalog"
)

// A search costs requests, so routine backups must not start one.
func TestMissedWritesAreSearchedAfterASign(t *testing.T) {
	var stored daemon.Stored
	searches := 0
	watch := &missedWatch{
		listed: func() *lineEnds { return new(findLineEnds(stored)) },
		search: func(context.Context, []missed.Writes) ([]missed.Writes, error) {
			searches++
			return nil, nil
		},
	}
	defer watch.stop()

	for _, step := range []struct {
		name, store, line string
		revision          int64
		searches          int
	}{
		{"a single line", "main", "new", 100, 0},
		{"an earlier line", "main", "old", 10, 1},
		{"a routine backup", "main", "new", 200, 1},
		{"a store returns, perhaps with changes", "offsite", "old", 10, 2},
	} {
		stored.Backups = append(stored.Backups, catalog.Snapshot{Line: step.line, Revision: step.revision,
			Stores: []string{step.store}, Current: step.line == "new"})
		watch.update(t.Context(), "new")
		watch.searching.Wait()
		if searches != step.searches {
			t.Errorf("%s: %d searches, want %d", step.name, searches, step.searches)
		}
	}
}

// A new watcher must not end the alert of its predecessor before it has compared.
func TestMissedWritesAreUndecidedDuringTheFirstSearch(t *testing.T) {
	compared := make(chan struct{})
	watch := &missedWatch{
		listed: func() *lineEnds { return &lineEnds{{"main", "old"}: 10} },
		search: func(context.Context, []missed.Writes) ([]missed.Writes, error) {
			<-compared
			return nil, nil
		},
	}
	defer watch.stop()

	watch.update(t.Context(), "new")
	if watch.isDecided() {
		t.Error("decided during the search")
	}

	close(compared)
	watch.searching.Wait()
	if !watch.isDecided() {
		t.Error("undecided after the search")
	}
}

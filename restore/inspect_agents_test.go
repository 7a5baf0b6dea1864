package restore

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/requorum/requorum/internal/history"
	"github.com/requorum/requorum/storage/catalog"
)

// hourlyBackups has a backup for each hour. Its ID and its facts name its age.
type hourlyBackups struct {
	Repository
	hours   int
	err     error // of reading facts
	listErr error
}

func (h hourlyBackups) BeginSnapshots(context.Context) (func() ([]catalog.Snapshot, error), error) {
	var all []catalog.Snapshot
	for age := h.hours - 1; age >= 0; age-- {
		all = append(all, catalog.Snapshot{ID: fmt.Sprint(age), Time: time.Unix(int64(-age*3600), 0)})
	}
	return func() ([]catalog.Snapshot, error) { return all, h.listErr }, h.listErr
}

func (hourlyBackups) Manifest(context.Context, catalog.Snapshot) (m catalog.Manifest, _ error) {
	return m, nil
}

func (h hourlyBackups) Facts(_ context.Context, s catalog.Snapshot, _ catalog.Manifest) (catalog.Facts, error) {
	return catalog.Facts{Agents: []catalog.AgentFacts{{Name: s.ID}}}, h.err
}

// A few backups cover the last day. What cannot be read must not show that an agent is abandoned.
func TestRecentFacts(t *testing.T) {
	for _, test := range []struct {
		backups hourlyBackups
		want    string
	}{
		{hourlyBackups{hours: 100}, "[0 1 3 7 15 24] true"},
		{hourlyBackups{hours: 2}, "[0 1] true"},
		{hourlyBackups{hours: 1, err: errors.New("no key")}, "[0] false"},
		{hourlyBackups{hours: 1, listErr: errors.New("one store is down")}, "[0] false"},
		{hourlyBackups{}, "[] false"},
	} {
		r := restorationOf(&Options{Repository: test.backups})
		h := &history.History{Backups: test.backups}
		list, _ := test.backups.BeginSnapshots(t.Context())
		h.Snaps, h.SnapsErr = list()
		facts, complete := r.archive.readRecentFacts(t.Context(), h)
		var ages []string
		for _, f := range facts {
			ages = append(ages, f.Name)
		}
		if got := fmt.Sprint(ages, complete); got != test.want {
			t.Errorf("%+v: got %s", test, got)
		}
	}
}

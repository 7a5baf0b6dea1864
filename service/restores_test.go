package service

import (
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/requorum/requorum/internal/message"
	"github.com/requorum/requorum/storage"
	"github.com/requorum/requorum/storage/catalog"
	"github.com/requorum/requorum/storage/memory"
	"github.com/requorum/requorum/storage/repository"
	"github.com/requorum/requorum/storage/storagetest"
)

// A restore that did not prove everything is reported once, through an outage of the stores and a new start, and is
// over soon after someone acknowledged it.
func TestUnprovenRestore(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var away atomic.Bool
		store := storagetest.Break(memory.New(time.Now), storagetest.Faults{List: func(string, string) error {
			if away.Load() {
				return storage.ErrUnreachable
			}
			return nil
		}})
		repo := repositoryOf(t, "dcs", repository.Named{Name: "main", Store: store})
		c := clusterJobs{Name: "dcs", Repository: repo, Unproven: func(r catalog.Run) bool { return r.Outcome == "agents" },
			Judge: func(_ time.Time, s Stored) (problems []message.Finding) {
				for _, r := range s.Restores {
					if r.Outcome == "agents" && r.Acknowledged == nil {
						problems = append(problems, message.Finding{Name: "restore_verdict", Severity: message.Warning, What: r.ID})
					}
				}
				return problems
			}}
		_, j, stop := serve(t, serviceOptions{}, c)
		bad := catalog.Run{ID: catalog.NewID(catalog.KindRun), Kind: catalog.RestoreRecords, Outcome: "agents",
			Cluster: "dcs", Started: time.Now().UTC()}
		good := bad
		good.ID, good.Outcome = catalog.NewID(catalog.KindRun), "ok"
		for _, r := range []catalog.Run{bad, good} {
			if err := repo.Record(t.Context(), r); err != nil {
				t.Fatal(err)
			}
		}
		time.Sleep(listInterval + time.Minute)
		expect := func(what string, j *journal, want string) {
			t.Helper()
			if got := j.told(); got != want {
				t.Errorf("%s: told %q, want %q", what, got, want)
			}
		}
		expect("after the restore", j, "restore_verdict")
		away.Store(true)
		time.Sleep(time.Hour)
		expect("while no store answers", j, "restore_verdict, stores")
		away.Store(false)
		time.Sleep(time.Hour)
		stop()
		expect("until the end", j, "restore_verdict, stores, stores over")

		_, j, stop = serve(t, serviceOptions{}, c)
		defer stop()
		time.Sleep(time.Hour)
		if err := repo.Acknowledge(t.Context(), bad, catalog.Acknowledgement{User: "ann",
			Time: time.Now()}); err != nil {
			t.Fatal(err)
		}
		time.Sleep(2 * time.Minute)
		expect("after the acknowledgement", j, "restore_verdict, restore_verdict over")
	})
}

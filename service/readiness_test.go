package service

import (
	"context"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/requorum/requorum/internal/diagnosis"
	"github.com/requorum/requorum/internal/history"
	"github.com/requorum/requorum/internal/message"
	"github.com/requorum/requorum/storage/memory"
	"github.com/requorum/requorum/storage/repository"
)

// A failed readiness is read again every minute, and a proven one only with the regular listings.
func TestFailedReadinessIsReadAgain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var isRepaired atomic.Bool
		var readings atomic.Int64
		repo := repositoryOf(t, "dcs", repository.Named{Name: "main", Store: memory.New(time.Now)})
		_, _, stop := serve(t, serviceOptions{}, clusterJobs{Name: "dcs", Repository: repo,
			Readiness: func(context.Context, *history.History) (*diagnosis.Readiness, error) {
				readings.Add(1)
				r, state := diagnosis.NewReadiness("dcs", "h1", time.Now()), message.Critical
				if isRepaired.Load() {
					state = message.OK
				}
				r.Add(diagnosis.SubjectData, message.Finding{Severity: state})
				return r, nil
			}})
		defer stop()
		time.Sleep(retryInterval / 2)
		isRepaired.Store(true)
		readings.Store(0)
		time.Sleep(retryInterval)
		if n := readings.Swap(0); n != 1 {
			t.Errorf("%d readings in the minute after a failure, want 1", n)
		}
		time.Sleep(3 * listInterval)
		if n := readings.Load(); n != 3 {
			t.Errorf("%d readings in three intervals without a failure, want 3", n)
		}
	})
}

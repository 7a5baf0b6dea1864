package silent

import (
	"context"
	"errors"
	"iter"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/requorum/requorum/internal/sys/clock"
	"github.com/requorum/requorum/internal/sys/silence"
	"github.com/requorum/requorum/storage"
	"github.com/requorum/requorum/storage/memory"
)

const timeout = 15 * time.Second

// An awayStore answers no listing that begins before its return.
type awayStore struct {
	storage.Store
	returns time.Time
}

func (s awayStore) List(ctx context.Context, prefix, after string) iter.Seq2[storage.Object, error] {
	if time.Now().After(s.returns) {
		return s.Store.List(ctx, prefix, after)
	}
	return func(yield func(storage.Object, error) bool) {
		yield(storage.Object{}, errors.Join(clock.Sleep(ctx, timeout), storage.ErrSilent, storage.ErrUnreachable))
	}
}

func TestStoreIsWaitedForOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var m silence.Memory
		defer m.Close()
		ctx, begun := t.Context(), time.Now()
		away := awayStore{memory.New(time.Now), begun.Add(2 * timeout)}
		for range 3 {
			if err := knock(ctx, WaitOnce(away, &m, "main"), ""); !errors.Is(err, storage.ErrUnreachable) {
				t.Errorf("a silent store is listed with the error %v", err)
			}
		}
		if waited := time.Since(begun); waited != timeout {
			t.Errorf("three listings have waited for %s", waited)
		}
		if err := knock(ctx, WaitOnce(away.Store, &m, "other"), ""); err != nil {
			t.Errorf("another store: %v", err)
		}
		s := WaitOnce(away, &m, "main")
		if _, err := s.Put(ctx, "record", strings.NewReader("x")); !errors.Is(err, storage.ErrUnreachable) {
			t.Errorf("a write would wait for the store again: %v", err)
		}
		time.Sleep(timeout + time.Second)
		if err := knock(ctx, s, ""); err != nil {
			t.Errorf("after the store has returned: %v", err)
		}
	})
}

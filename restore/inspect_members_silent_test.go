package restore_test

import (
	"context"
	"errors"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/requorum/requorum/internal/etcdtest"
	"github.com/requorum/requorum/restore"
)

// An etcd that has not joined its cluster yet accepts connections and does not respond. A replacement that is resumed
// then must not wait for it before it removes and adds the member, which an earlier attempt has done.
func TestResumedReplacementOfSilentMember(t *testing.T) {
	t.Parallel()
	b := newBed(t, etcdtest.Options{})
	b.fill(50)
	want := unleased(b.rows())
	lost := b.Followers(t)[0]
	lost.Kill(t)
	lost.Wipe(t)
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	_, err := b.restorer(func(at string) {
		if at == "done:start" {
			cancel()
		}
	}).ReplaceMember(ctx, lost.Name)
	if !errors.As(err, new(*restore.Stopped)) {
		t.Fatalf("a replacement that was cut off at its start: %v", err)
	}
	b.Options.Connect = connectWithin(time.Minute)
	lost.Pause(t)
	resume := sync.OnceFunc(func() { lost.Resume(t) })
	defer resume()
	begun := time.Now()
	report, err := b.restorer(func(at string) {
		if at == "done:join" {
			if took := time.Since(begun); took > 30*time.Second {
				t.Errorf("the steps that an earlier attempt had done took %v", took)
			}
			resume()
		}
	}).ReplaceMember(t.Context(), lost.Name)
	if err != nil || !report.OK {
		t.Fatalf("the same replacement again: %v", err)
	}
	b.WaitHealthy(t)
	etcdtest.MustEqual(t, want, unleased(b.rows()))
	b.settled(t)
}

// A restore is killed when one of two new members was started. That one finds no quorum and does not respond to
// clients. The rollback learns from its host that it does not serve, long before the timeout for an answer, and reports
// what it waits for. Its first backup fails, so it names the command for another one.
func TestRollbackWithSilentMember(t *testing.T) {
	t.Parallel()
	b := newBed(t, etcdtest.Options{Members: 2})
	b.fill(50)
	b.backup()
	want := unleased(b.rows())
	b.kill(t, "restore", "after:start:1")
	b.Kill(t) // the other one may have been started as well
	b.Members()[0].Start(t)

	s := b.setup
	s.Options.Connect = connectWithin(time.Minute)
	s.Options.DiscardWrites = true
	s.Options.Backup = func(context.Context, string) (string, error) { return "", errors.New("the store is full") }
	begun := time.Now()
	var mu sync.Mutex
	var lines []string
	o, err := s.options(func(at string) {
		if took := time.Since(begun); at == "done:fetch" && took > 30*time.Second {
			t.Errorf("the rollback began to fetch after %v", took)
		}
	}, func(line string) {
		mu.Lock()
		defer mu.Unlock()
		lines = append(lines, line)
	})
	if err != nil {
		t.Fatal(err)
	}
	r, err := newRestorer(o)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := r.Rollback(t.Context(), ""); !errors.Is(err, restore.ErrPartly) ||
		!strings.Contains(err.Error(), "the store is full; take one with requorum backup dcs") {
		t.Fatalf("a rollback whose first backup fails: %v", err)
	}
	if all := strings.Join(lines, "\n"); !strings.Contains(all, "waiting for the members of dcs to answer") {
		t.Errorf("nothing reports what the rollback waits for:\n%s", all)
	}
	b.WaitHealthy(t)
	etcdtest.MustEqual(t, want, unleased(b.rows()))
	b.settled(t)
}

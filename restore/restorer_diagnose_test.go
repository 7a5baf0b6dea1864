package restore_test

import (
	"context"
	"os"
	"strings"
	"testing"

	"github.com/requorum/requorum/internal/etcdtest"
	"github.com/requorum/requorum/restore"
)

// A destroyedHost cannot be inspected.
type destroyedHost struct{ restore.Host }

func (destroyedHost) Inspect(context.Context, restore.InspectRequest) (restore.State, error) {
	return restore.State{}, os.ErrDeadlineExceeded
}

// All members are stopped with their data, and one host after the other does not answer.
func TestDiagnosisOfUnreadDisks(t *testing.T) {
	t.Parallel()
	b := newBed(t, etcdtest.Options{Members: 3})
	b.backup()
	b.Kill(t)
	r := b.restorer(nil)
	for i, want := range []string{"starts etcd there, and loses nothing",
		"starts etcd there, and loses any later writes that only the disk of etcd1", "start no member yet"} {
		d, err := r.Diagnose(t.Context())
		if err != nil || !strings.Contains(d.Advice, want) || len(d.Outage.Unread) != i {
			t.Errorf("%d hosts are away: want %q: %+v, %v", i, want, d, err)
		}
		r.Members[i].On = destroyedHost{}
	}
}

// startingHost shows its member as a restart policy has just started it, on a data dir that was lost.
type startingHost struct{ restore.Host }

func (h startingHost) Inspect(ctx context.Context, req restore.InspectRequest) (restore.State, error) {
	s, err := h.Host.Inspect(ctx, req)
	s.Exists, s.Active = true, true
	return s, err
}

// A member without data is empty, also before its crashes were counted.
func TestDiagnosisOfStartingMember(t *testing.T) {
	t.Parallel()
	b := newBed(t, etcdtest.Options{Members: 1})
	b.backup()
	b.Kill(t)
	b.Wipe(t)
	r := b.restorer(nil)
	r.Members[0].On = startingHost{r.Members[0].On}
	if d, err := r.Diagnose(t.Context()); err != nil || len(d.Empty) != 1 || len(d.Outage.Unread) > 0 {
		t.Errorf("want an empty member: %+v, %v", d, err)
	}
}

// A returningHost shows its member as killed. Its service starts it when the host is asked for the quorum.
type returningHost struct {
	restore.Host
	start func()
}

func (h returningHost) Inspect(ctx context.Context, req restore.InspectRequest) (restore.State, error) {
	if req.Ask {
		h.start()
	}
	s, err := h.Host.Inspect(ctx, req)
	s.Active = true
	return s, err
}

// The refused connection from before the start is no sign that the member cannot be asked from here.
func TestDiagnosisOfReturningMember(t *testing.T) {
	t.Parallel()
	b := newBed(t, etcdtest.Options{Members: 1})
	b.Kill(t)
	r := b.restorer(nil)
	r.Members[0].On = returningHost{r.Members[0].On, func() {
		b.Members()[0].Start(t)
		b.WaitHealthy(t)
	}}

	d, err := r.Diagnose(t.Context())
	if err != nil || d.State != restore.StateServing || d.Facts.Members[0].Failure != nil {
		t.Errorf("want a member that serves: %+v, %v", d.Facts.Members, err)
	}
}

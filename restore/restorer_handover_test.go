package restore_test

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"

	"github.com/requorum/requorum/internal/etcdtest"
	"github.com/requorum/requorum/restore"
	"github.com/requorum/requorum/restore/hostapi"
)

// An inspectedHost counts its inspections.
type inspectedHost struct {
	hostapi.Host
	count atomic.Int32
}

func (h *inspectedHost) Inspect(ctx context.Context, req hostapi.InspectRequest) (hostapi.State, error) {
	h.count.Add(1)
	return h.Host.Inspect(ctx, req)
}

// One plan uses the answers of a diagnosis. A run still notices a cluster that was started since.
func TestHandover(t *testing.T) {
	t.Parallel()
	b := newBed(t, etcdtest.Options{Members: 1})
	b.backup()
	b.Kill(t)
	b.Wipe(t)

	r := b.restorer(nil)
	host := &inspectedHost{Host: r.Members[0].On}
	r.Members[0].On = host
	r.Handover = new(restore.Handover)
	ctx := t.Context()
	diagnose := func() { surveyFacts(t, r) }
	inspectionsOfPlan := func() int32 {
		host.count.Store(0)
		if _, err := r.Plan(ctx); err != nil {
			t.Fatal(err)
		}
		return host.count.Load()
	}

	diagnose()
	if first, second := inspectionsOfPlan(), inspectionsOfPlan(); first != 0 || second == 0 {
		t.Errorf("the first plan has made %d inspections, and the second %d", first, second)
	}

	diagnose()
	r.Handover.Forget()
	if inspectionsOfPlan() == 0 {
		t.Error("a plan has used answers from before a question")
	}

	diagnose()
	b.Members()[0].Start(t)
	b.Members()[0].WaitHealthy(t)
	if _, err := r.Run(ctx); !errors.As(err, new(restore.Refusal)) || !b.Members()[0].Running() {
		t.Errorf("the cluster that was started since the diagnosis must stay: %v", err)
	}
}

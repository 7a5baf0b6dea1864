package restore_test

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/requorum/requorum/internal/etcdtest"
	"github.com/requorum/requorum/restore"
	"github.com/requorum/requorum/restore/summary"
)

// The backup has every key when the plan is made, and a client writes while the question is open.
func TestPlanForServingClusterNamesLaterWrites(t *testing.T) {
	t.Parallel()
	b := newBed(t, etcdtest.Options{Members: 1})
	etcdtest.Put(t, b.Client(t), "/app/early", "x")
	b.backup()

	var written time.Time
	report := b.run(overHealthy, func(o *options) {
		o.Confirm = func(_ context.Context, p restore.Plan) (bool, error) {
			if e := p.Effect; !e.IsEmpty() || !e.UntilStop || e.AfterPlan != "" {
				t.Errorf("the effect of the plan: %+v", e)
			}
			var text strings.Builder
			(&summary.Writer{Out: &text, Now: time.Now()}).Plan(p)
			if shown := text.String() + p.Effect.Summary; strings.Contains(shown, "nothing") {
				t.Errorf("the plan promises too much:\n%s", shown)
			}

			etcdtest.Put(t, b.Client(t), "/app/late", "x")
			written = time.Now()
			return true, nil
		}
	})
	if report.Effect.AfterPlan == "" {
		t.Errorf("the report lacks the write: %+v", report.Effect)
	}
	if lost := written.Sub(report.Source.Time).Seconds(); report.RPOSeconds < lost {
		t.Errorf("the RPO is %.3f s, and a write after %.3f s is lost", report.RPOSeconds, lost)
	}
}

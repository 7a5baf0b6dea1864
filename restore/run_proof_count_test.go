package restore_test

import (
	"context"
	"strings"
	"testing"

	"github.com/requorum/requorum/internal/etcdtest"
	"github.com/requorum/requorum/restore"
)

// A database with fewer keys than its source has the predicted hash, and is still not proven.
func TestProofCountsKeys(t *testing.T) {
	t.Parallel()
	b := newBed(t, etcdtest.Options{Members: 1})
	b.fill(3)
	b.backup()
	killAll(t, b.Members())
	report, err := b.restorer(nil, func(o *options) {
		o.Confirm = func(_ context.Context, plan restore.Plan) (bool, error) {
			plan.Prepared.Keys++ // as if the preparation had lost a key
			return true, nil
		}
	}).Run(t.Context())
	if report.OK || err == nil || !strings.Contains(err.Error(), "but the source should give") {
		t.Errorf("a missing key was not noticed: %v", err)
	}
}

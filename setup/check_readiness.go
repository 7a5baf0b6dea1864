package setup

import (
	"context"
	"slices"

	"github.com/requorum/requorum/check"
	"github.com/requorum/requorum/cluster"
	"github.com/requorum/requorum/config"
	"github.com/requorum/requorum/internal/diagnosis"
)

// A ReadinessDisplay shows whether a restore would work, as soon as that is known for a cluster.
type ReadinessDisplay interface {
	// ShowReadiness is not called after an interrupt.
	ShowReadiness(*cluster.Cluster, *diagnosis.Readiness)
}

// checkReadiness stores and returns the readiness of each cluster whose stores, spool and SSH settings have none of the
// known problems.
func checkReadiness(ctx context.Context, s *cluster.Session, cfg *config.Config, known config.Problems,
	display ReadinessDisplay) (results []*diagnosis.Readiness) {
	for _, cl := range cfg.Sorted() {
		isBroken := func(store string) bool { return known.Within("stores." + store) }
		if known.Within("spool_dir") || known.Within("ssh") || slices.ContainsFunc(cl.Stores, isBroken) {
			continue
		}

		c := s.Of(cfg, cl).WithOneRepository()
		r := check.RestorersReadiness(ctx, c)
		c.PreparePatroniMachines(ctx)
		if results = append(results, r); ctx.Err() == nil {
			display.ShowReadiness(c, r)
		}

		if missed := c.DescribeMissedRotation(); missed != "" {
			c.Note("warning: %s", missed)
		}
		for _, warning := range describeUnshared(ctx, cfg, cl) {
			c.Note("warning: %s", warning)
		}
	}
	return results
}

func areReady(results []*diagnosis.Readiness) bool {
	return !slices.ContainsFunc(results, (*diagnosis.Readiness).HasFailed)
}

package configcheck

import (
	"context"

	"github.com/requorum/requorum/internal/app/config"
)

// ProbeStores returns the problems that [Run] would find with the stores. It leaves nothing in them, and gives no
// warnings.
func ProbeStores(ctx context.Context, cfg *config.Config) config.Problems {
	ignore := func(string, ...any) {}
	o := Options{Warn: ignore, Say: ignore}

	var probes []config.Probe
	for _, st := range cfg.Stores {
		probes = append(probes, func(ctx context.Context) []config.Problem { return o.probeStore(ctx, cfg, st, nil) })
	}
	return config.RunProbes(ctx, probes...)
}

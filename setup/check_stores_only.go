package setup

import (
	"context"

	"github.com/requorum/requorum/config"
)

// ProbeStores returns the problems that [Check] would find with the stores. It leaves nothing in them, and gives
// no warnings.
func ProbeStores(ctx context.Context, cfg *config.Config) config.Problems {
	return storeProbe{warn: func(string, ...any) {}}.probeStores(ctx, cfg)
}

// requireStores is like [ProbeStores], but credentials for another job than backups are a problem too. So is a
// spool that cannot be used, because every backup passes through it.
func requireStores(ctx context.Context, cfg *config.Config, warn warnFunc) config.Problems {
	return append(storeProbe{warn: warn, needsBackups: true}.probeStores(ctx, cfg), probeSpool(cfg)...)
}

func (sp storeProbe) probeStores(ctx context.Context, cfg *config.Config) config.Problems {
	var probes []config.Probe
	for _, st := range cfg.Stores {
		probes = append(probes, func(ctx context.Context) []config.Problem { return sp.probeStore(ctx, cfg, st, nil) })
	}
	return config.RunProbes(ctx, probes...)
}

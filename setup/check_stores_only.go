package setup

import (
	"context"

	"github.com/requorum/requorum/config"
)

// ProbeStores returns the problems that [CheckConfig] would find with the stores. It leaves nothing in them, and gives
// no warnings.
func ProbeStores(ctx context.Context, cfg *config.Config) config.Problems {
	ignore := func(string, ...any) {}
	return CheckOptions{Warn: ignore, Say: ignore}.probeStores(ctx, cfg)
}

// RequireStores is like [ProbeStores], but credentials for another job than backups are a problem too. So is a
// spool that cannot be used, because every backup passes through it.
func RequireStores(ctx context.Context, cfg *config.Config, warn func(format string, args ...any)) config.Problems {
	return append(CheckOptions{Warn: warn, needsBackups: true}.probeStores(ctx, cfg), probeSpool(cfg)...)
}

func (o CheckOptions) probeStores(ctx context.Context, cfg *config.Config) config.Problems {
	var probes []config.Probe
	for _, st := range cfg.Stores {
		probes = append(probes, func(ctx context.Context) []config.Problem { return o.probeStore(ctx, cfg, st, nil) })
	}
	return config.RunProbes(ctx, probes...)
}

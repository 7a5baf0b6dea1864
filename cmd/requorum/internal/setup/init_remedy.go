package setup

import (
	"context"
	"strings"

	"github.com/requorum/requorum/cmd/requorum/internal/wiring"
	"github.com/requorum/requorum/repair"
)

// StartService repeats init for a configured cluster, as the last remedy of a rebuild. It asks nothing.
func StartService(ctx context.Context, env *wiring.Env, name string, r repair.ServiceRequest) error {
	f := initFlags{shareSecrets: r.ShareSecrets, dailyCheck: r.DailyCheck, isRemedy: true}
	f.Source = r.Overrides
	env.In = strings.NewReader("") // which is no terminal
	return runInit(ctx, env, name, f)
}

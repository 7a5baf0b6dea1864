package wiring

import (
	"context"
)

// AskName is [cli.App.AskName].
func (t *Target) AskName(ctx context.Context) (bool, error) {
	return t.App.AskName(ctx, t.Settings.Name)
}

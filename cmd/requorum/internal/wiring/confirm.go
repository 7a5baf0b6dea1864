package wiring

import (
	"context"
)

// AskName is [cli.App.AskName].
func (t *Target) AskName(ctx context.Context) (bool, error) {
	return t.App.AskName(ctx, t.Settings.Name)
}

// AskNameOrShow is [cli.App.AskNameOrShow].
func AskNameOrShow(ctx context.Context, t *Target, what string, show func() error) (bool, error) {
	return t.App.AskNameOrShow(ctx, t.Settings.Name, what, show)
}

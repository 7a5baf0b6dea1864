package setup

import (
	"context"

	"github.com/requorum/requorum/cmd/requorum/internal/cli"
	"github.com/requorum/requorum/cmd/requorum/internal/wiring"
	"github.com/requorum/requorum/config"
	"github.com/requorum/requorum/internal/message"
	"github.com/requorum/requorum/setup"
)

const cronQuestion = `With cron, a restore can lose up to an hour of writes.
Only "requorum serve" saves the writes between backups.
Use cron anyway?`

// switchToCron ends the capture in a configuration that was written for serve, if a person agrees. With the capture,
// check would report the writes that no one saves.
func switchToCron(ctx context.Context, t *wiring.Target) error {
	hasService := setup.ServiceFor(t.Config.File) != nil // it would go on beside cron
	if hasService || !cli.IsTerminal(t.In) {
		return message.Usage(`with cron, the writes between backups are not saved. To use cron anyway, stop `+
			`"requorum serve", set "capture: 0s" in %s, and repeat this command`, t.ConfigFile)
	}

	agrees, err := askYes(ctx, t.App, cronQuestion)
	if err != nil {
		return err
	}
	if !agrees {
		return message.Usage("nothing was changed. To take backups without cron, run: %sserve", t.CommandPrefix())
	}

	return editConfig(ctx, t, func(e *config.Edit) { e.SetText("capture", "0s") })
}

package monitor

import (
	"context"
	"errors"

	"github.com/spf13/cobra"

	"github.com/requorum/requorum/cmd/requorum/internal/cli"
	"github.com/requorum/requorum/cmd/requorum/internal/wiring"
	"github.com/requorum/requorum/service"
)

func NewNotifyCommand(env *wiring.Env) *cobra.Command {
	cmd := &cobra.Command{Use: "notify", Short: "Test where alerts are sent"}
	cli.GroupCommand(cmd)
	cmd.AddCommand(&cobra.Command{
		Use:   "test",
		Short: "Send a test message to every receiver",
		Long: `Sends one message to every receiver in "notify.to" of the configuration, and prints which of them accepted
it, with their responses. The message reports no problem, so that it opens no incident. Heartbeats are not called,
because a call means that a backup succeeded. If the service on this machine has not loaded the present file, the
command names the way to reload it.

The exit code is 0 if all receivers accepted the message, 3 if only some did, and 1 if none did.`,
		Args: env.ExactArgs(),
		RunE: func(cmd *cobra.Command, _ []string) error { return testReceivers(cmd.Context(), env) },
	})
	return cmd
}

func testReceivers(ctx context.Context, env *wiring.Env) error {
	cfg, err := env.LoadWhole()
	if err != nil {
		return err
	}
	results, err := service.ProbeReceivers(ctx, cfg)
	if results == nil {
		return err
	}
	if env.JSON() {
		return env.PrintResult(results, err)
	}

	var rows [][]string
	for _, r := range results {
		text := "accepted the message"
		if r.Response != "" {
			text += ": " + r.Response
		}
		if !r.OK {
			text = "FAILED: " + r.Error
		}
		rows = append(rows, []string{r.Receiver, r.Kind, text})
	}
	err = errors.Join(env.Table([]string{"RECEIVER", "KIND", "RESULT"}, rows), err)
	for _, line := range service.FindNotices(cfg).Lines() {
		env.PrintNote("%s", line)
	}
	return err
}

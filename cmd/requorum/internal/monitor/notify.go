package monitor

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/spf13/cobra"
	"golang.org/x/sync/errgroup"

	"github.com/requorum/requorum/backup"
	"github.com/requorum/requorum/cluster"
	"github.com/requorum/requorum/cmd/requorum/internal/cli"
	"github.com/requorum/requorum/cmd/requorum/internal/wiring"
	"github.com/requorum/requorum/config"
	"github.com/requorum/requorum/internal/message"
	"github.com/requorum/requorum/internal/notify"
)

func NewNotifyCommand(env *wiring.Env) *cobra.Command {
	cmd := &cobra.Command{Use: "notify", Short: "Test where alerts are sent"}
	cli.GroupCommand(cmd)
	cmd.AddCommand(&cobra.Command{
		Use:   "test",
		Short: "Send a test message to every receiver",
		Long: `Sends one message to every receiver in "notify.to" of the configuration, and prints which of them accepted
it, with their responses. The message reports no problem, so that it opens no incident. Heartbeats are not called,
because a call means that a backup succeeded.

The exit code is 0 if all receivers accepted the message, 3 if only some did, and 1 if none did.`,
		Args: env.ExactArgs(),
		RunE: func(cmd *cobra.Command, _ []string) error { return testReceivers(cmd.Context(), env) },
	})
	return cmd
}

// testedReceiver is the JSON contract of notify test.
type testedReceiver struct {
	Receiver string `json:"receiver"` // the key in the configuration
	Kind     string `json:"kind"`
	OK       bool   `json:"ok"`
	Error    string `json:"error"`    // why the receiver did not accept the message
	Response string `json:"response"` // status and body, if an HTTP receiver accepted it
}

func testReceivers(ctx context.Context, env *wiring.Env) error {
	cfg, err := env.LoadWhole()
	if err != nil {
		return err
	}
	to, err := config.NewReceivers(cfg, cluster.Hostname(), config.Receivers{})
	if err != nil {
		return err
	}
	if len(to.Targets) == 0 {
		return message.Usage("%s has no receivers: add a webhook, slack or email to notify.to", cfg.File)
	}
	results := make([]testedReceiver, len(to.Targets))
	var sending errgroup.Group
	for i, t := range to.Targets {
		sending.Go(func() error {
			response, err := notify.Test(ctx, t.Receiver, cluster.Hostname(), time.Now())
			results[i] = testedReceiver{Receiver: t.Name, Kind: t.Receiver.Kind(), OK: err == nil, Response: response}
			if err != nil {
				results[i].Error = err.Error()
			}
			return nil // each result has its own
		})
	}
	_ = sending.Wait()
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	var rows [][]string
	failed := 0
	for _, r := range results {
		message := "accepted the message"
		if r.Response != "" {
			message += ": " + r.Response
		}
		if !r.OK {
			failed++
			message = "FAILED: " + r.Error
		}
		rows = append(rows, []string{r.Receiver, r.Kind, message})
	}
	switch {
	case failed == len(results):
		err = errors.New("no receiver accepted the test message")
	case failed > 0:
		err = fmt.Errorf("%w: %d of %d receivers did not accept the test message",
			backup.ErrPartial, failed, len(results))
	}
	if env.JSON() {
		return env.PrintResult(results, err)
	}
	return errors.Join(env.Table([]string{"RECEIVER", "KIND", "RESULT"}, rows), err)
}

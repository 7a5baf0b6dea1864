package service

import (
	"context"
	"errors"
	"fmt"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/requorum/requorum/backup"
	"github.com/requorum/requorum/cluster"
	"github.com/requorum/requorum/config"
	"github.com/requorum/requorum/internal/message"
	"github.com/requorum/requorum/internal/notify"
)

// A ProbedReceiver is the response of one receiver to a test message. It is the JSON contract of notify test.
type ProbedReceiver struct {
	Receiver string `json:"receiver"` // the key in the configuration
	Kind     string `json:"kind"`
	OK       bool   `json:"ok"`
	Error    string `json:"error"`    // why the receiver did not accept the message
	Response string `json:"response"` // status and body, if an HTTP receiver accepted it
	// Reload is [Notices.Reload]: until then, the receiver may get no alerts.
	Reload string `json:"reload,omitempty"`
}

// ProbeReceivers sends a test message to every receiver of a configuration. If one does not accept it, the results are
// valid beside the error, which is a [backup.ErrPartial] unless all have failed. Other errors come without results.
func ProbeReceivers(ctx context.Context, cfg *config.Config) ([]ProbedReceiver, error) {
	to, err := config.NewReceivers(cfg, cluster.Hostname(), config.Receivers{})
	if err != nil {
		return nil, err
	}
	if len(to.Targets) == 0 {
		return nil, message.Usage("%s has no receivers: add a webhook, slack or email to notify.to", cfg.File)
	}
	results := make([]ProbedReceiver, len(to.Targets))
	var sending errgroup.Group
	for i, t := range to.Targets {
		sending.Go(func() error {
			response, err := notify.Test(ctx, t.Receiver, cluster.Hostname(), time.Now())
			results[i] = ProbedReceiver{Receiver: t.Name, Kind: t.Receiver.Kind(), OK: err == nil, Response: response}
			if err != nil {
				results[i].Error = err.Error()
			}
			return nil // each result has its own
		})
	}
	_ = sending.Wait()
	if ctx.Err() != nil {
		return nil, context.Cause(ctx)
	}

	failures, reload := 0, FindNotices(cfg).Reload
	for i, r := range results {
		results[i].Reload = reload
		if !r.OK {
			failures++
		}
	}
	switch {
	case failures == len(results):
		err = errors.New("no receiver accepted the test message")
	case failures > 0:
		err = fmt.Errorf("%w: %d of %d receivers did not accept the test message",
			backup.ErrPartial, failures, len(results))
	}
	return results, err
}

package monitor

import (
	"context"
	"sync"
	"time"

	"github.com/requorum/requorum/check"
	"github.com/requorum/requorum/cluster"
	"github.com/requorum/requorum/cmd/requorum/internal/cli"
	"github.com/requorum/requorum/internal/etcd"
	"github.com/requorum/requorum/internal/timeout"
	"github.com/requorum/requorum/storage/catalog"
)

// This file shows on a terminal what a check knows before its verdict.

// Together, these let a person read the first fact within two seconds.
const (
	previewDelay   = 1200 * time.Millisecond // most checks have more to show by then
	previewTimeout = 500 * time.Millisecond
)

// previewEndpoints prints how many endpoints are healthy if a silent member, host or store delays the check. Nothing
// is printed after stop has returned. stop can be called several times.
func previewEndpoints(ctx context.Context, a *cli.App, c *cluster.Cluster) (stop func()) {
	client, err := c.Dial()
	if err != nil {
		return func() {} // the check reports it
	}

	ctx, cancel := context.WithCancel(ctx)
	var previewing sync.WaitGroup
	previewing.Go(func() {
		defer client.Close()
		if timeout.Sleep(ctx, previewDelay) == nil {
			showEndpoints(ctx, a, client)
		}
	})

	return func() {
		cancel()
		previewing.Wait()
	}
}

func showEndpoints(ctx context.Context, a *cli.App, client *etcd.Client) {
	asking, cancel := context.WithTimeout(ctx, previewTimeout)
	defer cancel()
	answers := client.Health(etcd.WithoutElectionWait(asking))

	healthy := 0
	for _, answer := range answers {
		if answer.OK {
			healthy++
		}
	}

	if <-asking.Done(); ctx.Err() == nil {
		a.Reporter.Say("So far: %d of %d etcd endpoints have answered as healthy. The other checks still run ...",
			healthy, len(answers))
	}
}

// showPreview prints all that is known before the clients are watched. The advice comes with the result.
func showPreview(a *cli.App, c *check.Result, wait time.Duration) {
	a.Reporter.Say("So far: %s, %s, %s", c.DescribeMembers(), describeBackups(c),
		catalog.Count(len(c.Problems), "problem"))
	for _, found := range c.Problems {
		a.Reporter.Say("  %s: %s", found.Severity, found.What)
	}
	a.Reporter.Say("Watching the clients renew their leases, for up to %s (--wait) ...", wait)
}

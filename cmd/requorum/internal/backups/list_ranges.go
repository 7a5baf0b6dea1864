package backups

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/requorum/requorum/cmd/requorum/internal/cli"
	"github.com/requorum/requorum/cmd/requorum/internal/wiring"
	"github.com/requorum/requorum/internal/recovery/summary"
	"github.com/requorum/requorum/storage/catalog"
	"github.com/requorum/requorum/storage/repository"
)

// summaryReads is the number of manifests that list reads for the line about ranges below its table.
const summaryReads = 10

// listRanges prints which revisions can be restored exactly, and the gaps between them.
func listRanges(ctx context.Context, a *cli.App, targets []*wiring.Target) error {
	rows := catalog.Ranges{}
	var unread error
	for _, t := range targets {
		repo, err := t.Repository(ctx)
		if err != nil {
			return err
		}
		ranges, err := repo.AllRanges(ctx)
		rows, unread = append(rows, ranges...), errors.Join(unread, err)
		queue := repo.Changes().Queue
		for _, span := range queue.Spans(ctx) {
			a.PrintNote("the changes of %s wait for a store in %s; only this machine reads them there", span, queue)
		}
	}
	if unread != nil && len(rows) == 0 {
		return unread
	}
	partly := a.WarnUnread(unread)
	if a.JSON() {
		return cmp.Or(a.PrintJSON(rows), partly)
	}
	var table [][]string
	for _, r := range rows {
		table = append(table, []string{r.Cluster, r.Line, string(r.State), fmt.Sprintf("%d-%d", r.First, r.Last),
			cli.TimeOrDash(r.From), cli.TimeOrDash(r.Until)})
	}
	return cmp.Or(a.Table([]string{"CLUSTER", "LINE", "STATE", "REVISIONS", "FROM", "UNTIL"}, table), partly)
}

// noteRanges prints the times and revisions that can be restored.
func noteRanges(ctx context.Context, a *cli.App, repo *repository.Repository, snaps []catalog.Snapshot) {
	ranges, _ := repo.Ranges(ctx, snaps, summaryReads) // the summary shows what is unknown, and --ranges why
	if len(ranges) == 0 {
		return
	}

	times := ""
	newest, now := ranges[len(ranges)-1], cli.Now()
	if newest.State == catalog.RangeExact && !newest.From.IsZero() && !newest.Until.IsZero() {
		times = fmt.Sprintf("from %s to %s\n  ", summary.Moment(newest.From, now), summary.Moment(newest.Until, now))
		if newest.From.Equal(newest.Until) {
			times = summary.Moment(newest.Until, now) + "\n  "
		}
	}
	a.PrintNote("restorable: %s%s (see --ranges)", times, ranges.Summary())
}

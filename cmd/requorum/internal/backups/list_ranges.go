package backups

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/requorum/requorum/cluster"
	"github.com/requorum/requorum/cmd/requorum/internal/cli"
	"github.com/requorum/requorum/config"
	"github.com/requorum/requorum/internal/history"
	"github.com/requorum/requorum/restore/summary"
	"github.com/requorum/requorum/storage/catalog"
)

// Below its table, list shows this many of the newest ranges, and reads at most this many manifests for them.
const (
	summaryRanges = 2
	summaryReads  = 10
)

// usualDelay is how old the end of the newest range can be, if serve works with its default settings.
const usualDelay = 3 * time.Duration(config.DefaultCapture)

// listRanges prints which revisions can be restored exactly, and the gaps between them.
func listRanges(ctx context.Context, a *cli.App, clusters []*cluster.Cluster) error {
	rows := catalog.Ranges{}
	var unread error
	early := earlyLines{}
	for _, c := range clusters {
		l, err := c.ListRanges(ctx)
		if err != nil {
			return err
		}
		rows, unread = append(rows, l.Ranges...), errors.Join(unread, l.Unread)
		maps.Copy(early, l.EarlyLines)
	}
	if unread != nil && len(rows) == 0 {
		return unread
	}
	partly := a.WarnUnread(unread)
	if a.JSON() {
		return cmp.Or(a.PrintJSON(rows), partly)
	}
	return cmp.Or(printRanges(a, history.JoinEarlyRanges(rows, early)), partly)
}

// rangeMeanings explain the column STATE.
var rangeMeanings = []struct {
	state catalog.RangeState
	text  string
}{
	{catalog.RangeExact, "restore --at can return to each of these revisions"},
	{catalog.RangeGap, "these revisions were not saved; restore --at takes the backup before them"},
	{catalog.RangeUnknown, "a store or a backup could not be read"},
}

// printRanges prints the table of ranges, and what its states mean.
func printRanges(a *cli.App, ranges catalog.Ranges) error {
	header, table := rangeTable(ranges, a.IsBriefScreen())
	if err := a.Table(header, table); err != nil {
		return err
	}

	for _, meaning := range rangeMeanings {
		if slices.ContainsFunc(ranges, func(r catalog.Range) bool { return r.State == meaning.state }) {
			a.PrintNote("%q: %s", meaning.state, meaning.text)
		}
	}
	if header[0] == "LINE" {
		a.PrintNote("LINE names one unbroken history of etcd")
	}
	return nil
}

// rangeTable returns the ranges as a table. A brief one fits 80 columns, because it lacks what all rows have in common.
func rangeTable(ranges catalog.Ranges, isBrief bool) (header []string, table [][]string) {
	hasClusters := slices.ContainsFunc(ranges, func(r catalog.Range) bool { return r.Cluster != ranges[0].Cluster })
	hasLines := slices.ContainsFunc(ranges, func(r catalog.Range) bool { return r.Line != ranges[0].Line })

	first, format := 0, time.RFC3339
	switch {
	case !isBrief || hasClusters:
	case hasLines:
		first, format = 1, shortTime
	default:
		first = 2
	}
	moment := func(t time.Time) string {
		if t.IsZero() {
			return "-"
		}
		return t.Format(format)
	}

	for _, r := range ranges {
		row := []string{r.Cluster, r.Line, string(r.State), fmt.Sprintf("%d-%d", r.First, r.Last), moment(r.From),
			moment(r.Until)}
		table = append(table, row[first:])
	}
	return []string{"CLUSTER", "LINE", "STATE", "REVISIONS", "FROM", "UNTIL"}[first:], table
}

// noteRanges prints the times that can be restored. The revisions can reach further back, and --ranges shows them.
func noteRanges(ctx context.Context, a *cli.App, l cluster.Listing, early earlyLines) {
	ranges := history.JoinEarlyRanges(l.NewestRanges(ctx, summaryReads), early)
	if len(ranges) == 0 {
		return
	}

	if ranges[len(ranges)-1].State != catalog.RangeExact {
		a.PrintNote("it is unknown which states between the backups can be restored (see --ranges)")
		return
	}

	isInexact := func(r catalog.Range) bool { return r.State != catalog.RangeExact }
	exact := slices.DeleteFunc(slices.Clone(ranges), isInexact)
	queue := l.Cluster.Queue()
	for i, r := range exact {
		exact[i].Until = queue.SeenUntil(catalog.Moment{Time: r.Until, Revision: r.Last})
	}

	if texts := describeNewestTimes(exact, cli.Now()); len(texts) > 0 {
		a.PrintNote("With \"requorum restore --at\", you can also restore to:\n  %s", strings.Join(texts, "\n  "))
	}
	if len(ranges) > summaryRanges || len(exact) < len(ranges) {
		a.PrintNote("--ranges shows the earlier revisions, and the gaps")
	}
}

// describeNewestTimes returns the times of the newest ranges that have a duration. The last text says how recent
// its end is, which shows whether new writes are still saved.
func describeNewestTimes(ranges catalog.Ranges, now time.Time) (texts []string) {
	shown := slices.DeleteFunc(slices.Clone(ranges), lacksDuration)
	shown = shown[max(0, len(shown)-summaryRanges):]
	if len(shown) == 0 {
		return nil
	}
	for _, r := range shown {
		texts = append(texts, describeTimes(r, now))
	}

	// The exact end of a range that still grows would look like a lag.
	last, r := len(shown)-1, shown[len(shown)-1]
	if isNewest := !lacksDuration(ranges[len(ranges)-1]); isNewest && now.Sub(r.Until) <= usualDelay {
		texts[last] = "any time from " + summary.FormatMoment(r.From, now) + " until a few seconds ago"
	} else {
		texts[last] += " (" + summary.FormatAgo(r.Until, now) + ")"
	}
	return texts
}

func lacksDuration(r catalog.Range) bool { return r.From.IsZero() || !r.From.Before(r.Until) }

func describeTimes(r catalog.Range, now time.Time) string {
	return fmt.Sprintf("any time from %s to %s", summary.FormatMoment(r.From, now), summary.FormatMoment(r.Until, now))
}

package backups

import (
	"cmp"
	"context"
	"fmt"

	"github.com/requorum/requorum/cluster"
	"github.com/requorum/requorum/cluster/states"
	"github.com/requorum/requorum/cmd/requorum/internal/cli"
	"github.com/requorum/requorum/internal/dbfile"
	"github.com/requorum/requorum/internal/message"
	"github.com/requorum/requorum/storage/catalog"
)

// backupSizes is the JSON contract of show --sizes.
type backupSizes struct {
	Backup   string `json:"backup"`
	Revision int64  `json:"revision"`
	Bytes    int64  `json:"db_bytes"`
	dbfile.SizeReport
}

// showSizes prints what fills a backup, or the snapshot file of a cluster.
func showSizes(ctx context.Context, a *cli.App, c *cluster.Cluster, ref string) error {
	measured, err := states.Measure(ctx, c, ref)
	if err != nil {
		return err
	}
	m, db, report := measured.Manifest, measured.Database, measured.Sizes
	if a.JSON() {
		return a.PrintJSON(backupSizes{Backup: m.ID, Revision: db.Revision, Bytes: db.Size, SizeReport: report})
	}

	title := fmt.Sprintf("Backup %s of %s, %s old", m.ID, m.Cluster, cli.AgeOf(cli.Now(), m.Time))
	if c.File != nil {
		title = "File " + c.File.ID
	}
	message.SafeLinef(a.Out, "%s: the database has %s.", title, catalog.Size(db.Size))
	if report.History.Approximate {
		a.PrintNote("Too many keys have changed to count each: the rows on changes and rewrites are lower bounds.")
	}
	var live []dbfile.SizeGroup
	for _, p := range report.Live.Largest {
		live = append(live, dbfile.SizeGroup{Name: p.Prefix, Count: p.Keys, Bytes: p.Bytes})
	}
	return cmp.Or(
		showGroups(a, "Live keys, which no compaction frees: "+catalog.Size(report.Live.Bytes), "KEYS", "PREFIX", live),
		showGroups(a, "Written since the last compaction: "+catalog.Size(report.History.Bytes), "CHANGES", "PREFIX",
			report.History.Largest),
		showGroups(a, "Most rewritten since then:", "REWRITES", "KEY", report.History.Rewritten))
}

// showGroups prints a title, and a table with these headers for the counts and the names.
func showGroups(a *cli.App, title, count, name string, groups []dbfile.SizeGroup) error {
	fmt.Fprintf(a.Out, "\n%s\n", title)
	if len(groups) == 0 {
		fmt.Fprintln(a.Out, "no keys")
		return nil
	}
	var rows [][]string
	for _, g := range groups {
		rows = append(rows,
			[]string{catalog.Size(g.Bytes), fmt.Sprint(g.Count), cmp.Or(message.SafeLine(g.Name), "(no prefix)")})
	}
	return a.Table([]string{"SIZE", count, name}, rows)
}

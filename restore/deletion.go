package restore

import (
	"cmp"
	"context"
	"time"

	"github.com/requorum/requorum/internal/history/deletion"
	"github.com/requorum/requorum/internal/history/state"
	"github.com/requorum/requorum/storage/catalog"
)

// addDeletion adds the open mass deletion that the stores show, if the source is of this cluster's current line.
func (ga *gatherer) addDeletion(ctx context.Context, g *groundwork) {
	repo, hasFacts := ga.backupRepository().(deletion.Repository)
	if !hasFacts || ga.Sandbox || g.src == nil || g.src.Kind == FromEmpty {
		return
	}
	current, _ := catalog.Current(g.history.lines)
	isOfOtherLine := g.src.Kind == state.KindStore && g.src.Line != current.Line
	if isOfOtherLine || g.src.from.ClusterID != current.ClusterID || g.facts.Source.Foreign != "" {
		return
	}
	finder := ga.archive.newFinder(g.history, "")
	found, err := deletion.Find(ctx, finder, repo, current.Line, cmp.Or(g.src.latest, g.src).from)
	g.deletions, g.deletionErr, g.facts.Deletion = found, err, found.Open()
	g.facts.Acknowledged = found.Acknowledged()
	if g.o.servedRevision() == 0 || ga.Elsewhere != nil || g.facts.Cluster.WentBack != nil {
		return
	}
	if keys, err := ga.fleet.countKeys(ctx, g.o.healthy[0]); err == nil { // else only the comparison can find out
		g.facts.Deletion, g.facts.Cluster.Missing = found.CompareRunning(keys)
		g.facts.Cluster.Keys = keys
	}
}

// countKeys counts the keys of a member that serves.
func (fl *fleet) countKeys(ctx context.Context, endpoint string) (int64, error) {
	ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
	defer cancel()
	c, err := fl.Connect([]string{endpoint})
	if err != nil {
		return 0, err
	}
	defer func() { _ = c.Close() }() // only reads
	return c.CountKeys(ctx, endpoint)
}

// continueDeletion follows the keys from the end of the stores to the newest known state.
func (g *groundwork) continueDeletion(ctx context.Context, known knownState) {
	if g.deletions == nil || known.forked != "" || known.clusterID != g.src.from.ClusterID {
		return
	}
	found, err := g.deletions.Continue(ctx, deletion.Database{File: known.File, Report: known.report})
	g.deletionErr, g.facts.Deletion = cmp.Or(err, g.deletionErr), found.Open()
}

// checkDeletion returns a warning if the search for mass deletions was incomplete.
func (g *groundwork) checkDeletion() []Check {
	if g.deletionErr == nil {
		return nil
	}
	return []Check{{Name: "mass-deletion", Status: CheckWarning, Detail: deletion.DescribeUnknown(g.deletionErr)}}
}

package restore

import (
	"context"
	"encoding/json"
	"path"
	"slices"
	"strings"

	"github.com/requorum/requorum/internal/etcd/dbfile"
	"github.com/requorum/requorum/internal/text/safetext"
)

// noteLaterNodes names the nodes of Kubernetes that a newer state has, and the installed one lacks. A kubelet registers
// its node only when it starts.
func (c comparison) noteLaterNodes(ctx context.Context, plan *Plan, installed, known dbfile.State) {
	for _, a := range c.Agents {
		if a.Kind != "kubernetes" {
			continue
		}
		dir := path.Join("/", strings.TrimPrefix(a.Name, a.Kind+" "), "minions") + "/"
		later := c.readBackedUpNodes(ctx, a.Name, max(installed.Revision, known.Revision))
		if known.File != nil && known != installed {
			later = append(later, readNames(ctx, known, dir)...)
		}
		if len(later) == 0 {
			continue
		}
		own := readNames(ctx, installed, dir)
		slices.Sort(later)
		later = slices.DeleteFunc(slices.Compact(later), func(name string) bool { return slices.Contains(own, name) })
		if len(later) > 0 {
			plan.Notes = append(plan.Notes, "these nodes joined later, and are missing until you run `systemctl restart "+
				"kubelet` on them after the restore: "+safetext.Line(strings.Join(later, ", ")))
		}
	}
}

// readNames returns the names of the keys in a directory, as far as they can be read.
func readNames(ctx context.Context, s dbfile.State, dir string) (names []string) {
	for v, err := range dbfile.ReadState(ctx, s.File, s.Revision, dbfile.HistoryOptions{Keys: dbfile.WithPrefix(dir)}) {
		if err == nil {
			names = append(names, v.Key[len(dir):])
		}
	}
	return names
}

// readBackedUpNodes returns the nodes in the facts of the newest backup, if that is after a revision and can be read.
func (c comparison) readBackedUpNodes(ctx context.Context, agent string, revision int64) []string {
	last := c.history.newestBackup(c.src)
	if last.Revision <= revision {
		return nil
	}
	facts, _ := c.archive.readFacts(ctx, last) // without them, no node is named
	var observed struct{ Nodes struct{ Names []string } }
	for _, a := range facts.Agents {
		if a.Name == agent && json.Unmarshal(a.Data, &observed) == nil {
			return observed.Nodes.Names
		}
	}
	return nil
}

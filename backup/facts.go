package backup

import (
	"context"
	"fmt"
	"iter"
	"maps"
	"slices"

	"go.etcd.io/etcd/api/v3/mvccpb"

	"github.com/requorum/requorum/internal/dbfile"
	"github.com/requorum/requorum/internal/kube"
	"github.com/requorum/requorum/storage/catalog"
)

// Agents describes the programs that keep leased state in the cluster, such as Patroni. The zero value knows none.
type Agents struct {
	// Select selects the keys without a lease that Facts needs.
	Select dbfile.Select
	// Facts returns what the backup contains of the agents, and warnings for its restore. After an error,
	// the backup continues with the returned facts.
	Facts func(ctx context.Context, kv KeyReader) (facts catalog.Facts, warnings []string, err error)
}

// KeyReader reads the leased keys of a backup, those that Agents.Select selects, and the leases.
type KeyReader interface {
	Keys(prefix string) iter.Seq[*mvccpb.KeyValue]
	Lease(id int64) (ttl int64, ok bool)
	Revision() int64
}

// read returns the facts of a checked database.
func (a Agents) read(ctx context.Context, kv KeyReader) (facts catalog.Facts, warnings []string) {
	if a.Facts == nil {
		return catalog.Facts{Format: catalog.Format}, nil
	}
	facts, warnings, err := a.Facts(ctx, kv)
	if err != nil {
		warnings = append(warnings, fmt.Sprintf("agents: not everything that they left in the backup could be "+
			"read: %v", err))
	}
	return facts, warnings
}

func (r *backupRun) readFacts(ctx context.Context, report dbfile.Report) catalog.Facts {
	facts, warnings := r.Agents.read(ctx, report.Index)
	for _, w := range warnings {
		r.warn("%s", w)
	}
	return facts
}

// readFiles returns the files to store, and lists them in the manifest, with what they lack for a database.
func (r *backupRun) readFiles(ctx context.Context, m *catalog.Manifest, db dbfile.Report) map[string][]byte {
	if r.Files == nil {
		return nil
	}
	found, failed := r.Files(ctx)
	m.Files, m.MissingFiles = slices.Sorted(maps.Keys(found)), slices.Sorted(maps.Keys(failed))
	for _, path := range m.MissingFiles {
		r.warn("the file %s is not stored: %v", path, failed[path])
	}

	m.MissingKeys = findMissingKeys(*m, db, found)
	if len(m.MissingKeys) > 0 {
		r.warn("%s: %s", kube.DescribeMissingKeys("this backup", m.MissingKeys), kube.AddKeysStep)
	}
	return found
}

// findMissingKeys returns the encryption keys of Kubernetes that the files of a backup lack. Without configured files,
// the keys are kept elsewhere on purpose.
func findMissingKeys(m catalog.Manifest, db dbfile.Report, stored kube.FileSet) []string {
	if len(m.Files)+len(m.MissingFiles) == 0 {
		return nil
	}
	return kube.FindMissingKeys(db.Index, stored.Keys())
}

// selectKubernetes returns a selection that includes what findMissingKeys needs.
func selectKubernetes(s dbfile.Select) dbfile.Select {
	if !slices.Contains(s.Suffixes, kube.ClusterMarker) {
		s.Suffixes = append(slices.Clip(s.Suffixes), kube.ClusterMarker)
	}
	return s
}

package check

import (
	"errors"
	"strings"
	"testing"

	"github.com/requorum/requorum/internal/diagnosis"
	"github.com/requorum/requorum/internal/etcd"
	"github.com/requorum/requorum/internal/history"
	"github.com/requorum/requorum/storage"
	"github.com/requorum/requorum/storage/memory"
	"github.com/requorum/requorum/storage/repository"
	"github.com/requorum/requorum/storage/storagetest"
)

// A store without credentials is not away, so no one is sent to bring it back.
func TestAdviceNamesMissingCredentials(t *testing.T) {
	missing := &storage.Error{Op: "list", Store: "s3://backups", Kind: storage.ErrNoCredentials, Advice: "set the key"}
	store := storagetest.Break(memory.New(nil), storagetest.Faults{List: func(string, string) error { return missing }})
	repo, err := repository.New(repository.Options{Cluster: "dcs",
		Stores: []repository.Named{{Name: "main", Store: store}}})
	if err != nil {
		t.Fatal(err)
	}
	finder := history.Finder{History: history.Load(t.Context(), repo)}
	if doubts := strings.Join(finder.Holdings().Doubts(), "; "); !contains(doubts, "no credentials") {
		t.Errorf("the doubts are %q", doubts)
	}

	r := &Result{Facts: diagnosis.Facts{Cluster: "dcs", Stores: finder.Summarize(t.Context()),
		Members: []diagnosis.Member{{Name: "m1", Answer: diagnosis.Serves, ClusterID: "a", Revision: 5}}}}
	r.Facts.Stores.Queued = map[string]int64{"a": 50}
	connect := func([]string) (*etcd.Client, error) { return nil, errors.New("no client") }
	Target{Name: "dcs", Connect: connect}.compareWithQueue(t.Context(), r)
	if len(r.Problems) != 1 || r.Problems[0].Offer.Choices[0].First != missing.Advice {
		t.Errorf("a cluster behind its queue: %+v", r.Problems)
	}
}

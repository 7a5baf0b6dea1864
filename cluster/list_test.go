package cluster

import (
	"errors"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/requorum/requorum/storage/memory"
	"github.com/requorum/requorum/storage/repository"
	"github.com/requorum/requorum/storage/storagetest"
)

// Each listing takes a second of a simulated clock.
func TestClustersAreListedAtOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store := storagetest.Break(memory.New(nil), storagetest.Faults{List: func(_, _ string) error {
			time.Sleep(time.Second)
			return nil
		}})
		measure := func(clusters int) time.Duration {
			repos := make([]*repository.Repository, clusters)
			for i := range repos {
				var err error
				repos[i], err = repository.New(repository.Options{Cluster: fmt.Sprint("c", i),
					Stores: []repository.Named{{Name: "main", Store: store}}})
				if err != nil {
					t.Fatal(err)
				}
			}

			began := time.Now()
			for i, h := range loadAll(t.Context(), repos) {
				if h.Backups != repos[i] || errors.Join(h.HoldsErr, h.MarksErr, h.Unlisted()) != nil {
					t.Errorf("history %d is of another cluster, or incomplete: %v", i, h.Unlisted())
				}
			}
			return time.Since(began)
		}

		if one, many := measure(1), measure(48); many != 3*one {
			t.Errorf("48 clusters take %s, and one takes %s", many, one)
		}
	})
}

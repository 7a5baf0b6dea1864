package capture

import (
	"bytes"
	"context"
	"crypto/ed25519"
	"errors"
	"fmt"
	"io"
	"maps"
	"math/rand/v2"
	"os"
	"reflect"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"filippo.io/age"
	"go.etcd.io/etcd/api/v3/mvccpb"

	"github.com/requorum/requorum/internal/archive"
	"github.com/requorum/requorum/internal/dbfile"
	"github.com/requorum/requorum/internal/decide"
	"github.com/requorum/requorum/internal/etcdtest"
	"github.com/requorum/requorum/internal/history"
	"github.com/requorum/requorum/internal/progress"
	"github.com/requorum/requorum/storage"
	"github.com/requorum/requorum/storage/catalog"
	"github.com/requorum/requorum/storage/memory"
	"github.com/requorum/requorum/storage/repository"
	"github.com/requorum/requorum/storage/storagetest"
)

// A site stores signed and encrypted backups and changes without etcd, one revision every five seconds. It begins with
// a backup of 100 keys below /app/.
type site struct {
	t       *testing.T
	dir     string
	store   storage.Store
	options repository.Options
	repo    *repository.Repository
	joiner  *Joiner
	line    catalog.Line
	stream  *archive.Stream
	writer  archive.SegmentWriter

	revision int64
	leases   map[string]int64 // of all keys
}

func runSite(t *testing.T, name string, test func(*site)) {
	t.Run(name, func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) { test(newSite(t)) })
	})
}

func newSite(t *testing.T) *site {
	s := &site{t: t, dir: etcdtest.MemoryDir(t), store: memory.New(nil), revision: 101, leases: map[string]int64{}}
	identity, err := age.GenerateX25519Identity()
	s.must(err)
	public, private, err := ed25519.GenerateKey(nil)
	s.must(err)
	sign := func(message []byte) []byte { return ed25519.Sign(private, message) }
	s.options = repository.Options{Cluster: "dcs", Recipients: []age.Recipient{identity.Recipient()},
		Identities: func() ([]age.Identity, error) { return []age.Identity{identity}, nil },
		Trust: archive.TrustSettings{Signers: []ed25519.PublicKey{public},
			Key: func() (func([]byte) []byte, error) { return sign, nil }}}
	s.repo = s.open(storagetest.Faults{})
	s.joiner = &Joiner{Repository: s.repo, Create: s.create}

	s.line = catalog.Line{Format: catalog.Format, Cluster: "dcs", ClusterID: "00000000000000c1", Time: time.Now(),
		Line: catalog.NewID(catalog.KindLine), Source: catalog.LineLive}
	s.must(s.repo.OpenLine(t.Context(), s.line))
	changes := s.repo.Changes()
	s.stream = changes.NewStream(s.line.ClusterID, time.Now())
	s.writer = archive.SegmentWriter{Recipients: changes.Recipients, Trust: changes.Trust}
	for i := range 100 {
		s.leases[fmt.Sprintf("/app/%03d", i)] = 0
	}
	s.backup()
	return s
}

func (s *site) must(err error) {
	if s.t.Helper(); err != nil {
		s.t.Fatal(err)
	}
}

func (s *site) open(faults storagetest.Faults) *repository.Repository {
	o := s.options
	o.Stores = []repository.Named{{Name: "main", Store: storagetest.Break(s.store, faults)}}
	repo, err := repository.New(o)
	s.must(err)
	return repo
}

func (s *site) create(int64) (*os.File, error) {
	file, err := os.CreateTemp(s.dir, "")
	if err == nil {
		s.t.Cleanup(func() { _ = file.Close() })
	}
	return file, err
}

// backup stores a backup without history. Its facts name only the first three leased keys.
func (s *site) backup() {
	ctx, group := s.t.Context(), catalog.LeasedPrefix{Prefix: "/leased/"}
	for _, key := range slices.Sorted(maps.Keys(s.leases)) {
		if s.leases[key] == 0 {
			continue
		}
		if group.Count++; group.Count <= 3 {
			group.Owners = append(group.Owners, catalog.LeasedKey{Key: key})
		} else {
			group.Truncated++
		}
	}

	u, err := s.repo.Begin(ctx, catalog.NewSnapshot(s.line.Line, time.Now(), s.revision, true))
	s.must(err)
	_, err = u.Data(ctx, func(context.Context) (io.ReadCloser, error) {
		return io.NopCloser(strings.NewReader("database")), nil
	})
	s.must(err)
	s.must(u.Facts(ctx, s.revision, catalog.Facts{Leased: []catalog.LeasedPrefix{group}}))
	_, err = u.Commit(ctx, catalog.Manifest{Source: catalog.SourceLive, ClusterID: s.line.ClusterID,
		Revision: s.revision, CompactRevision: s.revision, HashKV: catalog.HashKV{Revision: s.revision},
		Keys: int64(len(s.leases)), LeasedKeys: int64(group.Count), TransientKeys: new(int64)})
	s.must(err)
}

// commit stores an object with one revision.
func (s *site) commit(events ...*mvccpb.Event) {
	time.Sleep(5 * time.Second)
	s.revision++
	s.writer.Begin("")
	s.writer.Revision(s.revision, time.Now(), false)
	for _, e := range events {
		key := string(e.Kv.Key)
		e.Kv.ModRevision, e.Kv.Version = s.revision, 1
		if _, exists := s.leases[key]; exists {
			e.Kv.Version = 2
		}
		if s.leases[key] = e.Kv.Lease; e.Type == mvccpb.DELETE {
			delete(s.leases, key)
		}
		row, err := dbfile.RowOf(nil, e)
		s.must(err)
		s.writer.Row(row, e.Type == mvccpb.DELETE)
	}

	label := archive.Label{First: s.revision, Last: s.revision, Time: time.Now(), Tag: s.line.ClusterID}
	object, err := s.writer.End(s.stream, label)
	s.must(err)
	storagetest.Put(s.t, s.store, "dcs/"+s.stream.Key(label), object)
}

// overwrite stores revisions that leave the number of keys as it is.
func (s *site) overwrite(revisions int) {
	for range revisions {
		s.commit(put("/app/099", 0))
	}
}

// deleteKeys deletes keys below /app/, each in its own revision.
func (s *site) deleteKeys(first, count int) {
	for i := range count {
		s.commit(deletion(fmt.Sprintf("/app/%03d", first+i)))
	}
}

func (s *site) round() error { return s.joiner.Round(s.t.Context(), s.stream) }

// keys returns the keys of the search results, and those of the other objects.
func (s *site) keys() (results, objects []string) {
	for _, key := range storagetest.Keys(s.t, s.store, "dcs/"+archive.ChangesPrefix, "") {
		if isResult(key) {
			results = append(results, key)
		} else {
			objects = append(objects, key)
		}
	}
	return results, objects
}

func isResult(key string) bool { return strings.HasSuffix(key, ".search") }

// A searchOutcome is what a command learns from a search.
type searchOutcome struct {
	deletion *decide.Deletion
	end      history.Backup
}

// search searches like a command, and returns how many objects with changes it has read. It fails the test if a search
// that cannot read any stored result has another outcome.
func (s *site) search() (found searchOutcome, reads int) {
	s.t.Helper()
	var mu sync.Mutex
	found = s.searchWith(func(key string, _ int64) error {
		mu.Lock()
		defer mu.Unlock()
		if strings.Contains(key, archive.ChangesPrefix) && !isResult(key) {
			reads++
		}
		return nil
	})
	want := s.searchWith(func(key string, _ int64) error {
		if isResult(key) {
			return storage.ErrDenied
		}
		return nil
	})
	if !reflect.DeepEqual(found, want) {
		s.t.Fatalf("at revision %d: found %v and %+v, but the changes show %v and %+v", s.revision, found.deletion,
			found.end, want.deletion, want.end)
	}
	return found, reads
}

func (s *site) searchWith(get func(key string, offset int64) error) searchOutcome {
	s.t.Helper()
	repo := s.open(storagetest.Faults{Get: get})
	finder := history.LoadFinder(s.t.Context(), repo, time.Now())
	finder.Create, finder.Progress = s.create, progress.Discard{}
	deletions, err := decide.FindDeletions(s.t.Context(), finder, repo, s.line.Line, nil)
	s.must(err)
	var facts decide.Facts
	facts.AddDeletions(deletions)
	return searchOutcome{facts.Deletion, facts.Stores.End}
}

func (s *site) read(key string) []byte {
	body, err := s.store.Get(s.t.Context(), key, 0)
	s.must(err)
	defer body.Close()
	data, err := io.ReadAll(body)
	s.must(err)
	return data
}

func TestChangesAreSearchedOnce(t *testing.T) {
	runSite(t, "only new changes are read, also after a backup", func(s *site) {
		for range 3 {
			s.commit(put("/leased/secret", 7))
			s.overwrite(20)
			s.must(s.round())
			s.overwrite(2)
			s.backup()
			s.overwrite(1)
			if found, reads := s.search(); reads != 3 || found.deletion != nil || found.end.Keys != 100 {
				s.t.Errorf("%d objects were read, and show %+v", reads, found)
			}
		}
		if results, _ := s.keys(); len(results) > 3 || !bytes.Contains(s.read(results[0]), []byte("age-encryption.org")) {
			s.t.Errorf("the results are too many, or not encrypted: %q", results)
		}
	})

	runSite(t, "a deletion that began before the result", func(s *site) {
		before := s.revision
		s.deleteKeys(0, 15)
		s.must(s.round())
		s.deleteKeys(15, 15)
		found, reads := s.search()
		if d := found.deletion; d == nil || d.Before != before || d.Deleted != 30 || reads != 15 {
			s.t.Fatalf("%d objects were read, and show %v", reads, d)
		}

		if err := s.round(); !errors.Is(err, decide.ErrNoResult) {
			s.t.Errorf("the round after the deletion: %v", err)
		}
		if found, _ := s.search(); found.deletion == nil {
			s.t.Error("the round has hidden the deletion")
		}
	})

	runSite(t, "an acknowledgement that is gone", func(s *site) {
		s.deleteKeys(0, 30)
		record, err := decide.DeletionIntent.Record(s.repo.Changes().Trust, s.line.Line, s.revision,
			catalog.Acknowledgement{Run: catalog.NewID(catalog.KindRun), Cluster: "dcs", Time: time.Now()})
		s.must(err)
		s.must(s.repo.Record(s.t.Context(), record))
		s.must(s.round())
		if found, reads := s.search(); found.deletion != nil || reads > 0 {
			s.t.Errorf("%d objects were read, and show %v", reads, found.deletion)
		}

		s.must(s.store.Delete(s.t.Context(), storagetest.Keys(s.t, s.store, "dcs/"+catalog.RunsPrefix, "")[0]))
		if found, _ := s.search(); found.deletion == nil {
			s.t.Error("the result still excuses the deletion")
		}
	})

	runSite(t, "a result without its signature", func(s *site) {
		s.overwrite(3)
		s.must(s.round())
		results, _ := s.keys()
		data := s.read(results[0])
		s.must(s.store.Delete(s.t.Context(), results[0]))
		storagetest.Put(s.t, s.store, results[0], data[bytes.IndexByte(data, '\n'):])
		if _, reads := s.search(); reads != 3 {
			s.t.Errorf("%d objects were read, want all 3", reads)
		}
	})

	runSite(t, "changes that are lost after their search", func(s *site) {
		s.overwrite(4)
		s.must(s.round())
		_, objects := s.keys()
		s.must(s.store.Delete(s.t.Context(), objects[2]))
		if found, _ := s.search(); found.end.Captured != 2 {
			s.t.Errorf("the history ends at %+v", found.end)
		}
	})

	runSite(t, "changes that cannot be read leave no result", func(s *site) {
		s.overwrite(4)
		_, objects := s.keys()
		s.joiner.Repository = s.open(storagetest.Faults{Get: func(key string, _ int64) error {
			if key == objects[2] {
				return storage.ErrUnreachable
			}
			return nil
		}})
		err := s.round()
		if results, _ := s.keys(); !errors.Is(err, decide.ErrNoResult) || len(results) > 0 {
			s.t.Errorf("the results are %q: %v", results, err)
		}
	})

	runSite(t, "without an identity, one object shows the error", func(s *site) {
		s.overwrite(5)
		s.options.Identities = nil
		store, calls := storagetest.Record(s.store)
		s.store = store
		repo := s.open(storagetest.Faults{})
		finder := history.LoadFinder(s.t.Context(), repo, time.Now())
		finder.Create = s.create
		_, err := decide.FindDeletions(s.t.Context(), finder, repo, s.line.Line, nil)
		reads := slices.DeleteFunc(calls.Calls(), func(c string) bool { return !strings.HasPrefix(c, "get dcs/changes/") })
		if !errors.Is(err, archive.ErrCannotDecrypt) || len(reads) != 1 {
			s.t.Errorf("after %q: %v", reads, err)
		}
	})
}

// Keys come and go, with and without leases, and sometimes many at once. site.search compares the outcomes.
func TestStoredResultsChangeNoOutcome(t *testing.T) {
	for seed := range uint64(4) {
		runSite(t, fmt.Sprint(seed), func(s *site) {
			random := rand.New(rand.NewPCG(seed, 0))
			for range 120 {
				key, lease := fmt.Sprintf("/app/%03d", random.IntN(130)), int64(0)
				if random.IntN(2) == 0 {
					key, lease = fmt.Sprintf("/leased/%d", random.IntN(10)), 7
				}
				if _, exists := s.leases[key]; exists && random.IntN(5) < 1+int(seed) {
					s.commit(deletion(key))
				} else {
					s.commit(put(key, lease))
				}

				switch random.IntN(30) {
				case 0:
					s.backup()
				case 1, 2, 3:
					if err := s.round(); !errors.Is(err, decide.ErrNoResult) {
						s.must(err)
					}
				case 4, 5, 6:
					s.search()
				}
			}
			s.search()
		})
	}
}

func TestJoiner(t *testing.T) {
	runSite(t, "few objects stay, across an hour", func(s *site) {
		time.Sleep(50 * time.Minute)
		for range 7 {
			s.overwrite(JoinAfter)
			s.must(s.round())
			if results, objects := s.keys(); len(objects) > 11 || len(results) > 2 {
				s.t.Fatalf("at revision %d, the store has %q and %q", s.revision, objects, results)
			}
		}
		if found, _ := s.search(); found.end.Captured != 7*JoinAfter {
			s.t.Errorf("the changes end at %+v", found.end)
		}
	})

	// Like a bucket with versions, the store refuses only the deletion of an object that exists.
	for _, refusal := range []error{storage.ErrDenied, storage.ErrLocked} {
		runSite(t, "no revision is stored twice after "+refusal.Error(), func(s *site) {
			s.joiner.Repository = s.open(storagetest.Faults{Delete: func(key string) error {
				if strings.HasSuffix(key, ".failed") {
					return nil
				}
				return refusal
			}})
			failures := 0
			for range 10 {
				if s.overwrite(8); errors.Is(s.round(), refusal) {
					failures++
				}
			}
			_, objects := s.keys()
			if _, reads := s.search(); len(objects) != 80 || failures == 0 || failures > 4 || reads > 8 {
				s.t.Errorf("%d objects after %d attempts, of which a search reads %d", len(objects), failures, reads)
			}
		})
	}

	runSite(t, "a store that denies every deletion gets no probe", func(s *site) {
		s.overwrite(8)
		s.joiner = &Joiner{Repository: s.open(storagetest.Faults{Delete: func(string) error { return storage.ErrDenied }})}
		err := s.round()
		if results, _ := s.keys(); !errors.Is(err, storage.ErrDenied) || len(results) > 0 {
			s.t.Errorf("the store has %q: %v", results, err)
		}
	})

	runSite(t, "the next process ends an interrupted join", func(s *site) {
		s.overwrite(12)
		s.joiner.Repository = s.open(storagetest.Faults{Delete: func(key string) error {
			if isResult(key) || strings.HasSuffix(key, ".failed") {
				return nil
			}
			return storage.ErrUnreachable
		}})
		if err := s.round(); !errors.Is(err, storage.ErrUnreachable) {
			s.t.Fatal(err)
		}
		s.search()

		s.joiner = &Joiner{Repository: s.repo, Create: s.create}
		s.must(s.round())
		_, objects := s.keys()
		if found, reads := s.search(); len(objects) != 7 || found.end.Captured != 12 || reads > 0 {
			s.t.Errorf("%q end at %+v, and a search reads %d of them", objects, found.end, reads)
		}
	})
}

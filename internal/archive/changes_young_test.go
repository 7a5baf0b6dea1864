package archive

import (
	"errors"
	"io"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/requorum/requorum/storage/catalog"
	"github.com/requorum/requorum/storage/storagetest"
)

func (f *fixture) joinYoung(a *Archive) {
	f.t.Helper()
	_, err := a.JoinYoung(f.t.Context(), a.List(f.t.Context(), lines, 0).Streams[0], "a", 0)
	f.must(err)
}

// Each listing of the reader is outdated when it downloads the objects.
func TestReaderSurvivesSeveralJoins(t *testing.T) {
	f := newFixture(t, time.Second)
	f.Stores = f.Stores[:1]
	f.fill("a", 2, 20)

	var mu sync.Mutex
	isListed, last := true, int64(20)
	reader := *f.Archive
	reader.Stores = []Store{{"a", storagetest.Break(f.Stores[0].Store, storagetest.Faults{
		List: func(string, string) error { isListed = true; return nil },
		Get: func(string, int64) error {
			mu.Lock()
			defer mu.Unlock()
			if isListed && last < 160 {
				f.fill("a", last+1, 2*last+10)
				f.joinYoung(f.Archive)
				isListed, last = false, 2*last+10
			}
			return nil
		}})}}
	if c, err := f.read(reader.List(t.Context(), lines, 0), 2); err != nil || c.Last != 20 || last < 160 {
		t.Errorf("with joins up to %d, the chain has %s: %v, %v", last, c.Span, c.Broken, err)
	}
}

func TestGrowingGroupIsSeldomRewritten(t *testing.T) {
	f := newFixture(t, time.Second)
	f.Stores = f.Stores[:1]
	var rewritten int64
	joiner := *f.Archive
	joiner.Stores = []Store{{"a", storagetest.Break(f.Stores[0].Store, storagetest.Faults{
		Put: func(key string) error {
			l, _ := parseLabel(strings.TrimPrefix(key, f.stream.folder()))
			rewritten += l.Last - l.First + 1
			return nil
		}})}}

	for first := int64(2); first < 200; first += 10 {
		f.fill("a", first, first+9)
		f.joinYoung(&joiner)
		if objects := f.list().Streams[0].Objects; len(objects) > sightedObjects+5 {
			t.Fatalf("the store has %v", objects)
		}
	}
	if c, err := f.read(f.list(), 2); err != nil || c.Last != 201 || rewritten > 4*200 {
		t.Errorf("%d revisions were rewritten, and the chain has %s: %v", rewritten, c.Span, err)
	}
}

func TestJoinReadsBackFromTheStore(t *testing.T) {
	f := newFixture(t, time.Second)
	f.Stores, f.Uploads = f.Stores[:1], new(Uploads)
	f.fill("a", 2, 12)

	// The uploads have all that the join needs, even its result.
	var joined []byte
	for revision := int64(2); revision <= 6; revision++ {
		body, err := f.Stores[0].Get(t.Context(), f.stream.Key(f.label(revision, revision)), 0)
		f.must(err)
		data, err := io.ReadAll(body)
		f.must(errors.Join(err, body.Close()))
		f.Uploads.Add(f.stream.Key(f.label(revision, revision)), data)
		joined = append(joined, data...)
	}
	f.Uploads.Add(f.stream.Key(f.label(2, 6)), joined)

	var reads []string
	f.Stores[0].Store = storagetest.Break(f.Stores[0].Store, storagetest.Faults{Get: func(key string, _ int64) error {
		reads = append(reads, key)
		return storagetest.ErrInjected
	}})
	_, err := f.JoinYoung(t.Context(), f.list().Streams[0], "a", 0)
	if !errors.Is(err, storagetest.ErrInjected) || len(reads) != 1 || len(f.list().Streams[0].Objects) != 12 {
		t.Errorf("after reading %q, the store has %v: %v", reads, f.list().Streams[0].Objects, err)
	}
}

func TestSearchResultsFollowTheirChanges(t *testing.T) {
	f, ctx := newFixture(t, time.Hour), t.Context()
	f.fill("a", 2, 9)
	inA := f.In("a")
	before := inA.List(ctx, lines, 0).Streams[0] // so that no result displaces another one
	for _, last := range []int64{3, 4, 5} {
		f.must(inA.StoreSearchResult(ctx, before, Span{2, last}, f.time(last), last))
	}
	expect := func(store string, want ...int64) {
		t.Helper()
		var got []int64
		s := f.list().Streams[0].In(store)
		for _, o := range s.searches {
			var value int64
			f.must(f.ReadSearchResult(ctx, s, o, &value))
			got = append(got, value)
		}
		if !slices.Equal(got, want) {
			t.Errorf("store %s has the results %v, want %v", store, got, want)
		}
	}

	_, err := Retention{Listing: f.list(), Keep: Forever}.Copy(ctx, "b", false)
	f.must(err)
	expect("b", 5)

	_, err = Retention{Listing: inA.List(ctx, lines, 0), Keep: Forever}.Apply(ctx, false)
	f.must(err)
	expect("a", 4, 5)

	_, err = Retention{Listing: inA.List(ctx, lines, 0), Keep: time.Minute, Now: f.time(9),
		Backups: []catalog.Snapshot{f.backup(6), f.backup(9)}}.Apply(ctx, false)
	f.must(err)
	expect("a")
}

func TestUploadsAreBounded(t *testing.T) {
	var u Uploads
	for i := range 2 * maxUploads {
		u.Add(strings.Repeat("k", i), nil)
	}
	if len(u.objects) != maxUploads {
		t.Errorf("%d objects are kept", len(u.objects))
	}
	if u.Add("large", make([]byte, maxUploadBytes+1)); u.size != 0 {
		t.Errorf("%d bytes are kept", u.size)
	}
}

package dbfile

import (
	"bytes"
	"cmp"
	"math/rand/v2"
	"os"
	"reflect"
	"testing"

	"go.etcd.io/etcd/server/v3/storage/schema"
)

// outlineOf returns the outline of a file that grows in random steps. Its records have at most limit bytes.
func outlineOf(t testing.TB, data []byte, limit int) *outline {
	t.Helper()
	o, rnd := newOutline(limit), rand.New(rand.NewPCG(uint64(len(data)), 3))
	for written := 0; written < len(data); {
		written = min(len(data), written+1+rnd.IntN(1<<rnd.IntN(20)))
		for o.extend(bytes.NewReader(data[:written]), int64(written)) {
		}
	}
	if cap(o.records) > limit {
		t.Fatalf("the records have grown to %d bytes, above the limit of %d", cap(o.records), limit)
	}
	return o
}

// checkOutlined checks a database with an outline, which can be nil. Like CheckInChild, it returns no Index.
func checkOutlined(data []byte, o *outline, revision int64) (Report, error) {
	c := checker{opts: request{Unhashed: true, Revision: revision}, outline: o}
	r, _, err := c.check(data, hasTrailer(int64(len(data))))
	r.Index = nil
	return r, err
}

// sameOutlined fails if an outline of the whole database, or of its start, changes the result of the check.
func sameOutlined(t testing.TB, data []byte, revision int64) {
	t.Helper()
	want, wantErr := checkOutlined(data, nil, revision)
	for _, limit := range []int{1 + len(data), 1 + len(data)/40} {
		got, err := checkOutlined(data, outlineOf(t, data, limit), revision)
		if !reflect.DeepEqual(got, want) || !reflect.DeepEqual(err, wantErr) {
			t.Fatalf("with an outline of %d bytes: %+v, %v; without: %+v, %v", limit, got, err, want, wantErr)
		}
	}
}

func readFile(t testing.TB, path string) []byte {
	t.Helper()
	data, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	return data
}

// synthetic returns the result of writeSynthetic.
func synthetic(t testing.TB, size int64, valueSize int) []byte {
	t.Helper()
	path := tempFile(t, "db")
	writeSynthetic(t, path, size, valueSize, 0.3)
	return readFile(t, path)
}

// withoutKeyPages returns a copy of a database in which all pages of the key bucket are zeros.
func withoutKeyPages(t testing.TB, data []byte) []byte {
	t.Helper()
	p, all := openBuckets(t, data)
	others := append(bitmap(nil), p.reached...)
	if err := p.eachLeaf(all[string(schema.Key.Name())], ascending, func(page) error { return nil }); err != nil {
		t.Fatal(err)
	}
	data = bytes.Clone(data)
	for id := range p.pages {
		if p.reached.get(id) && !others.get(id) {
			clear(data[int(id)*p.pageSize:][:p.pageSize])
		}
	}
	return data
}

// TestOutlinedPagesAreNotReadAgain fails if a check needs a page of the key bucket that has left the kernel's cache.
func TestOutlinedPagesAreNotReadAgain(t *testing.T) {
	for name, data := range map[string][]byte{
		"leases, a compaction and free pages": sample(t, 900, true),
		"small values":                        synthetic(t, 4e6, 100),
		"overflow pages":                      synthetic(t, 4e6, 2000),
		"pages larger than one read":          synthetic(t, 25e6, 70_000),
		"values of 1 MB":                      synthetic(t, 12e6, 1_048_500),
	} {
		want, wantErr := checkOutlined(data, nil, 0)
		emptied := withoutKeyPages(t, data)
		got, err := checkOutlined(emptied, outlineOf(t, data, len(data)/2), 0)
		if err := cmp.Or(wantErr, err); err != nil || !reflect.DeepEqual(got, want) {
			t.Errorf("%s: %+v, %v; want %+v", name, got, err, want)
		}
		if _, err := checkOutlined(emptied, nil, 0); err == nil {
			t.Errorf("%s: the check passes without the pages and without an outline", name)
		}
		sameOutlined(t, data, want.Revision-3)
	}
}

// TestOutlineEndsAtAVeryLargePage fails if memory grows with a page, or if the cache loses a page without a record.
func TestOutlineEndsAtAVeryLargePage(t *testing.T) {
	path := tempFile(t, "db")
	s := newStore(t, path, storeDefaults)
	s.Put([]byte("large"), make([]byte, largestOutlined), 0)
	s.close()
	data := readFile(t, path)
	if o := outlineOf(t, data, len(data)); o.size() >= largestOutlined || cap(o.buffer) >= largestOutlined {
		t.Errorf("the outline covers %d bytes, with a buffer of %d", o.size(), cap(o.buffer))
	}
	sameOutlined(t, data, 0)
}

// TestOutlineHidesNoDamage changes bits in headers, elements and rows of a tree with three levels.
func TestOutlineHidesNoDamage(t *testing.T) {
	const size = 4096
	intact := synthetic(t, 1e6, 1000)
	used := [][]uint64{pagesOf(t, intact, flagBranch), pagesOf(t, intact, flagLeaf)}
	if len(used[0]) < 3 {
		t.Fatal("the test needs more branch pages")
	}
	rounds, rejected := 600, 0
	if testing.Short() {
		rounds = 60
	}
	for round := range rounds {
		rnd := rand.New(rand.NewPCG(uint64(round), 8))
		data, ids := bytes.Clone(intact), used[round%2]
		g := parseHeader(data[ids[rnd.IntN(len(ids))]*size:], size)
		changed := g.b[:pageHeaderSize+g.count*elementSize]
		if g.count > 0 && rnd.IntN(2) == 0 { // a key, and the start of its value
			start, keyEnd, end := g.claimedBounds(rnd.IntN(g.count))
			changed = g.b[start:min(end, keyEnd+8)]
		}
		changed[rnd.IntN(len(changed))] ^= 1 << rnd.IntN(8)
		sameOutlined(t, data, 0)
		if _, err := checkOutlined(data, nil, 0); err != nil {
			rejected++
		}
	}
	if rejected < rounds/2 || rejected == rounds {
		t.Errorf("%d of %d files were rejected: the test needs both kinds", rejected, rounds)
	}
}

// Package storagetest contains tests for stores. [Run] is the suite that every store must pass. [Break] makes a store
// fail, for tests of its callers. [StartS3] starts a real S3 server on loopback.
package storagetest

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/iotest"
	"time"

	"github.com/requorum/requorum/storage"
)

// Run checks that a store fulfills the contract of [storage.Store], and those of [storage.Confirmer] and
// [storage.Sweeper] if it implements them. open must return a new, empty store at each call.
func Run(t *testing.T, open func(t *testing.T) storage.Store) {
	for _, test := range []struct {
		name string
		run  func(*testing.T, storage.Store)
	}{
		{"PutGet", testPutGet},
		{"GetOffset", testGetOffset},
		{"Missing", testMissing},
		{"Keys", testKeys},
		{"ListOrder", testListOrder},
		{"ListFolder", testListFolder},
		{"ListMany", testListMany},
		{"ListStops", testListStops},
		{"Exists", testExists},
		{"ConcurrentPuts", testConcurrentPuts},
		{"ConcurrentUse", testConcurrentUse},
		{"Delete", testDelete},
		{"Large", testLarge},
		{"ReaderFails", testReaderFails},
		{"Cancel", testCancel},
		{"Confirm", testConfirm},
		{"Clock", testClock},
		{"Prefix", testPrefix},
		{"Probe", testProbe},
	} {
		t.Run(test.name, func(t *testing.T) { test.run(t, open(t)) })
	}
}

// Bytes returns n bytes that cannot be compressed. They depend only on n and seed.
func Bytes(n int, seed uint64) []byte {
	var s [32]byte
	s[0], s[1] = byte(seed), byte(n)
	b := make([]byte, n)
	_, _ = rand.NewChaCha8(s).Read(b) // never fails
	return b
}

// Put stores data under key. After an error, it ends the test.
func Put(t testing.TB, s storage.Store, key string, data []byte) storage.Object {
	t.Helper()
	o, err := s.Put(context.WithoutCancel(t.Context()), key, bytes.NewReader(data))
	if err != nil {
		t.Fatalf("put %q: %v", key, err)
	}
	return o
}

// Get returns the object under key, beginning at offset. After an error, it ends the test.
func Get(t testing.TB, s storage.Store, key string, offset int64) []byte {
	t.Helper()
	r, err := s.Get(context.WithoutCancel(t.Context()), key, offset)
	if err != nil {
		t.Fatalf("get %q from %d: %v", key, offset, err)
	}
	defer r.Close()
	b, err := io.ReadAll(r)
	if err != nil {
		t.Fatalf("get %q from %d: %v", key, offset, err)
	}
	return b
}

// Keys returns the keys that List yields. After an error, it ends the test.
func Keys(t testing.TB, s storage.Store, prefix, after string) []string {
	t.Helper()
	keys := []string{}
	for o, err := range s.List(context.WithoutCancel(t.Context()), prefix, after) {
		if err != nil {
			t.Fatalf("list %q after %q: %v", prefix, after, err)
		}
		keys = append(keys, o.Key)
	}
	return keys
}

func checkBytes(t *testing.T, name string, got, want []byte) {
	t.Helper()
	if !bytes.Equal(got, want) {
		t.Errorf("%s: got %d bytes that differ from the %d stored bytes", name, len(got), len(want))
	}
}

// checkEmpty fails the test if the store contains objects or unfinished uploads.
func checkEmpty(t *testing.T, s storage.Store) {
	t.Helper()
	if keys := Keys(t, s, "", ""); len(keys) > 0 {
		t.Errorf("the store is not empty: %q", keys)
	}
	for u, err := range storage.AsSweeper(s).Unfinished(t.Context(), "") {
		if err != nil {
			t.Fatal(err)
		}
		t.Errorf("an unfinished upload is left: %+v", u)
	}
}

func testPutGet(t *testing.T, s storage.Store) {
	for name, data := range map[string][]byte{"empty": {}, "one": {7}, "small": Bytes(300<<10+17, 1)} {
		key := "put/" + name
		o := Put(t, s, key, data)
		if o.Key != key || o.Size != int64(len(data)) {
			t.Errorf("Put returned key %q and size %d, want %q and %d", o.Key, o.Size, key, len(data))
		}
		checkBytes(t, name, Get(t, s, key, 0), data)
	}
	for o, err := range s.List(t.Context(), "put/one", "") {
		if err != nil {
			t.Fatal(err)
		}
		if o.Size != 1 || o.Modified.IsZero() {
			t.Errorf("listed as %+v, want size 1 and a time", o)
		}
	}
	// This reader returns only a part of the requested bytes, and io.EOF together with the last ones.
	data := Bytes(100_000, 2)
	slow := iotest.DataErrReader(iotest.HalfReader(bytes.NewReader(data)))
	if _, err := s.Put(t.Context(), "put/slowly", slow); err != nil {
		t.Fatal(err)
	}
	checkBytes(t, "from a slow reader", Get(t, s, "put/slowly", 0), data)
}

func testGetOffset(t *testing.T, s storage.Store) {
	data := Bytes(10_000, 3)
	Put(t, s, "a", data)
	Put(t, s, "nothing", nil)
	for _, offset := range []int64{0, 1, 4096, 9_999, 10_000, 10_001, 1 << 40} {
		checkBytes(t, fmt.Sprintf("from %d", offset), Get(t, s, "a", offset), data[min(offset, 10_000):])
	}
	checkBytes(t, "empty, from 0", Get(t, s, "nothing", 0), nil)
	checkBytes(t, "empty, from 5", Get(t, s, "nothing", 5), nil)
	if r, err := s.Get(t.Context(), "a", -1); err == nil {
		r.Close()
		t.Error("a negative offset was accepted")
	}
}

func testMissing(t *testing.T, s storage.Store) {
	Put(t, s, "dir/there", []byte("x"))
	for _, key := range []string{"gone", "dir", "dir/the", "dir/there2", "dir/there/below", "no/such/thing"} {
		if r, err := s.Get(t.Context(), key, 0); !errors.Is(err, fs.ErrNotExist) {
			if err == nil {
				r.Close()
			}
			t.Errorf("get of the missing %q: %v, want fs.ErrNotExist", key, err)
		}
		if err := s.Delete(t.Context(), key); err != nil {
			t.Errorf("delete of the missing %q: %v, want nil", key, err)
		}
	}
	if got := Keys(t, s, "", ""); !slices.Equal(got, []string{"dir/there"}) {
		t.Errorf("after deleting only missing keys, the store contains %q", got)
	}
	if got := Keys(t, s, "no/such", ""); len(got) > 0 {
		t.Errorf("a prefix without objects lists %q", got)
	}
}

func testKeys(t *testing.T, s storage.Store) {
	odd := []string{
		"plain", "with space", "plus+percent%41&amp;", "quotes'\"", "<xml>", "ünïcode/日本語/🗝", "a=b?c#d;e,f",
		"back\\slash",
		"star*[x]{y}", "tilde~", "-dash", "~$@!^()|`", "trailing.", "deep/1/2/3/4/5/6/7/8/9", strings.Repeat("l", 200),
	}
	for i, key := range odd {
		Put(t, s, key, []byte{byte(i)})
	}
	for i, key := range odd {
		checkBytes(t, key, Get(t, s, key, 0), []byte{byte(i)})
	}
	slices.Sort(odd)
	if got := Keys(t, s, "", ""); !slices.Equal(got, odd) {
		t.Errorf("listed\n%q, want\n%q", got, odd)
	}
	for _, key := range odd {
		if err := s.Delete(t.Context(), key); err != nil {
			t.Errorf("delete %q: %v", key, err)
		}
	}
	checkEmpty(t, s)

	for _, key := range []string{
		"", "/abs", "end/", "a//b", ".", "..", "../up", "a/../b", "a/.hidden", ".unfinished/x",
		"nul\x00", "new\nline", "bad\xffutf8", strings.Repeat("a/", 600) + "z", strings.Repeat("x", 300),
	} {
		if _, err := s.Put(t.Context(), key, strings.NewReader("x")); !errors.Is(err, storage.ErrKey) {
			t.Errorf("put of the key %.40q: %v, want ErrKey", key, err)
		}
	}
	checkEmpty(t, s)
}

func testListOrder(t *testing.T, s storage.Store) {
	// In a directory tree, these names have another order than as keys.
	keys := []string{
		"a-b", "a/b", "a/c/d", "a/c-d", "a0", "b", "c.d/e", "c/x", "c0/x", "B", "é",
		"snapshots/l2/x", "snapshots/l1/y", "snapshots/l1/x",
	}
	starts := append([]string{
		"", "a", "a/", "a/c", "a/c/", "a/c/d", "a/c/z", "c", "c/", "snapshots/l1", "snapshots/l1/x", "zzz", "\x7f",
	}, keys...)
	for _, key := range keys {
		Put(t, s, key, []byte(key))
	}
	slices.Sort(keys)
	for _, prefix := range []string{
		"", "a", "a/", "a/c", "a/c/", "c", "snapshots/", "snapshots/l1", "snapshots/l1/", "zz", "é",
	} {
		for _, after := range starts {
			want := []string{}
			for _, key := range keys {
				if strings.HasPrefix(key, prefix) && key > after {
					want = append(want, key)
				}
			}
			if got := Keys(t, s, prefix, after); !slices.Equal(got, want) {
				t.Errorf("list %q after %q: got %q, want %q", prefix, after, got, want)
			}
		}
	}
}

func testListFolder(t *testing.T, s storage.Store) {
	for _, key := range []string{"a-b", "a/b", "a/c/d", "a/c/e/f", "a/c-d", "a0", "c.d/e", "é f/x"} {
		Put(t, s, key, []byte(key))
	}
	for folder, want := range map[string][]string{
		"": {"a-b", "a/", "a0", "c.d/", "é f/"}, "a/": {"b", "c-d", "c/"}, "a/c/": {"d", "e/"}, "z/": nil,
	} {
		var got []string
		for name, err := range storage.ListFolder(t.Context(), s, folder) {
			if err != nil {
				t.Fatal(err)
			}
			got = append(got, name)
		}
		if !slices.Equal(got, want) {
			t.Errorf("folder %q: got %q, want %q", folder, got, want)
		}
	}
}

// manyKeys is more than one page of a list in S3, which has 1,000 keys.
const manyKeys = 1_120

func testListMany(t *testing.T, s storage.Store) {
	want := make([]string, manyKeys)
	var next sync.Mutex
	var wg sync.WaitGroup
	i := 0
	for range 8 {
		wg.Go(func() {
			for {
				next.Lock()
				n := i
				i++
				next.Unlock()
				if n >= manyKeys {
					return
				}
				want[n] = fmt.Sprintf("many/%02d/%04d", n%7, n)
				if _, err := s.Put(t.Context(), want[n], strings.NewReader(want[n])); err != nil {
					t.Errorf("put %s: %v", want[n], err)
					return
				}
			}
		})
	}
	wg.Wait()
	if t.Failed() {
		return
	}
	slices.Sort(want)
	for _, cut := range []int{0, 1, 555, manyKeys} {
		after := ""
		if cut > 0 {
			after = want[cut-1]
		}
		if got := Keys(t, s, "many/", after); !slices.Equal(got, want[cut:]) {
			t.Errorf("after %q: listed %d keys, want %d in order", after, len(got), manyKeys-cut)
		}
	}
}

func testListStops(t *testing.T, s storage.Store) {
	for _, key := range []string{"a/1", "a/2", "b/1"} {
		Put(t, s, key, nil)
	}
	n := 0
	for _, err := range s.List(t.Context(), "", "") {
		if err != nil {
			t.Fatal(err)
		}
		n++
		break
	}
	if n != 1 {
		t.Errorf("List yielded %d times, although the caller stopped after the first object", n)
	}
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	var last error
	for o, err := range s.List(ctx, "", "") {
		if last != nil {
			t.Error("List continued after an error")
		}
		if last = err; err == nil {
			t.Errorf("a cancelled List yielded %q", o.Key)
		}
	}
	if !errors.Is(last, context.Canceled) {
		t.Errorf("a cancelled List ended with %v", last)
	}
}

func testExists(t *testing.T, s storage.Store) {
	Put(t, s, "k", []byte("old"))
	for _, size := range []int{0, 3, 40 << 20} {
		_, err := s.Put(t.Context(), "k", bytes.NewReader(make([]byte, size)))
		if !errors.Is(err, storage.ErrExists) {
			t.Errorf("put of %d bytes over an object: %v, want ErrExists", size, err)
		}
		checkBytes(t, "after a rejected Put", Get(t, s, "k", 0), []byte("old"))
	}
	if _, err := s.Put(t.Context(), "k", strings.NewReader("old")); !errors.Is(err, storage.ErrExists) {
		t.Errorf("put of equal bytes: %v, want ErrExists", err)
	}
	if err := s.Delete(t.Context(), "k"); err != nil {
		t.Fatal(err)
	}
	checkEmpty(t, s)
	Put(t, s, "k", []byte("new"))
	checkBytes(t, "after delete and put", Get(t, s, "k", 0), []byte("new"))
}

func testConcurrentPuts(t *testing.T, s storage.Store) {
	const n = 8
	for _, size := range []int{10, 26 << 20} {
		key := fmt.Sprintf("race/%d", size)
		errs := make([]error, n)
		data := make([][]byte, n)
		writers := n
		if size > 1<<20 {
			writers = 2
		}
		start := make(chan struct{})
		var wg sync.WaitGroup
		for i := range writers {
			data[i] = Bytes(size, uint64(i))
			wg.Go(func() {
				<-start
				_, errs[i] = s.Put(t.Context(), key, bytes.NewReader(data[i]))
			})
		}
		close(start)
		wg.Wait()
		winner := -1
		for i, err := range errs[:writers] {
			switch {
			case err == nil && winner >= 0:
				t.Errorf("%s: two Puts succeeded", key)
			case err == nil:
				winner = i
			case !errors.Is(err, storage.ErrExists):
				t.Errorf("%s: %v, want ErrExists", key, err)
			}
		}
		if winner < 0 {
			t.Fatalf("%s: no Put succeeded", key)
		}
		checkBytes(t, "the object of the successful Put", Get(t, s, key, 0), data[winner])
		if err := s.Delete(t.Context(), key); err != nil {
			t.Fatal(err)
		}
	}
	checkEmpty(t, s)
}

// testConcurrentUse puts, reads, lists and deletes objects in one directory at the same time. One object stays, so that
// the directory always exists, because some S3 servers that store objects in directories need this.
func testConcurrentUse(t *testing.T, s storage.Store) {
	Put(t, s, "x/y/z/keep", nil)
	var wg sync.WaitGroup
	for i := range 4 {
		wg.Go(func() {
			key := fmt.Sprintf("x/y/z/%d", i)
			for n := range 10 {
				data := Bytes(100, uint64(n))
				if _, err := s.Put(t.Context(), key, bytes.NewReader(data)); err != nil {
					t.Errorf("put %s: %v", key, err)
					return
				}
				r, err := s.Get(t.Context(), key, 0)
				if err != nil {
					t.Errorf("get %s: %v", key, err)
					return
				}
				got, err := io.ReadAll(r)
				r.Close()
				if err != nil || !bytes.Equal(got, data) {
					t.Errorf("get %s: %d bytes, %v", key, len(got), err)
				}
				for _, err := range s.List(t.Context(), "x/", "") {
					if err != nil {
						t.Errorf("list: %v", err)
					}
				}
				if err := s.Delete(t.Context(), key); err != nil {
					t.Errorf("delete %s: %v", key, err)
				}
			}
		})
	}
	wg.Wait()
	if got := Keys(t, s, "", ""); !slices.Equal(got, []string{"x/y/z/keep"}) {
		t.Errorf("remaining keys %q, want only x/y/z/keep", got)
	}
}

func testDelete(t *testing.T, s storage.Store) {
	for _, key := range []string{"d", "d-1", "d2/x", "d2/y"} {
		Put(t, s, key, []byte(key))
	}
	for _, key := range []string{"d", "d2/x", "d", "d2/x"} { // each twice, so that the second call finds no object
		if err := s.Delete(t.Context(), key); err != nil {
			t.Errorf("delete %q: %v", key, err)
		}
	}
	if got, want := Keys(t, s, "", ""), []string{"d-1", "d2/y"}; !slices.Equal(got, want) {
		t.Errorf("remaining keys %q, want %q", got, want)
	}
	if _, err := s.Get(t.Context(), "d", 0); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("get of a deleted key: %v", err)
	}
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	if err := s.Delete(ctx, "d-1"); !errors.Is(err, context.Canceled) {
		t.Errorf("a cancelled delete: %v", err)
	}
	checkBytes(t, "after a cancelled delete", Get(t, s, "d-1", 0), []byte("d-1"))
}

// largeSize needs several parts in every multipart upload, and is not a multiple of a part.
const largeSize = 40<<20 + 12_345

func testLarge(t *testing.T, s storage.Store) {
	data := Bytes(largeSize, 4)
	// The reader returns at most 100 kB at a time, and hides its length, like a pipe.
	o, err := s.Put(t.Context(), "large/object", struct{ io.Reader }{&chunkReader{data, 100_000}})
	if err != nil {
		t.Fatal(err)
	}
	if o.Size != largeSize {
		t.Errorf("Put returned size %d, want %d", o.Size, largeSize)
	}
	checkBytes(t, "large", Get(t, s, "large/object", 0), data)
	checkBytes(t, "large from an offset", Get(t, s, "large/object", 33<<20+1), data[33<<20+1:])
	how, err := storage.Confirm(t.Context(), s, "large/object", newWant(data, o))
	if err != nil || how == "" {
		t.Errorf("confirm: %q, %v", how, err)
	}
	t.Logf("confirmed by %s", how)
	for u, err := range storage.AsSweeper(s).Unfinished(t.Context(), "") {
		t.Errorf("an unfinished upload is left after a successful Put: %+v, %v", u, err)
	}
}

// chunkReader returns at most max bytes from each Read.
type chunkReader struct {
	data []byte
	max  int
}

func (c *chunkReader) Read(p []byte) (int, error) {
	if len(c.data) == 0 {
		return 0, io.EOF
	}
	n := copy(p[:min(len(p), c.max)], c.data)
	c.data = c.data[n:]
	return n, nil
}

var errRead = errors.New("the source broke")

func testReaderFails(t *testing.T, s storage.Store) {
	for _, n := range []int{0, 1000, 30 << 20} {
		r := io.MultiReader(bytes.NewReader(Bytes(n, 5)), iotest.ErrReader(errRead))
		if _, err := s.Put(t.Context(), "broken/x", r); !errors.Is(err, errRead) {
			t.Errorf("a reader that failed after %d bytes: %v, want the error of the reader", n, err)
		}
		checkEmpty(t, s)
	}
	_, err := s.Put(t.Context(), "broken/x", iotest.ErrReader(io.ErrUnexpectedEOF))
	if !errors.Is(err, io.ErrUnexpectedEOF) {
		t.Errorf("a truncated reader: %v, want io.ErrUnexpectedEOF", err)
	}
	checkEmpty(t, s)
}

func testCancel(t *testing.T, s storage.Store) {
	for _, n := range []int{0, 1000, 30 << 20} {
		ctx, cancel := context.WithCancel(t.Context())
		r := io.MultiReader(bytes.NewReader(Bytes(n, 6)), readerFunc(func([]byte) (int, error) {
			cancel()
			return 0, nil
		}), bytes.NewReader(Bytes(30<<20, 7)))
		if _, err := s.Put(ctx, "cancelled/x", r); !errors.Is(err, context.Canceled) {
			t.Errorf("cancelled after %d bytes: %v", n, err)
		}
		cancel()
		checkEmpty(t, s)
	}
	// The reader cancels the context when it returns io.EOF. Put must still fail.
	ctx, cancel := context.WithCancel(t.Context())
	atEnd := readerFunc(func([]byte) (int, error) { cancel(); return 0, io.EOF })
	if _, err := s.Put(ctx, "cancelled/x", atEnd); !errors.Is(err, context.Canceled) {
		t.Errorf("cancelled at the end of the reader: %v", err)
	}
	checkEmpty(t, s)

	Put(t, s, "there", Bytes(8<<20, 8))
	ctx, cancel = context.WithCancel(t.Context())
	got, err := s.Get(ctx, "there", 0)
	if err != nil {
		t.Fatal(err)
	}
	defer got.Close()
	if _, err := io.ReadFull(got, make([]byte, 10)); err != nil {
		t.Fatal(err)
	}
	cancel()
	if _, err := io.Copy(io.Discard, got); !errors.Is(err, context.Canceled) {
		t.Errorf("read after the cancellation: %v", err)
	}
	if r, err := s.Get(ctx, "there", 0); !errors.Is(err, context.Canceled) {
		if err == nil {
			r.Close()
		}
		t.Errorf("get with an ended context: %v", err)
	}
}

type readerFunc func([]byte) (int, error)

func (f readerFunc) Read(p []byte) (int, error) { return f(p) }

// newWant returns what [storage.Confirm] must find for an object with this data.
func newWant(data []byte, o storage.Object) storage.Want {
	sum := sha256.Sum256(data)
	return storage.Want{Size: int64(len(data)), SHA256: hex.EncodeToString(sum[:]), Checksum: o.Checksum}
}

func testConfirm(t *testing.T, s storage.Store) {
	data := Bytes(5000, 9)
	good := newWant(data, Put(t, s, "c/good", data))
	if how, err := storage.Confirm(t.Context(), s, "c/good", good); err != nil || how == "" {
		t.Errorf("confirm: %q, %v", how, err)
	}
	unknown := good
	unknown.Checksum = ""
	if how, err := storage.Confirm(t.Context(), s, "c/good", unknown); err != nil || how == "" {
		t.Errorf("confirm without the store's checksum: %q, %v", how, err)
	}
	if _, err := storage.Confirm(t.Context(), s, "c/gone", good); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("confirm of a missing object: %v", err)
	}
	longer := Put(t, s, "c/longer", append(slices.Clip(data), 0))
	other := slices.Clone(data)
	other[2500] ^= 1
	flipped := Put(t, s, "c/flipped", other)
	for key, checksum := range map[string]string{"c/longer": longer.Checksum, "c/flipped": flipped.Checksum} {
		if how, err := storage.Confirm(t.Context(), s, key, good); !errors.Is(err, storage.ErrMismatch) {
			t.Errorf("confirm %s with the values of another object: %q, %v, want ErrMismatch", key, how, err)
		}
		if checksum != "" && checksum == good.Checksum {
			t.Errorf("%s has the same checksum as another object", key)
		}
	}
}

func testClock(t *testing.T, s storage.Store) {
	sweeper := storage.AsSweeper(s)
	before, err := sweeper.Now(t.Context())
	if errors.Is(err, errors.ErrUnsupported) {
		t.Skip("the store has no clock")
	}
	if err != nil {
		t.Fatal(err)
	}
	Put(t, s, "clock", []byte("x"))
	after, err := sweeper.Now(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	for o, err := range s.List(t.Context(), "", "") {
		if err != nil {
			t.Fatal(err)
		}
		if o.Key != "clock" {
			t.Errorf("Now left the object %q", o.Key)
		}
		const second = time.Second // the precision of HTTP dates
		if o.Modified.Before(before.Add(-second)) || o.Modified.After(after.Add(second)) {
			t.Errorf("modified %v, but the store's clock was at %v before and %v after", o.Modified, before, after)
		}
	}
}

func testPrefix(t *testing.T, s storage.Store) {
	inner := storage.Prefix(s, "etcd/dcs")
	Put(t, s, "etcd/dcs-2/other", []byte("x"))
	Put(t, s, "etcd/a", []byte("x"))
	data := []byte("data")
	o := Put(t, inner, "snapshots/1", data)
	if o.Key != "snapshots/1" {
		t.Errorf("put returned key %q", o.Key)
	}
	Put(t, inner, "a", data)
	for prefix, want := range map[string][]string{"": {"a", "snapshots/1"}, "s": {"snapshots/1"}} {
		if got := Keys(t, inner, prefix, ""); !slices.Equal(got, want) {
			t.Errorf("list %q: %q, want %q", prefix, got, want)
		}
	}
	if got := Keys(t, inner, "", "a"); !slices.Equal(got, []string{"snapshots/1"}) {
		t.Errorf("list after a: %q", got)
	}
	if how, err := storage.Confirm(t.Context(), inner, "snapshots/1", newWant(data, o)); err != nil {
		t.Errorf("confirm: %q, %v", how, err)
	}
	if err := inner.Delete(t.Context(), "a"); err != nil {
		t.Fatal(err)
	}
	got := Keys(t, s, "", "")
	wanted := []string{"etcd/a", "etcd/dcs-2/other", "etcd/dcs/snapshots/1"}
	slices.Sort(wanted)
	if !slices.Equal(got, wanted) {
		t.Errorf("without the prefix, the store contains %q, want %q", got, wanted)
	}
}

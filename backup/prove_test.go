package backup_test

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/requorum/requorum/backup"
	"github.com/requorum/requorum/internal/etcd"
	"github.com/requorum/requorum/internal/etcdtest"
	"github.com/requorum/requorum/internal/timeout"
	"github.com/requorum/requorum/storage"
	"github.com/requorum/requorum/storage/catalog"
	"github.com/requorum/requorum/storage/memory"
)

// changeValue changes a value in the database file of a member, as a faulty disk does. The file stays well-formed.
func changeValue(t *testing.T, m *etcdtest.Member, before, after string) {
	t.Helper()
	m.Stop(t)
	path := filepath.Join(m.DataDir, "member", "snap", "db")
	data, err := os.ReadFile(path)
	if err != nil || !bytes.Contains(data, []byte(before)) {
		t.Fatalf("%s lacks the value %q: %v", path, before, err)
	}
	if err := os.WriteFile(path, bytes.ReplaceAll(data, []byte(before), []byte(after)), 0o600); err != nil {
		t.Fatal(err)
	}
	m.Start(t)
	m.WaitHealthy(t)
}

// One of three members has a wrong value, and it is the only typed endpoint.
func TestWrongValueIsOutvoted(t *testing.T) {
	t.Parallel()
	for name, keys := range map[string]int{"small": 1, "large": 70} {
		t.Run(name, func(t *testing.T) {
			servers := etcdtest.StartCluster(t, etcdtest.Options{})
			admin := servers.Client(t)
			etcdtest.Put(t, admin, "/balance", "the right value")
			for i := range keys {
				etcdtest.Put(t, admin, fmt.Sprint("/fill/", i), strings.Repeat("x", 512<<10))
			}
			typed := servers.Members[0]
			b := newBed(t, servers)
			var ahead time.Duration
			take := func(members int, options ...func(*backup.TakeOptions)) (backup.Result, error) {
				t.Helper()
				b.awaitUsable(t, typed.ClientURL, members, keys > 1)
				o := b.options()
				o.Now = func() time.Time { return time.Now().Add(ahead) }
				for _, set := range options {
					set(&o)
				}
				return backup.Take(t.Context(), o)
			}

			first, err := take(3)
			if err != nil || first.Member.Name != typed.Name || len(first.Comparison.Agreed) < 2 || len(first.Alerts) > 0 {
				t.Fatalf("a healthy cluster: %+v, alerts %q, %v", first.Comparison, first.Alerts, err)
			}
			for _, ahead = range []time.Duration{time.Hour, 24 * time.Hour} {
				r, err := take(3)
				isDue := keys == 1 || ahead > time.Hour
				if err != nil || r.Comparison.Time.After(first.Comparison.Time) != isDue {
					t.Fatalf("%v after %+v: %+v, %v", ahead, first.Comparison, r.Comparison, err)
				}
			}

			wrong := []string{etcd.HexID(typed.ID(t))}
			changeValue(t, typed, "the right value", "the wrong value")
			for _, prove := range []bool{false, true} {
				r, err := take(3, func(o *backup.TakeOptions) { o.Prove = prove })
				if err != nil || r.HashKV != first.HashKV || r.Line != first.Line || len(r.Alerts) != 1 ||
					!slices.Equal(r.Comparison.Outvoted, wrong) {
					t.Fatalf("prove %v: hash %v in %s, want %v in %s; %+v, alerts %q, %v", prove, r.HashKV, r.Line,
						first.HashKV, first.Line, r.Comparison, r.Alerts, err)
				}
			}

			servers.Members[2].Stop(t)
			if _, err := take(2, proving); !errors.Is(err, backup.ErrVerify) {
				t.Errorf("a proof without a third member: %v", err)
			}
			if r, err := take(2); err != nil || r.Comparison.Failure == "" || len(r.Alerts) == 0 {
				t.Errorf("without a third member: %+v, alerts %q, %v", r.Comparison, r.Alerts, err)
			}
		})
	}
}

// A cluster is idle at the revision of its last compaction, for which its members remember their hashes.
func TestWrongValueAfterCompaction(t *testing.T) {
	t.Parallel()
	for _, version := range etcdtest.UsualVersions() {
		t.Run(version, func(t *testing.T) { testWrongValueAfterCompaction(t, version) })
	}
}

func testWrongValueAfterCompaction(t *testing.T, version string) {
	servers := etcdtest.StartCluster(t, etcdtest.Options{Version: version})
	admin, typed := servers.Client(t), servers.Members[0]
	etcdtest.Put(t, admin, "/balance", "the right value")
	etcdtest.Put(t, admin, "/gone", "x")
	last, err := admin.Delete(t.Context(), "/gone")
	if err != nil {
		t.Fatal(err)
	}
	if _, err := admin.Compact(t.Context(), last.Header.Revision, clientv3.WithCompactPhysical()); err != nil {
		t.Fatal(err)
	}
	b := newBed(t, servers)
	b.awaitUsable(t, typed.ClientURL, 3, false)
	first := b.take(t)
	if len(first.Comparison.Agreed) < 2 || len(first.Alerts) > 0 {
		t.Fatalf("a healthy cluster: %+v, alerts %q", first.Comparison, first.Alerts)
	}

	// A restart would empty the member's memory.
	file, err := os.OpenFile(filepath.Join(typed.DataDir, "member", "snap", "db"), os.O_RDWR, 0)
	if err != nil {
		t.Fatal(err)
	}
	defer file.Close()
	data, err := io.ReadAll(file)
	if err != nil {
		t.Fatal(err)
	}
	for _, at := range regexp.MustCompile("the right value").FindAllIndex(data, -1) {
		if _, err := file.WriteAt([]byte("the wrong value"), int64(at[0])); err != nil {
			t.Fatal(err)
		}
	}

	for _, prove := range []bool{false, true} {
		o := b.options()
		o.Prove = prove
		r, err := backup.Take(t.Context(), o)
		if err != nil || r.HashKV != first.HashKV || r.Line != first.Line || len(r.Alerts) != 1 ||
			!slices.Equal(r.Comparison.Outvoted, []string{etcd.HexID(typed.ID(t))}) {
			t.Fatalf("prove %v: hash %v in %s, want %v in %s; %+v, alerts %q, %v", prove, r.HashKV, r.Line,
				first.HashKV, first.Line, r.Comparison, r.Alerts, err)
		}
	}
	if err := b.client.DisarmCorrupt(t.Context()); !errors.Is(err, etcd.ErrNotProvenEqual) {
		t.Errorf("the members count as equal: %v", err)
	}
}

// awaitUsable gives the bed a client of one typed endpoint that can use so many members.
func (b *bed) awaitUsable(t *testing.T, typed string, members int, isLarge bool) {
	t.Helper()
	b.client = b.dial(t, etcd.Options{Endpoints: []string{typed}})
	for deadline := time.Now().Add(2 * time.Minute); ; time.Sleep(100 * time.Millisecond) {
		b.client.Follow(t.Context())
		all, _ := b.client.Status(t.Context())
		usable, rejected := etcd.Choose(all)
		if len(usable) == members && usable[0].Endpoint == typed && usable[0].IsLarge() == isLarge {
			return
		}
		if time.Now().After(deadline) {
			t.Fatalf("usable %+v, rejected %+v", usable, rejected)
		}
	}
}

// flipping is a proxy that changes one byte on its way to the client.
func flipping(t *testing.T, target string, at int64) string {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { l.Close() })
	go func() {
		for {
			client, err := l.Accept()
			if err != nil {
				return
			}
			server, err := net.Dial("tcp", target)
			if err != nil {
				client.Close()
				continue
			}
			go func() {
				defer client.Close()
				defer server.Close()
				_, _ = io.Copy(server, client)
			}()
			go func() {
				defer client.Close()
				defer server.Close()
				_, _ = io.Copy(client, &flipped{r: server, at: at})
			}()
		}
	}()
	return "http://" + l.Addr().String()
}

// A lateReader is a store that begins to read a database only after a while.
type lateReader struct{ storage.Store }

func (s lateReader) Put(ctx context.Context, key string, r io.Reader) (storage.Object, error) {
	if strings.Contains(key, "/db.") {
		if err := timeout.Sleep(ctx, 2*time.Second); err != nil {
			return storage.Object{}, err
		}
	}
	return s.Store.Put(ctx, key, r)
}

// The trailer reveals a stream that was damaged on its way; the next member's is taken. No member is blamed, also if
// the comparison with the others ends before the upload has reached the trailer.
func TestDamagedOnTheWay(t *testing.T) {
	servers := etcdtest.StartCluster(t, etcdtest.Options{})
	etcdtest.MustFill(t, servers.Client(t), etcdtest.FillOptions{Keys: 6000, ValueSize: 2000, Random: true})
	servers.WaitHealthy(t) // a follower that lags would be tried after the leader
	b := newBed(t, servers, lateReader{memory.New(time.Now)})
	var endpoints []string
	followers := map[string]bool{}
	for _, m := range servers.Followers(t) {
		followers[m.Name] = true
	}
	for _, m := range servers.Members {
		if followers[m.Name] {
			endpoints = append(endpoints, flipping(t, m.Addr(), 6<<20))
		} else {
			endpoints = append(endpoints, m.ClientURL)
		}
	}
	b.client = b.dial(t, etcd.Options{Endpoints: endpoints})
	r := b.take(t)
	if followers[r.Member.Name] || !strings.Contains(strings.Join(r.Warnings, "\n"), "could not be backed up") {
		t.Errorf("taken from %s, warnings %q", r.Member.Name, r.Warnings)
	}
	if len(r.Alerts) > 0 {
		t.Errorf("a member is blamed for the damage: %q", r.Alerts)
	}
	if v, err := b.verify(t, r.ID, backup.ScopeFull); err != nil || !v.OK {
		t.Errorf("%+v, %v", v, err)
	}
	if len(b.runs(t)) != 2 || r.SealedWarnings+len(r.Manifest.Warnings) != 2 {
		t.Errorf("%d records, warnings %q, of which the manifest has %q", len(b.runs(t)), r.Warnings, r.Manifest.Warnings)
	}
}

// The JSON of a result is a contract: the manifest, and beside it what only the run knows.
func TestResultJSON(t *testing.T) {
	r := backup.Result{
		Manifest: catalog.Manifest{ID: "b123", Revision: 7, Time: time.Unix(0, 0).UTC(), Warnings: []string{"early"}},
		Seconds:  map[string]float64{"stream": 1.5}, Stores: []string{"main"}, Warnings: []string{"early", "late"},
		Run: "r123",
	}
	text, err := json.Marshal(r)
	if err != nil {
		t.Fatal(err)
	}
	var got struct {
		ID       string             `json:"id"`
		Revision int64              `json:"revision"`
		Seconds  map[string]float64 `json:"seconds"`
		Stores   []string           `json:"stores"`
		Warnings []string           `json:"warnings"`
		Run      string             `json:"run"`
	}
	if err := json.Unmarshal(text, &got); err != nil {
		t.Fatal(err)
	}
	if got.ID != "b123" || got.Revision != 7 || got.Seconds["stream"] != 1.5 || len(got.Stores) != 1 ||
		len(got.Warnings) != 2 || got.Run != "r123" {
		t.Errorf("%s", text)
	}
}

package etcd_test

import (
	"context"
	"fmt"
	"net"
	"slices"
	"sync"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc"

	"github.com/requorum/requorum/internal/etcd"
	"github.com/requorum/requorum/internal/etcdtest"
)

// Scan narrows its requests in a range with many keys. It must still yield every key once.
func TestScanYieldsEveryKey(t *testing.T) {
	servers := etcdtest.StartCluster(t, etcdtest.Options{Members: 1})
	admin := servers.Client(t)
	for _, prefix := range []string{"/a/", "/a\xff\xff", "\xff\xff"} {
		etcdtest.MustFill(t, admin, etcdtest.FillOptions{Prefix: prefix, Keys: 5000, ValueSize: 8})
	}
	for _, key := range []string{"\x00", "/", "/a", "/a0", "/b", "\xff", "\xff\xff\xff"} {
		etcdtest.Put(t, admin, key, "")
	}
	c, err := etcd.Dial(etcd.Options{Endpoints: servers.Endpoints()})
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	rows := etcdtest.Rows(t, admin)
	for _, r := range [][2]string{{"", ""}, {"/a/", "/a0"}, {rows[70].Key, rows[9000].Key}, {"\xff", ""}, {"x", "y"}} {
		var want, got []string
		for _, row := range rows {
			if row.Key >= r[0] && (r[1] == "" || row.Key < r[1]) {
				want = append(want, row.Key)
			}
		}
		_, found, err := c.Scan(t.Context(), r[0], r[1])
		if err != nil {
			t.Fatal(err)
		}
		for kv, err := range found {
			if err != nil {
				t.Fatal(err)
			}
			got = append(got, string(kv.Key))
		}
		if !slices.Equal(got, want) {
			t.Errorf("%q: got %d keys, want %d", r, len(got), len(want))
		}
	}

	before := etcdtest.Put(t, admin, "/b", "")
	etcdtest.Put(t, admin, "\xff\xff\xff\xff", "")
	revision, found, err := c.ScanWith(t.Context(), "", "", etcd.ScanOptions{Revision: before, MaxKeys: 1000})
	if err != nil {
		t.Fatal(err)
	}
	n := 0
	for _, err := range found {
		if n++; err != nil {
			t.Fatal(err)
		}
	}
	if revision != before || n != len(rows) {
		t.Errorf("got %d keys at revision %d, want %d at %d", n, revision, len(rows), before)
	}
}

// rangeServer serves keys from memory, and records what the requests cost.
type rangeServer struct {
	pb.UnimplementedKVServer
	keys []*mvccpb.KeyValue // in key order
	lags bool               // only a linearizable request finds the revision

	mu             sync.Mutex
	linearizable   int // requests
	counted        int // keys in all requested ranges
	largest, total int // bytes of values in one response, and in all responses
}

// add appends n keys, which share the memory of their value.
func (s *rangeServer) add(n, valueSize int) {
	value := make([]byte, valueSize)
	for range n {
		s.keys = append(s.keys, &mvccpb.KeyValue{Key: fmt.Appendf(nil, "/%05d", len(s.keys)), Value: value})
	}
}

func (s *rangeServer) Range(_ context.Context, r *pb.RangeRequest) (*pb.RangeResponse, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !r.Serializable {
		s.linearizable++
	} else if s.lags {
		return nil, rpctypes.ErrGRPCFutureRev
	}
	page, size := &pb.RangeResponse{Header: &pb.ResponseHeader{Revision: 7}}, 0
	for _, kv := range s.keys {
		if key, end := string(kv.Key), string(r.RangeEnd); key < string(r.Key) || end != "\x00" && key >= end {
			continue
		}
		page.Count++
		if page.More = page.Count > r.Limit; !page.More {
			page.Kvs, size = append(page.Kvs, kv), size+len(kv.Value)
		}
	}
	s.counted += int(page.Count)
	s.largest, s.total = max(s.largest, size), s.total+size
	return page, nil
}

// scan starts the server, scans all keys, and stops the server.
func (s *rangeServer) scan(t *testing.T, o etcd.ScanOptions) {
	t.Helper()
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	server := grpc.NewServer(grpc.WaitForHandlers(true))
	pb.RegisterKVServer(server, s)
	var serving sync.WaitGroup
	serving.Go(func() { _ = server.Serve(listener) })
	defer serving.Wait()
	defer server.Stop()
	c, err := etcd.Dial(etcd.Options{Endpoints: []string{listener.Addr().String()}, DialTimeout: time.Minute})
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	_, found, err := c.ScanWith(t.Context(), "", "", o)
	if err != nil {
		t.Fatal(err)
	}
	n := 0
	for _, err := range found {
		if err != nil {
			t.Fatal(err)
		}
		n++
	}
	if n != len(s.keys) {
		t.Fatalf("got %d keys, want %d", n, len(s.keys))
	}
}

// etcd counts the keys of each requested range. With ranges up to the last key, its work would be quadratic.
func TestScanNarrowsRanges(t *testing.T) {
	const keys = 25_600
	for _, prefix := range []string{"", "/a/long/prefix/that/all/keys/share/"} {
		for _, maxKeys := range []int64{0, 500} {
			var s rangeServer
			for i := range keys {
				s.keys = append(s.keys, &mvccpb.KeyValue{Key: append([]byte(prefix), byte(i/100), byte(i%100))})
			}
			s.scan(t, etcd.ScanOptions{MaxKeys: maxKeys})
			if times := s.counted / keys; times > 20 {
				t.Errorf("prefix %q, MaxKeys %d: the server has counted each key %d times", prefix, maxKeys, times)
			}
		}
	}
}

// Small values do not show that large ones follow. The server must neither build one huge response, nor many that the
// client rejects.
func TestScanBoundsResponses(t *testing.T) {
	for _, small := range []int{100, 1024} {
		var s rangeServer
		s.add(small, 10)
		s.add(100, 1<<20)
		s.scan(t, etcd.ScanOptions{})
		largest, rejected := s.largest>>20, s.total>>20-100
		t.Logf("after %d small keys: largest response %d MiB, rejected %d MiB", small, largest, rejected)
		if largest > 64 || rejected > 100 {
			t.Error("want at most 64 MiB in a response, and 100 MiB in rejected ones")
		}
	}
}

func TestScanAsksTheQuorumOnce(t *testing.T) {
	var s rangeServer
	s.add(200, 10)
	if s.scan(t, etcd.ScanOptions{}); s.linearizable != 1 {
		t.Errorf("got %d linearizable requests, want only the first", s.linearizable)
	}
}

// A scan can continue on a member that has not applied its revision yet. It must still yield every key.
func TestScanWaitsForLaggingMember(t *testing.T) {
	s := rangeServer{lags: true}
	s.add(200, 10)
	s.scan(t, etcd.ScanOptions{})
}

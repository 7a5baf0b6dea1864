package capture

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
	"google.golang.org/grpc/test/bufconn"

	"github.com/requorum/requorum/internal/etcd"
	"github.com/requorum/requorum/internal/etcdtest"
	"github.com/requorum/requorum/internal/timeout"
)

// A fakeCluster has the faults that real servers show only rarely. Its two members answer gRPC in memory, so that
// tests can use the clock of synctest. Capture chooses member 0 first.
type fakeCluster struct {
	members []*fakeMember

	mu         sync.Mutex
	id         uint64
	history    [][]*mvccpb.Event // by revision
	compacted  int64
	watches    []*pb.WatchCreateRequest
	leasesFail bool
	leaseDelay time.Duration
}

type fakeMember struct {
	pb.UnimplementedKVServer
	pb.UnimplementedWatchServer
	pb.UnimplementedLeaseServer
	pb.UnimplementedMaintenanceServer
	*fakeCluster
	number   uint64
	listener *bufconn.Listener

	isLearner, isCutOff, isSilent bool
	// once replaces the next answer with events. A nil answer breaks the stream.
	once func(*pb.WatchResponse) []*pb.WatchResponse
}

func newFakeCluster(t *testing.T) *fakeCluster {
	f := &fakeCluster{id: 0xa, history: make([][]*mvccpb.Event, 2)}
	for i := range uint64(2) {
		m, server := &fakeMember{fakeCluster: f, number: i + 1, listener: bufconn.Listen(64 << 10)}, grpc.NewServer()
		pb.RegisterKVServer(server, m)
		pb.RegisterWatchServer(server, m)
		pb.RegisterLeaseServer(server, m)
		pb.RegisterMaintenanceServer(server, m)
		go func() { _ = server.Serve(m.listener) }() // it ends with Stop
		t.Cleanup(server.Stop)
		f.members = append(f.members, m)
	}
	return f
}

func (f *fakeCluster) connect() (*etcd.Client, error) {
	names := []string{"127.0.0.1:1", "127.0.0.1:2"}
	dial := func(ctx context.Context, name string) (net.Conn, error) {
		return etcdtest.DialInMemory(ctx, f.members[slices.Index(names, name)].listener)
	}
	return etcd.Dial(etcd.Options{Endpoints: names, Dial: dial})
}

// locked runs a function while no request is answered.
func (f *fakeCluster) locked(run func()) {
	f.mu.Lock()
	defer f.mu.Unlock()
	run()
}

func (f *fakeCluster) revision() int64 { return int64(len(f.history) - 1) }

// commit adds a revision. The caller holds mu.
func (f *fakeCluster) commit(events ...*mvccpb.Event) {
	for _, e := range events {
		e.Kv.ModRevision = f.revision() + 1
	}
	f.history = append(f.history, events)
}

// commitMany adds n revisions. The caller holds mu.
func (f *fakeCluster) commitMany(n int) {
	for range n {
		f.commit(put(fmt.Sprint(f.revision()), 0))
	}
}

func (f *fakeCluster) write(n int) { f.locked(func() { f.commitMany(n) }) }

func put(key string, lease int64) *mvccpb.Event {
	return &mvccpb.Event{Kv: &mvccpb.KeyValue{Key: []byte(key), Value: []byte("value"), Lease: lease}}
}

func deletion(key string) *mvccpb.Event {
	return &mvccpb.Event{Type: mvccpb.DELETE, Kv: &mvccpb.KeyValue{Key: []byte(key)}}
}

func (m *fakeMember) header() *pb.ResponseHeader {
	return &pb.ResponseHeader{ClusterId: m.id, MemberId: m.number, Revision: m.revision()}
}

func (m *fakeMember) Status(context.Context, *pb.StatusRequest) (*pb.StatusResponse, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	return &pb.StatusResponse{Header: m.header(), Leader: 2, IsLearner: m.isLearner}, nil
}

func (m *fakeMember) Range(_ context.Context, r *pb.RangeRequest) (*pb.RangeResponse, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	switch {
	case m.isCutOff && !r.Serializable:
		return nil, rpctypes.ErrGRPCTimeout
	case r.Revision > 0 && r.Revision < m.compacted:
		return nil, rpctypes.ErrGRPCCompacted
	}
	return &pb.RangeResponse{Header: m.header()}, nil
}

// LeaseTimeToLive answers that each lease was granted for as many seconds as its id.
func (m *fakeMember) LeaseTimeToLive(ctx context.Context, r *pb.LeaseTimeToLiveRequest) (
	*pb.LeaseTimeToLiveResponse, error,
) {
	var delay time.Duration
	m.locked(func() { delay = m.leaseDelay })
	if delay > 0 { // see etcdtest.DialInMemory about timers that fire at once
		if err := timeout.Sleep(ctx, delay); err != nil {
			return nil, err
		}
	}

	m.mu.Lock()
	defer m.mu.Unlock()
	if m.leasesFail {
		return nil, rpctypes.ErrGRPCNoLeader
	}
	return &pb.LeaseTimeToLiveResponse{TTL: 1, GrantedTTL: r.ID}, nil
}

func (m *fakeMember) Watch(stream pb.Watch_WatchServer) error {
	request, err := stream.Recv()
	if err != nil {
		return err
	}
	m.locked(func() { m.watches = append(m.watches, request.GetCreateRequest()) })
	for next := request.GetCreateRequest().StartRevision; timeout.Sleep(stream.Context(), 100*time.Millisecond) == nil; {
		for _, answer := range m.answers(&next) {
			if answer == nil || stream.Send(answer) != nil {
				return rpctypes.ErrGRPCStopped
			}
		}
	}
	return nil
}

// answers returns up to 1,000 revisions. Like an old server, it omits the deletions of the compacted revision.
func (m *fakeMember) answers(next *int64) []*pb.WatchResponse {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.isSilent || m.isCutOff || m.isLearner || *next > m.revision() {
		return nil
	}
	answer := &pb.WatchResponse{Header: m.header()}
	if *next < m.compacted {
		answer.Canceled, answer.CompactRevision = true, m.compacted
		return []*pb.WatchResponse{answer}
	}
	for last := min(*next+999, m.revision()); *next <= last; *next++ {
		for _, e := range m.history[*next] {
			if e.Type == mvccpb.PUT || *next != m.compacted {
				answer.Events = append(answer.Events, e)
			}
		}
	}
	if once := m.once; once != nil {
		m.once = nil
		return once(answer)
	}
	return []*pb.WatchResponse{answer}
}

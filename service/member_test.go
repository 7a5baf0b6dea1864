package service

import (
	"context"
	"crypto/sha256"
	"errors"
	"net"
	"os"
	"path/filepath"
	"sync/atomic"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc"
	"google.golang.org/grpc/test/bufconn"

	"github.com/requorum/requorum/internal/dbfile"
	"github.com/requorum/requorum/internal/etcd"
	"github.com/requorum/requorum/internal/etcdtest"
	"github.com/requorum/requorum/internal/timeout"
	"github.com/requorum/requorum/storage/catalog"
)

func TestMain(m *testing.M) {
	dbfile.RunChild()
	os.Exit(m.Run())
}

// A simulatedMember is a cluster that answers in memory, for the clock of synctest. Its one key is written regularly.
type simulatedMember struct {
	pb.UnimplementedKVServer
	pb.UnimplementedWatchServer
	pb.UnimplementedClusterServer
	pb.UnimplementedMaintenanceServer
	began    time.Time
	every    time.Duration
	dir      string
	listener *bufconn.Listener
	restores atomic.Int64 // each changes the cluster id, and raises the revision
}

const memberURL = "http://127.0.0.1:1" // only a name

func newSimulatedMember(t *testing.T, every time.Duration) *simulatedMember {
	m := &simulatedMember{began: time.Now(), every: every, dir: etcdtest.MemoryDir(t), listener: bufconn.Listen(4 << 10)}
	server := grpc.NewServer()
	pb.RegisterKVServer(server, m)
	pb.RegisterWatchServer(server, m)
	pb.RegisterClusterServer(server, m)
	pb.RegisterMaintenanceServer(server, m)
	go func() { _ = server.Serve(m.listener) }() // it ends with Stop
	t.Cleanup(server.Stop)
	return m
}

func (m *simulatedMember) connect([]string) (*etcd.Client, error) {
	dial := func(ctx context.Context, _ string) (net.Conn, error) { return etcdtest.DialInMemory(ctx, m.listener) }
	return etcd.Dial(etcd.Options{Endpoints: []string{memberURL}, Dial: dial})
}

func (m *simulatedMember) revision() int64 {
	return 2 + int64(time.Since(m.began)/m.every) + m.restores.Load()*catalog.RestoreRaise
}

func (m *simulatedMember) header() *pb.ResponseHeader {
	return &pb.ResponseHeader{ClusterId: 0xa + uint64(m.restores.Load()), MemberId: 1, Revision: m.revision(),
		RaftTerm: 2}
}

func writeAt(revision int64) *mvccpb.Event {
	return &mvccpb.Event{Kv: &mvccpb.KeyValue{Key: []byte("key"), Value: []byte("value"), CreateRevision: 2,
		ModRevision: revision, Version: revision - 1}}
}

func (m *simulatedMember) Status(context.Context, *pb.StatusRequest) (*pb.StatusResponse, error) {
	index := uint64(m.revision())
	return &pb.StatusResponse{Header: m.header(), Leader: 1, Version: "3.6.0", RaftTerm: 2, RaftIndex: index,
		RaftAppliedIndex: index, DbSize: 32 << 10, DbSizeInUse: 32 << 10}, nil
}

func (m *simulatedMember) Alarm(context.Context, *pb.AlarmRequest) (*pb.AlarmResponse, error) {
	return &pb.AlarmResponse{Header: m.header()}, nil
}

func (m *simulatedMember) MemberList(context.Context, *pb.MemberListRequest) (*pb.MemberListResponse, error) {
	return &pb.MemberListResponse{Header: m.header(),
		Members: []*pb.Member{{ID: 1, Name: "one", PeerURLs: []string{memberURL}, ClientURLs: []string{memberURL}}}}, nil
}

func (m *simulatedMember) HashKV(context.Context, *pb.HashKVRequest) (*pb.HashKVResponse, error) {
	return nil, rpctypes.ErrGRPCCompacted
}

func (m *simulatedMember) Range(_ context.Context, r *pb.RangeRequest) (*pb.RangeResponse, error) {
	revision := r.Revision
	if revision == 0 {
		revision = m.revision()
	}
	return &pb.RangeResponse{Header: m.header(), Count: 1, Kvs: []*mvccpb.KeyValue{writeAt(revision).Kv}}, nil
}

func (m *simulatedMember) Watch(stream pb.Watch_WatchServer) error {
	request, err := stream.Recv()
	for next := request.GetCreateRequest().GetStartRevision(); err == nil; next++ {
		due := m.began.Add(time.Duration(next-2) * m.every)
		if err = timeout.Sleep(stream.Context(), time.Until(due)); err == nil {
			err = stream.Send(&pb.WatchResponse{Header: m.header(), Events: []*mvccpb.Event{writeAt(next)}})
		}
	}
	return err
}

// Snapshot sends a database that is compacted at its revision.
func (m *simulatedMember) Snapshot(_ *pb.SnapshotRequest, stream pb.Maintenance_SnapshotServer) error {
	file, err := os.Create(filepath.Join(m.dir, "db"))
	if err != nil {
		return err
	}
	defer file.Close()
	db, err := dbfile.Append(file)
	if err != nil {
		return err
	}
	revision := m.revision()
	row, err := dbfile.RowOf(nil, writeAt(revision))
	err = errors.Join(err, db.Add(revision, row, false), db.Compact(revision), db.Close())
	data, readErr := os.ReadFile(file.Name())
	sum := sha256.Sum256(data)
	return errors.Join(err, readErr, stream.Send(&pb.SnapshotResponse{Blob: data}),
		stream.Send(&pb.SnapshotResponse{Blob: sum[:]}))
}

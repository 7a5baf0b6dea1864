package dbfile

import (
	"context"
	"maps"
	"slices"

	"google.golang.org/protobuf/proto"

	"go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
	"go.etcd.io/raft/v3/raftpb"
)

// ReadLogKeys returns the selected keys that the write-ahead log in dir has written and not removed, in key order. They
// show which programs use a cluster whose database is lost. They are no exact state, because no request is judged: a
// transaction counts with all its puts, and without its deletions. isComplete reports that the log has every write.
func ReadLogKeys(ctx context.Context, dir string, selected Select) (
	keys []*mvccpb.KeyValue, isComplete bool, err error,
) {
	written := writtenKeys{}
	r := &logReader{visit: func(e *raftpb.Entry) {
		var request etcdserverpb.InternalRaftRequest
		if e.GetType() == raftpb.EntryNormal && proto.Unmarshal(e.Data, &request) == nil { // else it is of API v2
			written.apply(&request, selected)
		}
	}}
	if _, err := readLog(ctx, dir, r); err != nil {
		return nil, false, err
	}
	for _, key := range slices.Sorted(maps.Keys(written)) {
		keys = append(keys, written[key])
	}
	return keys, r.IsComplete && r.Damage == "", nil
}

// writtenKeys has the last write to each key.
type writtenKeys map[string]*mvccpb.KeyValue

func (w writtenKeys) apply(request *etcdserverpb.InternalRaftRequest, selected Select) {
	for _, put := range append(putsOf(request.GetTxn()), request.GetPut()) {
		if key := string(put.GetKey()); selected.Matches(key) {
			w[key] = &mvccpb.KeyValue{Key: put.GetKey(), Value: put.GetValue(), Lease: put.GetLease()}
		}
	}
	if lease := request.GetLeaseRevoke().GetID(); lease != 0 {
		maps.DeleteFunc(w, func(_ string, kv *mvccpb.KeyValue) bool { return kv.Lease == lease })
	}
	first, end := string(request.GetDeleteRange().GetKey()), string(request.GetDeleteRange().GetRangeEnd())
	if delete(w, first); end != "" {
		maps.DeleteFunc(w, func(key string, _ *mvccpb.KeyValue) bool { return key >= first && (key < end || end == "\x00") })
	}
}

package capture

import (
	"context"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"golang.org/x/sync/semaphore"
	"google.golang.org/protobuf/proto"
)

// The bounds of a watchBuffer.
const (
	bufferBytes     = 1 << 20 // as sent; decoded events take up to ten times as much
	bufferResponses = 8192
)

// A watchBuffer takes the responses of a watch while the session waits for its disk or for the TTL of a lease.
// Otherwise etcd would keep them back, and they would be lost with the cluster.
type watchBuffer struct {
	responses chan bufferedResponse
	room      *semaphore.Weighted
}

// A bufferedResponse is a response, with the room that it takes.
type bufferedResponse struct {
	response *pb.WatchResponse
	size     int64
}

func newWatchBuffer() watchBuffer {
	return watchBuffer{responses: make(chan bufferedResponse, bufferResponses), room: semaphore.NewWeighted(bufferBytes)}
}

// put waits for room, and adds a response. It returns false if ctx ends before.
func (b watchBuffer) put(ctx context.Context, response *pb.WatchResponse) bool {
	size := min(int64(proto.Size(response)), bufferBytes)
	return b.room.Acquire(ctx, size) == nil && send(ctx, b.responses, bufferedResponse{response, size})
}

// take frees the room of a response that was received from b.responses, and returns it.
func (b watchBuffer) take(r bufferedResponse) *pb.WatchResponse {
	b.room.Release(r.size)
	return r.response
}

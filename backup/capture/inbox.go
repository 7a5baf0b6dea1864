package capture

import (
	"context"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"golang.org/x/sync/semaphore"
	"google.golang.org/protobuf/proto"
)

// The bounds of an inbox.
const (
	inboxBytes   = 1 << 20 // as sent; decoded events take up to ten times as much
	inboxAnswers = 8192
)

// An inbox takes the answers of a watch while the session waits for its disk or for the TTL of a lease. Otherwise etcd
// would keep them back, and they would be lost with the cluster.
type inbox struct {
	letters chan letter
	room    *semaphore.Weighted
}

// A letter is an answer, with the room that it takes.
type letter struct {
	answer *pb.WatchResponse
	size   int64
}

func newInbox() inbox {
	return inbox{letters: make(chan letter, inboxAnswers), room: semaphore.NewWeighted(inboxBytes)}
}

// put waits for room, and adds an answer. It returns false if ctx ends before.
func (in inbox) put(ctx context.Context, answer *pb.WatchResponse) bool {
	size := min(int64(proto.Size(answer)), inboxBytes)
	return in.room.Acquire(ctx, size) == nil && send(ctx, in.letters, letter{answer, size})
}

// open frees the room of a letter that was received, and returns its answer.
func (in inbox) open(l letter) *pb.WatchResponse {
	in.room.Release(l.size)
	return l.answer
}

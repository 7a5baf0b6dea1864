package etcd

import (
	"context"
	"fmt"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
	"google.golang.org/grpc"

	"github.com/requorum/requorum/internal/message"
)

// Hash is a HashKV: the checksum of a member's rows up to Revision, after a compaction at CompactRevision. Two hashes
// are comparable only if both revisions are equal.
type Hash struct {
	Hash            uint32
	CompactRevision int64
	Revision        int64
}

// HashKV returns the hash of the member at endpoint up to revision. 0 means the current revision. The only timeout is
// that of ctx. With authentication, HashKV needs the root role.
//
// The member cannot write while it computes the hash, about 1.3 s per GB. So call HashKV rarely, and for a follower.
// The errors [ErrCompacted] and [ErrFutureRevision] mean that the member cannot compute this hash.
func (c *Client) HashKV(ctx context.Context, endpoint string, revision int64) (Hash, error) {
	e, err := c.endpoint(endpoint)
	if err != nil {
		return Hash{}, err
	}
	var answer *pb.HashKVResponse
	err = c.call(ctx, e, opHashKV, 0, func(ctx context.Context) (err error) {
		answer, err = pb.NewMaintenanceClient(e.conn).HashKV(ctx, &pb.HashKVRequest{Revision: revision})
		return err
	})
	if err != nil {
		return Hash{}, err
	}
	h := Hash{Hash: answer.Hash, CompactRevision: answer.CompactRevision, Revision: answer.HashRevision}
	if h.Revision == 0 { // before etcd 3.6
		h.Revision = revision
		if revision == 0 {
			h.Revision = answer.GetHeader().GetRevision()
		}
	}
	return h, nil
}

// ComputeHash is [Client.HashKV] for a hash of the data that the member has now. m is its status from a moment ago.
//
// For the revision of a compaction, etcd returns the hash that it computed during this compaction, and so hides later
// damage. An idle cluster can stay at that revision. A request for the current revision always reads the database.
func (c *Client) ComputeHash(ctx context.Context, m MemberStatus, revision int64) (Hash, error) {
	if isIdle := m.Revision == revision; isIdle {
		current, err := c.HashKV(ctx, m.Endpoint, 0)
		if err != nil || current.Revision == revision {
			return current, err
		}
		if current.CompactRevision >= revision {
			return Hash{}, fmt.Errorf("%w: at revision %d", ErrCompacted, current.CompactRevision)
		}
	}
	return c.HashKV(ctx, m.Endpoint, revision)
}

// Comparison is the result of [Hash.Compare].
type Comparison int

const (
	Incomparable Comparison = iota // the hashes cover different rows
	Equal
	Different
)

func (c Comparison) String() string {
	switch c {
	case Equal:
		return "equal"
	case Different:
		return "different"
	}
	return "not comparable"
}

// Compare compares two hashes and returns the result with a reason for a person. If revision is one of the last
// compacted revisions, a member can return a hash from its cache with an older CompactRevision. Such a hash is valid,
// too.
func (h Hash) Compare(other Hash) (Comparison, string) {
	switch {
	case h.Revision != other.Revision:
		return Incomparable, fmt.Sprintf("one covers revisions up to %d, the other up to %d",
			h.Revision, other.Revision)
	case h.CompactRevision != other.CompactRevision:
		return Incomparable, fmt.Sprintf("one is compacted at %d, the other at %d",
			h.CompactRevision, other.CompactRevision)
	case h.Hash != other.Hash:
		return Different, fmt.Sprintf("%08x against %08x at revision %d, compacted at %d",
			h.Hash, other.Hash, h.Revision, h.CompactRevision)
	}
	return Equal, message.DescribeHash(h.Hash, h.Revision, h.CompactRevision)
}

// CountKeys returns the number of keys of the member at endpoint. With authentication, it needs the right to read all.
func (c *Client) CountKeys(ctx context.Context, endpoint string) (keys int64, err error) {
	return c.countKeys(ctx, endpoint, 0, c.options.DialTimeout)
}

// CountKeysAt is like [Client.CountKeys], at a revision. It waits longer, because millions of keys take seconds.
func (c *Client) CountKeysAt(ctx context.Context, endpoint string, revision int64) (keys int64, err error) {
	return c.countKeys(ctx, endpoint, revision, c.options.DialTimeout+time.Minute)
}

func (c *Client) countKeys(ctx context.Context, endpoint string, revision int64, limit time.Duration) (
	keys int64, err error) {
	e, err := c.endpoint(endpoint)
	if err != nil {
		return 0, err
	}
	all := &pb.RangeRequest{Key: []byte{0}, RangeEnd: []byte{0}, CountOnly: true, Serializable: true, Revision: revision}
	err = c.call(ctx, e, "count of keys", limit, func(ctx context.Context) error {
		answer, err := pb.NewKVClient(e.conn).Range(ctx, all)
		keys = answer.GetCount()
		return err
	})
	return keys, err
}

// ListKeys returns the keys of the member at endpoint that were created up to a revision, without values, in one
// request. It returns [ErrFutureRevision] if the member is behind this revision.
func (c *Client) ListKeys(ctx context.Context, endpoint string, created int64) (keys []*mvccpb.KeyValue, err error) {
	e, err := c.endpoint(endpoint)
	if err != nil {
		return nil, err
	}
	all := &pb.RangeRequest{Key: []byte{0}, RangeEnd: []byte{0}, KeysOnly: true, Serializable: true,
		MaxCreateRevision: created}
	err = c.call(ctx, e, "list of keys", c.options.DialTimeout, func(ctx context.Context) error {
		answer, err := pb.NewKVClient(e.conn).Range(ctx, all, grpc.MaxCallRecvMsgSize(SmallDatabase))
		if err == nil && answer.GetHeader().GetRevision() < created {
			return ErrFutureRevision
		}
		keys = answer.GetKvs()
		return err
	})
	return keys, err
}

// AuthRevision returns the number that rises with each change of a user or a role, or 0 if the member at endpoint does
// not tell it. It reads the metrics, so unlike [Client.AuthStatus] it writes nothing to the raft log.
func (c *Client) AuthRevision(ctx context.Context, endpoint string) uint64 {
	e, err := c.endpoint(endpoint)
	if err != nil {
		return 0
	}
	ctx, cancel := context.WithTimeout(ctx, c.options.DialTimeout)
	defer cancel()
	return uint64(max(0, e.metrics(ctx)["etcd_debugging_auth_revision"]))
}

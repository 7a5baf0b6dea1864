package etcd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"iter"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
	clientv3 "go.etcd.io/etcd/client/v3"
	"google.golang.org/grpc"
)

// Limits of a request of Scan.
const (
	// etcd limits a response only by its number of keys, and the keys before do not show how large the next values are.
	// So scanKeys bounds the memory of the server: 96 MiB with the largest values that etcd accepts by default.
	scanKeys = 64
	// After large values, Scan asks for about scanBytes. This bounds the memory of the client, where gRPC keeps each
	// response three times: as frames, as one buffer, and decoded.
	scanBytes = 2 << 20
	// etcd counts all keys of the requested range, whatever the limit. Scan narrows a range with more keys than this,
	// unless they fill only scanPages responses.
	scanCounted = 2000
	scanPages   = 4
)

// Scan reads the keys from from up to to, without to, in key order and at one revision, which it returns. If to is
// empty, there is no upper limit. In contrast to [Client.Get], it keeps only a part of the keys in memory. The sequence
// ends after an error. It can be used once.
func (c *Client) Scan(ctx context.Context, from, to string) (int64, iter.Seq2[*mvccpb.KeyValue, error], error) {
	return c.ScanWith(ctx, from, to, ScanOptions{})
}

// ScanOptions configure [Client.ScanWith].
type ScanOptions struct {
	Revision int64 // 0 means the current one
	// MaxKeys is the most keys in one response. More than the default are faster, but the server needs memory for as
	// many of the largest values.
	MaxKeys int64
}

// ScanWith is [Client.Scan] with options.
func (c *Client) ScanWith(ctx context.Context, from, to string, o ScanOptions) (int64,
	iter.Seq2[*mvccpb.KeyValue, error], error) {
	const unlimited = "\x00"
	from, to = max(from, "\x00"), max(to, unlimited)
	maxKeys := cmp.Or(o.MaxKeys, scanKeys)
	request := &pb.RangeRequest{Key: []byte(from), RangeEnd: []byte(to), Limit: min(scanKeys, maxKeys),
		Revision: o.Revision}
	page, err := c.readRange(ctx, request)
	if err != nil {
		return 0, nil, err
	}
	// A revision is the same on every member that has it, so the later requests need no round trip to the quorum.
	request.Revision, request.Serializable = cmp.Or(o.Revision, page.Header.Revision), true
	return request.Revision, func(yield func(*mvccpb.KeyValue, error) bool) {
		depth := 0       // a request covers the keys that share so many bytes with its first key
		hadMore := false // the response before this one
		for {
			size := int64(1)
			for _, kv := range page.Kvs {
				size += int64(len(kv.Key) + len(kv.Value))
				if !yield(kv, nil) {
					return
				}
			}
			next, n := string(request.RangeEnd), int64(len(page.Kvs))
			switch {
			case page.More && n > 0:
				next = string(page.Kvs[n-1].Key) + "\x00"
				// The limit at most doubles, because the server also builds each response that readRange rejects.
				request.Limit = min(maxKeys, 2*n, max(1, n*scanBytes/size))
				if page.Count > max(scanCounted, scanPages*maxKeys) {
					// All the way to the prefix of this response would often be too narrow.
					depth += max(1, (sharedBytes(page.Kvs[0].Key, page.Kvs[n-1].Key)-depth)/3)
				}
			case next == to:
				return
			case hadMore || 2*n >= scanKeys: // the next range of this depth is likely to be as full
				depth = min(depth, len(next))
			default:
				depth = max(0, min(depth, len(next))-1)
			}
			hadMore = page.More
			end := clientv3.GetPrefixRangeEnd(next[:min(depth, len(next))])
			if end == unlimited || to != unlimited && end > to {
				end = to
			}
			request.Key, request.RangeEnd = []byte(next), []byte(end)
			if page, err = c.readRange(ctx, request); err != nil {
				yield(nil, err)
				return
			}
		}
	}, nil
}

// sharedBytes returns the length of the common prefix of two keys.
func sharedBytes(a, b []byte) (n int) {
	for n < min(len(a), len(b)) && a[n] == b[n] {
		n++
	}
	return n
}

// GetKey returns one key, or nil if it does not exist. It needs the right to read only this key.
func (c *Client) GetKey(ctx context.Context, key string) (*mvccpb.KeyValue, error) {
	answer, err := c.readRange(ctx, &pb.RangeRequest{Key: []byte(key)})
	if err != nil || len(answer.Kvs) == 0 {
		return nil, err
	}
	return answer.Kvs[0], nil
}

// readRange returns a response of at most twice scanBytes, or with one key. It can lower the limit of the request,
// and make the request linearizable.
func (c *Client) readRange(ctx context.Context, request *pb.RangeRequest) (answer *pb.RangeResponse, err error) {
	for {
		var options []grpc.CallOption
		if request.Limit > 1 {
			options = append(options, grpc.MaxCallRecvMsgSize(2*scanBytes))
		}
		err = c.callAny(ctx, fmt.Sprintf("read keys at %q", request.Key), func(ctx context.Context, e *endpoint) error {
			answer, err = pb.NewKVClient(e.conn).Range(ctx, request, options...)
			return err
		})
		switch {
		case request.Limit > 1 && errors.Is(err, ErrTooLarge):
			request.Limit = max(1, request.Limit/8)
		case request.Serializable && errors.Is(err, ErrFutureRevision):
			request.Serializable = false // another member took over, and must catch up first
		default:
			return answer, err
		}
	}
}

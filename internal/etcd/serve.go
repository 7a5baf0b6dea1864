package etcd

import (
	"bytes"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
)

// Probe writes its key below probePrefix. If a probe is interrupted, etcd removes the key after probeTTL seconds.
const (
	probePrefix = "requorum/probe/"
	probeTTL    = 30
)

// MemberHealth is the result of [Client.Health] for one endpoint.
type MemberHealth struct {
	Endpoint string
	OK       bool
	Took     time.Duration
	Err      error // nil if OK
}

// Health sends a linearizable read to all endpoints at the same time and returns the results in the order of the
// endpoints. A member can respond only if it has a quorum. A denied permission counts as healthy, because it needs a
// quorum, too.
func (c *Client) Health(ctx context.Context) []MemberHealth {
	out := make([]MemberHealth, len(c.endpoints))
	c.eachEndpoint(func(i int, e *endpoint) {
		start := time.Now()
		err := c.read(ctx, e)
		out[i] = MemberHealth{Endpoint: e.name, OK: err == nil, Took: time.Since(start), Err: err}
	})
	return out
}

// read makes a linearizable read at one endpoint.
func (c *Client) read(ctx context.Context, e *endpoint) error {
	return c.call(ctx, e, "linearizable read", c.options.DialTimeout, func(ctx context.Context) error {
		read := func() error {
			_, err := pb.NewKVClient(e.conn).Range(forQuorum(ctx), &pb.RangeRequest{Key: []byte("health"), CountOnly: true})
			return rpctypes.Error(err)
		}
		err := read()
		if errors.Is(err, rpctypes.ErrLeaderChanged) { // an election ended during the read
			err = read()
		}
		if errors.Is(err, rpctypes.ErrPermissionDenied) {
			return nil
		}
		return err
	})
}

// Probe proves that the cluster accepts writes, and returns the revision of the write. It writes a key below
// "requorum/probe/" and reads the key from every endpoint. The key has a lease of 30 s, which Probe revokes at the end
// to remove the key.
func (c *Client) Probe(ctx context.Context) (revision int64, err error) {
	key, value := []byte(probePrefix+rand.Text()), []byte(rand.Text())
	var lease int64
	err = c.callAny(ctx, "lease grant", func(ctx context.Context, e *endpoint) error {
		answer, err := pb.NewLeaseClient(e.conn).LeaseGrant(ctx, &pb.LeaseGrantRequest{TTL: probeTTL})
		lease = answer.GetID()
		return err
	})
	if err != nil {
		return 0, err
	}
	defer func() {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), c.options.DialTimeout)
		defer cancel()
		revokeErr := c.callAny(ctx, "lease revoke", func(ctx context.Context, e *endpoint) error {
			_, err := pb.NewLeaseClient(e.conn).LeaseRevoke(ctx, &pb.LeaseRevokeRequest{ID: lease})
			// an earlier attempt succeeded without a response
			if errors.Is(rpctypes.Error(err), rpctypes.ErrLeaseNotFound) {
				return nil
			}
			return err
		})
		err = errors.Join(err, revokeErr)
	}()
	err = c.callAny(ctx, "write of a probe key", func(ctx context.Context, e *endpoint) error {
		answer, err := pb.NewKVClient(e.conn).Put(ctx, &pb.PutRequest{Key: key, Value: value, Lease: lease})
		revision = answer.GetHeader().GetRevision()
		return err
	})
	if err != nil {
		return 0, err
	}
	errs := make([]error, len(c.endpoints))
	c.eachEndpoint(func(i int, e *endpoint) {
		errs[i] = c.call(ctx, e, "read of a probe key", c.options.DialTimeout, func(ctx context.Context) error {
			answer, err := pb.NewKVClient(e.conn).Range(ctx, &pb.RangeRequest{Key: key})
			if err != nil {
				return err
			}
			if len(answer.Kvs) != 1 || !bytes.Equal(answer.Kvs[0].Value, value) {
				return &Error{
					Op: "read of a probe key", Endpoint: e.name,
					What: fmt.Sprintf("the key written at revision %d is not what this member reads", revision),
				}
			}
			return nil
		})
	})
	return revision, errors.Join(errs...)
}

// Get returns the keys that begin with prefix, in key order and at one revision. "" means all keys.
func (c *Client) Get(ctx context.Context, prefix string) ([]*mvccpb.KeyValue, error) {
	_, found, err := c.Scan(ctx, prefix, clientv3.GetPrefixRangeEnd(prefix))
	if err != nil {
		return nil, err
	}
	var out []*mvccpb.KeyValue
	for kv, err := range found {
		if err != nil {
			return nil, err
		}
		out = append(out, kv)
	}
	return out, nil
}

// Swap is a write that requires a certain revision of its key.
type Swap struct {
	Key         string
	Value       []byte // nil removes the key
	ModRevision int64  // current revision of the key; 0 means that the key must not exist
	Lease       int64  // of the new value; 0 means none
	// EmptyPrefix, if set, extends a ModRevision of 0 to all keys that begin with it.
	EmptyPrefix string
}

// Swap applies all swaps in one transaction. If a key has another revision than required, Swap applies none and returns
// false. If a lease has ended, the error is [rpctypes.ErrLeaseNotFound]. After other errors, it is unknown whether the
// swaps were applied. repeated reports that an earlier attempt had no response, and may have applied them.
func (c *Client) Swap(ctx context.Context, swaps ...Swap) (ok, repeated bool, err error) {
	attempts := 0
	request := &pb.TxnRequest{}
	for _, s := range swaps {
		compare := &pb.Compare{
			Key: []byte(s.Key), Result: pb.Compare_EQUAL, Target: pb.Compare_MOD,
			TargetUnion: &pb.Compare_ModRevision{ModRevision: s.ModRevision},
		}
		if s.EmptyPrefix != "" {
			compare.Key, compare.RangeEnd = []byte(s.EmptyPrefix), []byte(clientv3.GetPrefixRangeEnd(s.EmptyPrefix))
		}
		request.Compare = append(request.Compare, compare)
		op := &pb.RequestOp{Request: &pb.RequestOp_RequestPut{
			RequestPut: &pb.PutRequest{Key: []byte(s.Key), Value: s.Value, Lease: s.Lease},
		}}
		if s.Value == nil {
			op.Request = &pb.RequestOp_RequestDeleteRange{
				RequestDeleteRange: &pb.DeleteRangeRequest{Key: []byte(s.Key)},
			}
		}
		request.Success = append(request.Success, op)
	}
	err = c.callAny(ctx, fmt.Sprintf("change of %d keys", len(swaps)), func(ctx context.Context, e *endpoint) error {
		answer, err := pb.NewKVClient(e.conn).Txn(ctx, request)
		ok, attempts = answer.GetSucceeded(), attempts+1
		return err
	})
	return ok && err == nil, attempts > 1, err
}

// TimeToLive returns the remaining and the granted TTL of a lease in seconds. If the lease does not exist, it returns
// -1 and 0.
func (c *Client) TimeToLive(ctx context.Context, lease int64) (ttl, granted int64, err error) {
	err = c.callAny(ctx, fmt.Sprintf("lease %x", lease), func(ctx context.Context, e *endpoint) error {
		answer, err := pb.NewLeaseClient(e.conn).LeaseTimeToLive(ctx, &pb.LeaseTimeToLiveRequest{ID: lease})
		if errors.Is(rpctypes.Error(err), rpctypes.ErrLeaseNotFound) {
			ttl, granted = -1, 0
			return nil
		}
		ttl, granted = answer.GetTTL(), answer.GetGrantedTTL()
		return err
	})
	return ttl, granted, err
}

// Alarms returns the active alarms of the cluster. It needs a quorum. [Client.Status] also returns alarms without one.
func (c *Client) Alarms(ctx context.Context) ([]Alarm, error) {
	var out []Alarm
	err := c.callAny(ctx, "alarms", func(ctx context.Context, e *endpoint) error {
		out = nil
		answer, err := pb.NewMaintenanceClient(e.conn).Alarm(ctx, &pb.AlarmRequest{Action: pb.AlarmRequest_GET})
		for _, a := range answer.GetAlarms() {
			out = append(out, Alarm{MemberID: a.MemberID, Type: a.Alarm.String()})
		}
		return err
	})
	return out, err
}

package etcd

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"iter"
	"slices"
	"strings"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
	"golang.org/x/sync/errgroup"
	"google.golang.org/grpc"
)

const (
	// SmallDatabase is the size in bytes up to which a member is asked for a hash although its cluster accepts writes.
	// The hash then stalls the member for about 40 ms, less than half of etcd's heartbeat interval.
	SmallDatabase = 32 << 20

	catchUpWait = 5 * time.Second  // for a member to apply what the cluster has committed
	hashWait    = 20 * time.Second // for a hash
	keysAtOnce  = 16
)

// A Difference is how the data of a cluster's members differs. The zero value means that no difference was found.
type Difference struct {
	What string // the members with their revisions or hashes, for a person
	// Outvoted are the members whose data differs from that of a majority. It is empty if no majority agrees.
	Outvoted []MemberStatus
	// Agreed are the members that are not outvoted, and have the hash of another member. It is empty without hashes.
	Agreed []MemberStatus
	Hash   Hash // of Agreed
}

// IsLarge reports whether a hash would stall the writers of the member for too long; see [SmallDatabase].
func (s MemberStatus) IsLarge() bool { return s.DBSizeInUse > SmallDatabase }

// Outvotes reports whether a majority has other data than the member with this id.
func (d Difference) Outvotes(id uint64) bool {
	return slices.ContainsFunc(d.Outvoted, func(s MemberStatus) bool { return s.MemberID == id })
}

// Serving returns the status of the voting members after a linearizable read, each member once. So each has applied
// everything that was committed before the call. all is a result of [Client.Status]. Members that do not catch up
// within seconds are left out, and all members if the endpoints belong to several clusters.
func (c *Client) Serving(ctx context.Context, all []MemberStatus) (serving []MemberStatus) {
	if MixedClusters(all) != "" {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, catchUpWait)
	defer cancel()
	after := make([]MemberStatus, len(c.endpoints))
	c.eachEndpoint(func(i int, e *endpoint) {
		j := slices.IndexFunc(all, func(s MemberStatus) bool { return s.Endpoint == e.name })
		if j >= 0 && all[j].Err == nil && !all[j].IsLearner && all[j].Leader != 0 && c.read(ctx, e) == nil {
			after[i] = c.status(ctx, e)
			after[i].Name = all[j].Name
		}
	})
	for _, s := range after {
		known := slices.ContainsFunc(serving, func(o MemberStatus) bool { return o.MemberID == s.MemberID })
		if s.Endpoint != "" && s.Err == nil && !known {
			serving = append(serving, s)
		}
	}
	return serving
}

// CompareRevisions finds members that have applied the same raft entries and have other revisions. all is a result of
// [Client.Status]. A member that only lags is no difference, and neither is what cannot be asked.
func (c *Client) CompareRevisions(ctx context.Context, all []MemberStatus) Difference {
	answered := slices.DeleteFunc(slices.Clone(all), func(s MemberStatus) bool { return s.Err != nil })
	if !slices.ContainsFunc(answered, func(s MemberStatus) bool { return s.Revision != answered[0].Revision }) {
		return Difference{}
	}
	return c.vote(ctx, c.contents(ctx, all))
}

// CompareData is CompareRevisions, and also compares hashes if that harms no client: the databases are small, or a
// CORRUPT alarm has stopped all writes.
func (c *Client) CompareData(ctx context.Context, all []MemberStatus) Difference {
	large := slices.ContainsFunc(all, MemberStatus.IsLarge)
	if len(all) < 2 || large && !slices.ContainsFunc(all, MemberStatus.KnowsCorruption) {
		return c.CompareRevisions(ctx, all)
	}
	members := c.contents(ctx, all)
	if len(members) < 2 {
		return Difference{}
	}
	common := members[0].Revision
	for _, m := range members {
		common = min(common, m.Revision)
	}
	hashing, cancel := context.WithTimeout(ctx, hashWait)
	defer cancel()
	c.eachEndpoint(func(_ int, e *endpoint) {
		for i := range members {
			if m := &members[i]; m.Endpoint == e.name {
				m.hash, _ = c.ComputeHash(hashing, m.before, common) // the zero hash differs from no other
			}
		}
	})
	d := c.vote(ctx, members)
	for _, m := range members {
		agrees := func(o content) bool { return o.MemberID != m.MemberID && o.hash == m.hash }
		if m.hash != (Hash{}) && !d.Outvotes(m.MemberID) && slices.ContainsFunc(members, agrees) {
			d.Agreed, d.Hash = append(d.Agreed, m.MemberStatus), m.hash
		}
	}
	return d
}

// AskMajority lets the next requests go to a member that is not outvoted, and returns how the members differ.
func (c *Client) AskMajority(ctx context.Context) Difference {
	all, _ := c.Status(ctx) // the next request reports the end of ctx
	d := c.CompareData(ctx, all)
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, s := range all {
		if d.What != "" && s.Err == nil && !d.Outvotes(s.MemberID) {
			c.first = slices.Index(c.Endpoints(), s.Endpoint)
		}
	}
	return d
}

// CompareKeys returns one of the keys that members have with other values at one revision, or "". Unlike a hash, it
// works with any size and with rights to only these keys. What cannot be read is no difference.
func (c *Client) CompareKeys(ctx context.Context, keys []string) (differing string) {
	all, _ := c.Status(ctx)
	serving := c.Serving(ctx, all)
	if len(serving) < 2 {
		return ""
	}
	common := slices.MinFunc(serving, func(a, b MemberStatus) int { return cmp.Compare(a.Revision, b.Revision) }).Revision
	group, ctx := errgroup.WithContext(ctx)
	group.SetLimit(keysAtOnce)
	for _, key := range keys {
		group.Go(func() error {
			if ctx.Err() == nil && c.differsIn(ctx, serving, key, common) {
				return errors.New(key)
			}
			return nil
		})
	}
	if err := group.Wait(); err != nil {
		return err.Error()
	}
	return ""
}

func (c *Client) differsIn(ctx context.Context, members []MemberStatus, key string, revision int64) bool {
	var first *pb.RangeResponse
	for _, m := range members {
		var answer *pb.RangeResponse
		e, err := c.endpoint(m.Endpoint)
		if err == nil {
			err = c.call(ctx, e, "read", c.options.DialTimeout, func(ctx context.Context) (err error) {
				answer, err = pb.NewKVClient(e.conn).Range(ctx,
					&pb.RangeRequest{Key: []byte(key), Revision: revision, Serializable: true},
					grpc.MaxCallRecvMsgSize(SmallDatabase))
				return err
			})
		}
		if err != nil {
			continue
		}
		if first = cmp.Or(first, answer); !slices.EqualFunc(first.Kvs, answer.Kvs, func(a, b *mvccpb.KeyValue) bool {
			return a.ModRevision == b.ModRevision && bytes.Equal(a.Value, b.Value)
		}) {
			return true
		}
	}
	return false
}

// KnowsCorruption reports whether the member knows a CORRUPT alarm, about any member.
func (s MemberStatus) KnowsCorruption() bool {
	return slices.ContainsFunc(s.Alarms, func(a Alarm) bool { return a.Type == AlarmCorrupt })
}

// content is what is known of the data of a member that serves.
type content struct {
	MemberStatus              // after a linearizable read
	before       MemberStatus // before the reads of all members
	hash         Hash         // or zero
}

func (c *Client) contents(ctx context.Context, all []MemberStatus) (members []content) {
	for _, s := range c.Serving(ctx, all) {
		i := slices.IndexFunc(all, func(o MemberStatus) bool { return o.Endpoint == s.Endpoint })
		members = append(members, content{MemberStatus: s, before: all[i]})
	}
	return members
}

// differs reports whether two members have other data. Revision and raft index of one status are not read at the same
// moment, so they prove nothing while clients write. But after a linearizable read, a member must have every revision
// that another member had before.
func (m content) differs(o content) bool {
	hashes, _ := m.hash.Compare(o.hash)
	return m.Revision < o.before.Revision || o.Revision < m.before.Revision || hashes == Different
}

func (c *Client) vote(ctx context.Context, members []content) Difference {
	if !anyDiffer(members) {
		return Difference{}
	}
	list, _ := c.memberList(ctx, c.endpoints[slices.IndexFunc(c.endpoints, func(e *endpoint) bool {
		return e.name == members[0].Endpoint
	})]) // without the list, the members that serve are counted
	list = slices.DeleteFunc(list, func(m Member) bool { return m.IsLearner })
	return vote(members, max(len(list), len(members)))
}

func anyDiffer(members []content) bool {
	return slices.ContainsFunc(members, func(m content) bool { return slices.ContainsFunc(members, m.differs) })
}

// vote returns the difference between members of a cluster with so many voters. Members that lack committed raft
// entries of another member have restarted empty, and have no vote against it.
func vote(members []content, voters int) (d Difference) {
	majority := voters/2 + 1
	var found []string
	var rest []content
	for _, m := range members {
		text := fmt.Sprintf("%s has revision %d", m.Label(), m.Revision)
		if m.hash != (Hash{}) && !slices.ContainsFunc(members, func(o content) bool { return o.Revision != m.Revision }) {
			text += fmt.Sprintf(" with hash %08x", m.hash.Hash)
		}
		found = append(found, text)
		against := 0
		for _, o := range members {
			if m.differs(o) && o.RaftIndex >= m.before.RaftIndex {
				against++
			}
		}
		if against >= majority {
			d.Outvoted = append(d.Outvoted, m.MemberStatus)
		} else {
			rest = append(rest, m)
		}
	}
	if d.What = strings.Join(found, ", "); len(rest) < majority || anyDiffer(rest) {
		d.Outvoted = nil
	}
	return d
}

// A KeyList is keys that were read from a cluster, in the form in which agents read the keys of a backup.
type KeyList []*mvccpb.KeyValue

// Keys returns the keys with a prefix, in the order of the list.
func (l KeyList) Keys(prefix string) iter.Seq[*mvccpb.KeyValue] {
	return func(yield func(*mvccpb.KeyValue) bool) {
		for _, kv := range l {
			if strings.HasPrefix(string(kv.Key), prefix) && !yield(kv) {
				return
			}
		}
	}
}

// Lease knows no lease.
func (KeyList) Lease(int64) (ttl int64, ok bool) { return 0, false }

// Revision returns 0, because the list does not know it.
func (KeyList) Revision() int64 { return 0 }

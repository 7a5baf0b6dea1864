package dbfile

import (
	"crypto/sha256"
	"encoding/binary"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"hash"
	"strconv"

	"google.golang.org/protobuf/proto"

	"go.etcd.io/etcd/api/v3/authpb"
	"go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/server/v3/lease/leasepb"
	"go.etcd.io/etcd/server/v3/storage/schema"
)

// This file reads all buckets except the key bucket. Names and formats are those of server/storage/schema.

// metaBucket is the content of the meta bucket.
type metaBucket struct {
	scheduled, finished   int64 // revisions of the compaction markers, -1 if they are missing
	consistentIndex, term uint64
	storageVersion        string
}

// compactRevision returns the compacted revision of a server that starts on the file. Such a server immediately
// continues a scheduled compaction.
func (m metaBucket) compactRevision() int64 { return max(m.scheduled, m.finished) }

// eachRow calls row for every row of a bucket, in key order. A missing bucket has no rows. eachRow removes the bucket
// from buckets, because every page can be visited only once.
func (p *pages) eachRow(buckets map[string]bucket, name []byte, row func(k, v []byte) error) error {
	b, ok := buckets[string(name)]
	if !ok {
		return nil
	}
	delete(buckets, string(name))
	return p.eachLeaf(b, ascending, func(g page) error {
		for i := range g.count {
			k, v, _ := g.element(i)
			if err := row(k, v); err != nil {
				return &CheckError{Stage: StageRows, Err: fmt.Errorf("bucket %s, key %q: %w", name, k, err)}
			}
		}
		return nil
	})
}

func (p *pages) readMetaBucket(buckets map[string]bucket) (metaBucket, error) {
	m := metaBucket{scheduled: -1, finished: -1}
	err := p.eachRow(buckets, schema.Meta.Name(), func(k, v []byte) (err error) {
		switch string(k) {
		case string(schema.ScheduledCompactKeyName):
			m.scheduled, err = parseMarker(v)
		case string(schema.FinishedCompactKeyName):
			m.finished, err = parseMarker(v)
		case string(schema.MetaConsistentIndexKeyName):
			m.consistentIndex, err = parseUint64(v)
		case string(schema.MetaTermKeyName):
			m.term, err = parseUint64(v)
		case string(schema.MetaStorageVersionName):
			m.storageVersion = string(v)
		}
		return err
	})
	return m, err
}

func parseMarker(b []byte) (int64, error) {
	k, err := parseRowKey(b)
	return k.main, err
}

func parseUint64(b []byte) (uint64, error) {
	if len(b) != 8 {
		return 0, fmt.Errorf("%d bytes where 8 are expected", len(b))
	}
	return binary.BigEndian.Uint64(b), nil
}

// lease is a row of the lease bucket.
type lease struct {
	ID, TTL      int64
	RemainingTTL int64 `json:",omitempty"`
}

func parseLease(k, v []byte) (lease, error) {
	id, err := parseUint64(k)
	if err != nil {
		return lease{}, err
	}
	var l leasepb.Lease
	if err := proto.Unmarshal(v, &l); err != nil {
		return lease{}, err
	}
	if l.ID != int64(id) {
		return lease{}, fmt.Errorf("holds lease %016x", l.ID)
	}
	return lease{ID: l.ID, TTL: l.TTL, RemainingTTL: l.RemainingTTL}, nil
}

// bucketHash computes a sha256 over whole buckets. For each bucket, it hashes the byte 'b' and the name, then for each
// row in key order the byte 'r', the key and the value. The length of every name, key and value is hashed before it, as
// a big-endian uint32. A missing bucket gives the same hash as an empty one.
type bucketHash struct{ w hash.Hash }

func newBucketHash() bucketHash { return bucketHash{w: sha256.New()} }

func (h bucketHash) addBucket(name []byte) {
	h.w.Write([]byte{'b'})
	h.addBytes(name)
}

func (h bucketHash) addRow(k, v []byte) {
	h.w.Write([]byte{'r'})
	h.addBytes(k)
	h.addBytes(v)
}

func (h bucketHash) addBytes(b []byte) {
	h.w.Write(binary.BigEndian.AppendUint32(nil, uint32(len(b))))
	h.w.Write(b)
}

func (h bucketHash) hex() string { return hex.EncodeToString(h.w.Sum(nil)) }

// readSmallBuckets reads all remaining buckets, fills r from the known ones, and checks the structure of the others.
func (p *pages) readSmallBuckets(buckets map[string]bucket, r *Report, addLease func(lease)) error {
	leases := newBucketHash()
	leases.addBucket(schema.Lease.Name())
	err := p.eachRow(buckets, schema.Lease.Name(), func(k, v []byte) error {
		row, err := parseLease(k, v)
		if err != nil {
			return err
		}
		leases.addRow(k, v)
		r.Leases++
		addLease(row)
		return nil
	})
	if err != nil {
		return err
	}
	r.LeaseHash = leases.hex()

	if err := p.readAuth(buckets, r); err != nil {
		return err
	}

	err = p.eachRow(buckets, schema.Alarm.Name(), func(k, _ []byte) error {
		a, err := parseAlarm(k)
		r.Alarms = append(r.Alarms, a)
		return err
	})
	if err != nil {
		return err
	}

	err = p.eachRow(buckets, schema.Cluster.Name(), func(k, v []byte) (err error) {
		if string(k) != string(schema.ClusterDowngradeKeyName) {
			return nil
		}
		r.Downgrade, err = parseDowngrade(v)
		return err
	})
	if err != nil {
		return err
	}

	if r.Members, err = p.readMembers(buckets); err != nil {
		return err
	}

	for name := range buckets {
		if err := p.eachRow(buckets, []byte(name), func(_, _ []byte) error { return nil }); err != nil {
			return err
		}
	}
	return nil
}

func (p *pages) readAuth(buckets map[string]bucket, r *Report) error {
	h := newBucketHash()
	for _, b := range []struct {
		name  []byte
		check func(k, v []byte) error
	}{
		{schema.Auth.Name(), func(k, v []byte) error {
			if string(k) == string(schema.AuthEnabledKeyName) {
				r.AuthEnabled = string(v) == "\x01"
			} else if string(k) == string(schema.AuthRevisionKeyName) && len(v) == 8 {
				r.AuthRevision = binary.BigEndian.Uint64(v)
			}
			return nil
		}},
		{schema.AuthUsers.Name(), func(_, v []byte) error { return proto.Unmarshal(v, new(authpb.User)) }},
		{schema.AuthRoles.Name(), func(_, v []byte) error { return proto.Unmarshal(v, new(authpb.Role)) }},
	} {
		h.addBucket(b.name)
		err := p.eachRow(buckets, b.name, func(k, v []byte) error {
			h.addRow(k, v)
			return b.check(k, v)
		})
		if err != nil {
			return err
		}
	}
	r.AuthHash = h.hex()
	return nil
}

// parseDowngrade reports whether a downgrade of the cluster is in progress. A cancelled downgrade also leaves a row.
func parseDowngrade(v []byte) (bool, error) {
	var d struct {
		Enabled bool `json:"enabled"`
	}
	err := json.Unmarshal(v, &d)
	return d.Enabled, err
}

func parseAlarm(k []byte) (Alarm, error) {
	var m etcdserverpb.AlarmMember
	if err := proto.Unmarshal(k, &m); err != nil {
		return Alarm{}, err
	}
	name, ok := etcdserverpb.AlarmType_name[int32(m.Alarm)]
	if !ok {
		name = strconv.Itoa(int(m.Alarm))
	}
	return Alarm{Member: m.MemberID, Type: name}, nil
}

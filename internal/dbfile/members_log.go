package dbfile

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strconv"

	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"

	"go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/raft/v3/raftpb"

	"github.com/requorum/requorum/internal/message"
)

// ReadLogMembers reads the member list from the write-ahead log in dir, for a member whose database is lost. Only a log
// that reaches back to its first entry has the whole list.
func ReadLogMembers(ctx context.Context, dir string) ([]ListedMember, error) {
	var entries []*raftpb.Entry
	r := &logReader{visit: func(e *raftpb.Entry) {
		if _, _, isStart := readAnnouncement(e); isStart || e.GetType() == raftpb.EntryConfChange {
			entries = append(entries, e)
		}
	}}
	if _, err := readLog(ctx, dir, r); err != nil {
		return nil, err
	}
	if r.Founded == 0 || r.floor > r.Founded {
		return nil, errors.New("the raft log in " + dir + " does not reach back to the first members")
	}
	r.floor = 0 // a restored log begins with its members, too
	listed := memberSet{}
	for _, e := range entries {
		if !r.contains(e) {
			continue
		}
		if err := listed.apply(e); err != nil {
			return nil, fmt.Errorf("entry %d of the raft log in %s: %w", e.GetIndex(), dir, err)
		}
	}
	var members []ListedMember
	for _, id := range slices.Sorted(maps.Keys(listed)) {
		listed[id].Name = message.SafeLine(listed[id].Name)
		members = append(members, *listed[id])
	}
	return members, nil
}

// A memberSet has the members of a cluster by their ids.
type memberSet map[uint64]*ListedMember

// apply applies a change of the members, or the announcement of a start.
func (s memberSet) apply(e *raftpb.Entry) error {
	if id, announced, isStart := readAnnouncement(e); isStart {
		if m := s[id]; m != nil {
			m.Name, m.ClientURLs = announced.Name, announced.ClientURLs
		}
		return nil
	}
	var change raftpb.ConfChange
	if err := proto.Unmarshal(e.Data, &change); err != nil {
		return err
	}
	id := change.GetNodeId()
	if change.GetType() == raftpb.ConfChangeRemoveNode {
		delete(s, id)
		return nil
	}
	var changed struct {
		ListedMember
		IsPromote bool `json:"isPromote"`
	}
	if err := json.Unmarshal(change.Context, &changed); err != nil {
		return err
	}
	isUpdate := change.GetType() == raftpb.ConfChangeUpdateNode
	switch m := s[id]; {
	case m != nil && changed.IsPromote:
		m.Learner = false
	case m != nil && isUpdate:
		m.PeerURLs = changed.PeerURLs
	case m == nil && !changed.IsPromote && !isUpdate:
		s[id] = &changed.ListedMember
	}
	return nil
}

// attributesPath is where etcd 3.4 and 3.5 announce the start of a member, by API v2.
var attributesPath = regexp.MustCompile(`^/0/members/([0-9a-f]+)/attributes$`)

// The fields that announce a start: two of a request of API v2, and one of an InternalRaftRequest.
const (
	v2PathField     = 3
	v2ValueField    = 4
	attributesField = 1301
)

// readAnnouncement returns the name and the client URLs with which a member has started, if the entry has them.
func readAnnouncement(e *raftpb.Entry) (id uint64, m ListedMember, ok bool) {
	if e.GetType() != raftpb.EntryNormal {
		return 0, m, false
	}
	if path := attributesPath.FindSubmatch(bytesField(e.Data, v2PathField)); path != nil {
		id, err := strconv.ParseUint(string(path[1]), 16, 64)
		ok = err == nil && json.Unmarshal(bytesField(e.Data, v2ValueField), &m) == nil
		return id, m, ok
	}
	var r etcdserverpb.InternalRaftRequest
	if bytesField(e.Data, attributesField) == nil || proto.Unmarshal(e.Data, &r) != nil {
		return 0, m, false
	}
	set := r.GetClusterMemberAttrSet()
	m.Name, m.ClientURLs = set.GetMemberAttributes().GetName(), set.GetMemberAttributes().GetClientUrls()
	return set.GetMember_ID(), m, true
}

// bytesField returns a field of an encoded message, or nil. It does not decode the others.
func bytesField(message []byte, wanted protowire.Number) []byte {
	for len(message) > 0 {
		field, kind, n := protowire.ConsumeField(message)
		if n < 0 {
			return nil
		}
		if field == wanted && kind == protowire.BytesType {
			value, _ := protowire.ConsumeBytes(message[protowire.SizeTag(field):])
			return value
		}
		message = message[n:]
	}
	return nil
}

package dbfile

import (
	"errors"
	"math"
	"testing"

	"go.etcd.io/etcd/server/v3/storage/wal"
	"go.etcd.io/etcd/server/v3/storage/wal/walpb"
	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"
)

// The log has the entries 3 to 5 of term 2, and 6 to 9 of term 3. Entries that a leader's snapshot replaces were never
// committed, and must not be replayed.
func TestSnapshotAmongEntries(t *testing.T) {
	end := position{index: 9, term: 3}
	for name, c := range map[string]struct {
		snapshot position
		replaces bool
	}{
		"the member's own":            {position{index: 7, term: 3}, false},
		"its own, of an earlier term": {position{index: 5, term: 2}, false},
		"its own, before the entries": {position{index: 2, term: 1}, false},
		"the leader's, among them":    {position{index: 7, term: 4}, true},
		"the leader's, at their end":  {position{index: 9, term: 4}, true},
		"the leader's, before them":   {position{index: 2, term: 4}, true},
		"the leader's, after them":    {position{index: 12, term: 3}, true},
	} {
		for _, after := range []uint64{0, math.MaxUint64} {
			r := logReader{after: after}
			for i, term := range []uint64{2, 2, 2, 3, 3, 3, 3} {
				r.addEntry(&raftpb.Entry{Index: new(uint64(3 + i)), Term: &term})
			}
			want, entries := end, len(r.entries)
			if c.replaces {
				want, entries = c.snapshot, 0
			}
			data, err := proto.Marshal(&walpb.Snapshot{Index: &c.snapshot.index, Term: &c.snapshot.term})
			if err = errors.Join(err, r.addRecord(&walpb.Record{Type: new(wal.SnapshotType), Data: data})); err != nil {
				t.Fatal(err)
			}
			if got := (position{index: r.Index, term: r.Term}); got != want || len(r.entries) != entries {
				t.Errorf("%s: the log ends at %+v with %d entries, want %+v with %d", name, got, len(r.entries), want,
					entries)
			}
		}
	}
}

package identity

import (
	"context"
	"errors"
	"slices"
	"strings"
	"testing"

	"go.etcd.io/etcd/api/v3/mvccpb"

	"github.com/requorum/requorum/internal/etcd/cluster"
	"github.com/requorum/requorum/internal/store/changes"
	"github.com/requorum/requorum/storage/catalog"
	"github.com/requorum/requorum/storage/memory"
)

// A world is a running cluster and its stores.
type world struct {
	t *testing.T

	members      []cluster.MemberStatus
	differing    string // the endpoints at which the hash is not that of the backups
	compacted    int64
	peerURL      string
	authRevision uint64
	keys         int64              // negative if they cannot be counted
	keysAtBackup int64              // at the revision of a backup
	lastRows     cluster.Comparison // with the captured changes
	fall         catalog.Seen
	hashes       int // how many were asked for

	lines   []catalog.Line
	backups []catalog.Manifest // the last one is the latest
	archive *changes.Archive
	lost    string
}

// newWorld returns three members at revision 150 that continue backup b1 of revision 100.
func newWorld(t *testing.T) *world {
	w := &world{t: t, peerURL: "http://127.0.0.1:2380", authRevision: 1, keys: 50, keysAtBackup: 50,
		archive: &changes.Archive{}}
	for i, endpoint := range []string{"a", "b", "c"} {
		w.members = append(w.members, cluster.MemberStatus{Endpoint: endpoint, ClusterID: 0xc1, MemberID: uint64(i + 1),
			Leader: 1, Revision: 150, RaftIndex: 160, RaftTerm: 2})
	}

	w.lines = []catalog.Line{{Line: "l1", ClusterID: clusterID, Source: catalog.LineLive, Time: hour(0)}}
	w.addBackup("b1", 2, 100)
	return w
}

func (w *world) addBackup(id string, at int, revision int64) *catalog.Manifest {
	w.backups = append(w.backups, catalog.Manifest{
		ID: id, Line: "l1", ClusterID: clusterID, Time: hour(at), Revision: revision, RaftIndex: uint64(revision) + 10,
		HashKV: catalog.HashKV{Revision: revision}, Keys: 50, LeasedKeys: 5, AuthRevision: 1,
		Member: &catalog.Origin{ID: cluster.HexID(1)}, Members: []catalog.Member{{PeerURLs: []string{w.peerURL}}},
	})
	return &w.backups[len(w.backups)-1]
}

func (w *world) Serving(_ context.Context, all []cluster.MemberStatus) []cluster.MemberStatus {
	return all
}
func (w *world) AuthRevision(context.Context, string) uint64                           { return w.authRevision }
func (w *world) Changes() *changes.Archive                                             { return w.archive }
func (w *world) Lines(context.Context) ([]catalog.Line, error)                         { return w.lines, nil }
func (w *world) LostBackup(context.Context, []catalog.Line, []catalog.Snapshot) string { return w.lost }
func (w *world) ListKeys(context.Context, string, int64) ([]*mvccpb.KeyValue, error)   { return nil, nil }
func (w *world) CompareRows(context.Context, string, int64, [][]byte) cluster.Comparison {
	return w.lastRows
}

func (w *world) Memberships(context.Context) (all []cluster.Membership) {
	for _, m := range w.members {
		listed := []cluster.Member{{PeerURLs: []string{w.peerURL}}}
		all = append(all, cluster.Membership{Endpoint: m.Endpoint, Members: listed})
	}
	return all
}

func (w *world) HashKV(_ context.Context, endpoint string, revision int64) (cluster.Hash, error) {
	w.hashes++
	hash := cluster.Hash{Revision: revision, CompactRevision: w.compacted}
	if strings.Contains(w.differing, endpoint) {
		hash.Hash = 1
	}
	return hash, nil
}

func (w *world) CountKeys(context.Context, string) (int64, error) {
	if w.keys < 0 {
		return 0, errors.New("permission denied")
	}
	return w.keys, nil
}

func (w *world) CountKeysAt(_ context.Context, _ string, revision int64) (int64, error) {
	if revision < w.compacted {
		return 0, cluster.ErrCompacted
	}
	return w.keysAtBackup, nil
}

func (w *world) Snapshots(context.Context) (snaps []catalog.Snapshot, _ error) {
	for _, m := range w.backups {
		snaps = append(snaps, catalog.Snapshot{ID: m.ID, Line: m.Line, Time: m.Time, Revision: m.Revision,
			Stores: []string{"main"}})
	}
	return snaps, nil
}

func (w *world) Manifest(_ context.Context, s catalog.Snapshot) (catalog.Manifest, error) {
	return w.backups[slices.IndexFunc(w.backups, func(m catalog.Manifest) bool { return m.ID == s.ID })], nil
}

// events change a world, in their order.
type events []func(*world)

func (all events) compare(t *testing.T) (Continuity, *world) {
	w := newWorld(t)
	for _, event := range all {
		event(w)
	}

	snaps, _ := w.Snapshots(t.Context())
	c := comparison{History: History{w, w.lines, snaps}, client: w, statuses: w.members, now: hour(12), fall: w.fall}
	return c.compareWithLatest(t.Context(), snaps[len(snaps)-1]), w
}

func onMembers(change func(*cluster.MemberStatus)) func(*world) {
	return func(w *world) {
		for i := range w.members {
			change(&w.members[i])
		}
	}
}

func atRevision(revision int64, raftIndex uint64) func(*world) {
	return onMembers(func(m *cluster.MemberStatus) { m.Revision, m.RaftIndex = revision, raftIndex })
}

// inLine opens the line l2 at hour 5.
func inLine(l catalog.Line) func(*world) {
	return func(w *world) {
		l.Line, l.ClusterID, l.Source, l.Time = "l2", cluster.HexID(w.members[0].ClusterID), catalog.LineLive, hour(5)
		w.lines = append(w.lines, l)
	}
}

func capturedUpTo(revision int64, lastRows cluster.Comparison) func(*world) {
	return func(w *world) {
		store := memory.New(nil)
		w.archive.Stores, w.lastRows = []changes.Store{{Name: "main", Store: store}}, lastRows

		label := changes.Label{Span: changes.Span{First: 101, Last: revision}, Time: hour(3), Tag: clusterID}
		key := w.archive.NewStream(clusterID, hour(1)).Key(label)
		if _, err := store.Put(w.t.Context(), key, strings.NewReader("rows")); err != nil {
			w.t.Fatal(err)
		}
	}
}

func differsAt(endpoints string) func(*world) { return func(w *world) { w.differing = endpoints } }
func hasKeys(keys int64) func(*world)         { return func(w *world) { w.keys = keys } }

func fellAt(at int) func(*world) {
	return func(w *world) { w.fall = catalog.Seen{ClusterID: clusterID, Revision: 7, Time: hour(at)} }
}

var (
	otherID  = onMembers(func(m *cluster.MemberStatus) { m.ClusterID = 0xc2 })
	large    = onMembers(func(m *cluster.MemberStatus) { m.DBSizeInUse = cluster.SmallDatabase + 1 })
	jumped   = atRevision(1_000_000, 20)
	wasEmpty = inLine(catalog.Line{Empty: true, FirstRevision: 1})
)

func moved(w *world)           { w.peerURL = "http://127.0.0.1:2390" }
func compacted(w *world)       { w.compacted = 120 }
func usersInBackup(w *world)   { w.backups[0].AuthRevision = 5 }
func usersInCluster(w *world)  { w.authRevision = 5 }
func laterBackup(w *world)     { w.addBackup("b2", 8, 140) }
func laterBackupLost(w *world) { w.lost = "b2" }

// lostRival adds a backup that has not seen b1, and the cluster lacks the data of b1.
func lostRival(w *world) {
	w.backups[0].HashKV.Hash = 2
	w.addBackup("b2", 8, 140).Gaps = []gap{{hour(1), hour(8)}}
}

func TestJudgeHistory(t *testing.T) {
	const opened, openedEmpty = "a new line", "a new line that a person must accept"
	for _, c := range []struct {
		name   string
		events events
		want   verdict
		line   string // for the next backup
	}{
		{"later writes", nil, continues, "l1"},
		{"no write since the backup", events{atRevision(100, 110)}, continues, "l1"},
		{"one member is empty", events{func(w *world) { w.members[1].Revision = 1 }}, continues, "l1"},
		{"one member differs", events{differsAt("b")}, continues, "l1"},
		{"most members differ", events{differsAt("ac")}, otherData, openedEmpty},
		{"a compaction hides the difference", events{differsAt("abc"), compacted}, continues, "l1"},
		{"a compaction is lost", events{func(w *world) { w.backups[0].HashKV.CompactRevision = 9 }}, otherData, openedEmpty},
		{"the data of a rival is lost", events{lostRival}, otherData, openedEmpty},

		{"an empty start", events{atRevision(1, 8)}, lowerRevision, openedEmpty},
		{"an older snapshot", events{atRevision(99, 8)}, lowerRevision, opened},
		{"behind the captured changes", events{capturedUpTo(151, cluster.Equal)}, lowerRevision, openedEmpty},
		{"the captured changes fit", events{capturedUpTo(150, cluster.Equal)}, continues, "l1"},
		{"the captured changes differ", events{capturedUpTo(150, cluster.Different)}, otherData, openedEmpty},
		{"a fall after the backup", events{fellAt(5)}, hadLowerRevision, openedEmpty},
		{"a fall before the backup", events{fellAt(1)}, continues, "l1"},
		{"a backup does not hide a fall", events{fellAt(5), laterBackup}, hadLowerRevision, openedEmpty},

		{"users are missing", events{usersInBackup}, lacksUsers, openedEmpty},
		{"users are there", events{usersInBackup, usersInCluster}, continues, "l1"},
		{"a restore has older users", events{usersInBackup, inLine(catalog.Line{Run: "r1"})}, continues, "l2"},

		{"a jump without the leased keys", events{jumped, hasKeys(45)}, restoredByHand, opened},
		{"a jump with fewer keys", events{jumped, hasKeys(44)}, restoredWithFewerKeys, opened},
		{"a jump with uncounted keys", events{jumped, hasKeys(-1)}, restoredByHand, opened},
		{"a jump by a restore", events{jumped, hasKeys(1), inLine(catalog.Line{Run: "r1"})}, continues, "l2"},

		{"another id and equal data", events{otherID}, continues, opened},
		{"another id and no proof", events{otherID, compacted}, rebuiltEmpty, openedEmpty},
		{"another id from a snapshot", events{otherID, compacted, atRevision(150, 20)}, continues, opened},
		{"another id from an unrecorded restore", events{otherID, compacted, atRevision(1e9, 1e9)}, continues, opened},
		{"another id and other addresses", events{otherID, moved, atRevision(1, 8)}, unrelated, ""},
		{"an accepted line", events{atRevision(1, 8), inLine(catalog.Line{Empty: true, Accepted: true})}, unrelated, ""},
		{"a line elsewhere", events{atRevision(1, 8), inLine(catalog.Line{Elsewhere: true})}, unrelated, ""},

		{"still empty", events{wasEmpty, atRevision(1, 8)}, lowerRevision, "l2"},
		{"filled with other data", events{wasEmpty, differsAt("abc")}, otherData, "l2"},
		{"back", events{wasEmpty}, returned, opened},
		{"back after an older snapshot", events{inLine(catalog.Line{FirstRevision: 99})}, returned, opened},
		{"a recorded line without a fall", events{inLine(catalog.Line{FirstRevision: 100})}, continues, "l2"},
		{"back with the captured changes", events{wasEmpty, capturedUpTo(150, cluster.Equal)}, returned, opened},
		{"back with unread changes", events{wasEmpty, capturedUpTo(150, cluster.Incomparable)}, mayLackCaptured, "l2"},
		{"past the captured changes by other writes", events{wasEmpty, capturedUpTo(150, cluster.Different)}, otherData,
			"l2"},
		{"back, but a later backup is lost", events{wasEmpty, laterBackupLost}, mayLackLostBackup, "l2"},
		{"back, but there is a later backup", events{wasEmpty, laterBackup}, unprovenReturn, "l2"},
		{"back, but with users", events{wasEmpty, usersInBackup, usersInCluster}, unprovenReturn, "l2"},
		{"back, but too large to compare", events{wasEmpty, large}, unprovenReturn, "l2"},
	} {
		t.Run(c.name, func(t *testing.T) {
			h, _ := c.events.compare(t)

			line := h.Line.Line
			if h.New && h.Line.Unconfirmed() {
				line = openedEmpty
			} else if h.New {
				line = opened
			}
			if h.verdict != c.want || line != c.line {
				t.Errorf("got %q in %s, want %q in %s", h.verdict, line, c.want, c.line)
			}
			if (h.WentBack != "") != c.want.wentBack() {
				t.Errorf("the verdict %q has the message %q", c.want, h.WentBack)
			}
		})
	}
}

// The stored line decides later which backups are of the old history.
func TestWhereANewLineBegins(t *testing.T) {
	h, _ := events{fellAt(5), laterBackup}.compare(t)
	if h.Backup.ID != "b1" || h.Line.FirstRevision != 7 || !h.Line.Time.Equal(hour(5)) {
		t.Errorf("after a fall: %+v", h)
	}

	h, _ = events{lostRival}.compare(t)
	if h.Backup.ID != "b1" || !h.Line.Since.Equal(hour(2)) {
		t.Errorf("after a rival: %+v", h)
	}

	h, _ = events{wasEmpty}.compare(t)
	if !h.Returned || h.Line.Parent != "l1" || !h.Line.ParentKnown {
		t.Errorf("after a return: %+v", h)
	}
}

// A hash stalls the writes of a member.
func TestNoNeedlessHash(t *testing.T) {
	for name, e := range map[string]events{"lower": {atRevision(1, 8)}, "large": {large}, "jumped": {jumped}} {
		_, w := e.compare(t)
		if w.hashes > 0 {
			t.Errorf("%s: %d hashes were asked for", name, w.hashes)
		}
	}
}

func TestUnknownWithoutALeader(t *testing.T) {
	h, _ := events{onMembers(func(m *cluster.MemberStatus) { m.Leader = 0 })}.compare(t)
	if !h.Unknown {
		t.Errorf("got %+v", h)
	}
}

// A compaction up to the revision of the backup makes the hashes incomparable, but leaves that revision readable.
func TestKeyCountAfterACompaction(t *testing.T) {
	for keys, want := range map[int64]verdict{50: continues, 3: otherData} {
		got, _ := events{func(w *world) { w.compacted, w.keysAtBackup = 100, keys }}.compare(t)
		if got.verdict != want {
			t.Errorf("with %d keys at the revision of the backup: got %q, want %q", keys, got.verdict, want)
		}
	}
}

package history

import (
	"context"
	"errors"
	"slices"
	"strings"
	"testing"

	"go.etcd.io/etcd/api/v3/mvccpb"

	"github.com/requorum/requorum/internal/archive"
	"github.com/requorum/requorum/internal/etcd"
	"github.com/requorum/requorum/storage/catalog"
	"github.com/requorum/requorum/storage/memory"
	"github.com/requorum/requorum/storage/repository"
)

// A identityWorld is a running cluster and its stores.
type identityWorld struct {
	Backups
	t *testing.T

	members      []etcd.MemberStatus
	differing    string // the endpoints at which the hash is not that of the backups
	compacted    int64
	peerURL      string
	authRevision uint64
	keys         int64           // negative if they cannot be counted
	keysAtBackup int64           // at the revision of a backup
	lastRows     etcd.Comparison // with the captured changes
	fall         catalog.Seen
	hashes       int // how many were asked for

	lines   []catalog.Line
	backups []catalog.Manifest // the last one is the latest
	archive *archive.Archive
	lost    string
}

// newWorld returns three members at revision 150 that continue backup b1 of revision 100.
func newWorld(t *testing.T) *identityWorld {
	w := &identityWorld{t: t, peerURL: "http://127.0.0.1:2380", authRevision: 1, keys: 50, keysAtBackup: 50,
		archive: &archive.Archive{}}
	for i, endpoint := range []string{"a", "b", "c"} {
		w.members = append(w.members, etcd.MemberStatus{Endpoint: endpoint, ClusterID: 0xc1, MemberID: uint64(i + 1),
			Leader: 1, Revision: 150, RaftIndex: 160, RaftTerm: 2})
	}

	w.lines = []catalog.Line{{Line: "l1", ClusterID: identityClusterID, Source: catalog.LineLive, Time: hour(0)}}
	w.addBackup("b1", 2, 100)
	return w
}

func (w *identityWorld) addBackup(id string, at int, revision int64) *catalog.Manifest {
	w.backups = append(w.backups, catalog.Manifest{
		ID: id, Line: "l1", ClusterID: identityClusterID, Time: hour(at), Revision: revision, RaftIndex: uint64(revision) +
			10,
		HashKV: catalog.HashKV{Revision: revision}, Keys: 50, LeasedKeys: 5, AuthRevision: 1,
		Member: &catalog.Origin{ID: etcd.HexID(1)}, Members: []catalog.Member{{PeerURLs: []string{w.peerURL}}},
	})
	return &w.backups[len(w.backups)-1]
}

func (w *identityWorld) Serving(_ context.Context, all []etcd.MemberStatus) []etcd.MemberStatus {
	return all
}
func (w *identityWorld) AuthRevision(context.Context, string) uint64   { return w.authRevision }
func (w *identityWorld) Changes() *archive.Archive                     { return w.archive }
func (w *identityWorld) Lines(context.Context) ([]catalog.Line, error) { return w.lines, nil }
func (w *identityWorld) LostBackup(context.Context, []catalog.Line, []catalog.Snapshot,
	repository.RecordList) string {
	return w.lost
}
func (w *identityWorld) ListKeys(context.Context, string, int64) ([]*mvccpb.KeyValue, error) {
	return nil, nil
}
func (w *identityWorld) CompareRows(context.Context, string, int64, [][]byte) etcd.Comparison {
	return w.lastRows
}

func (w *identityWorld) Memberships(context.Context) (all []etcd.Membership) {
	for _, m := range w.members {
		listed := []etcd.Member{{PeerURLs: []string{w.peerURL}}}
		all = append(all, etcd.Membership{Endpoint: m.Endpoint, Members: listed})
	}
	return all
}

func (w *identityWorld) HashKV(_ context.Context, endpoint string, revision int64) (etcd.Hash, error) {
	w.hashes++
	hash := etcd.Hash{Revision: revision, CompactRevision: w.compacted}
	if strings.Contains(w.differing, endpoint) {
		hash.Hash = 1
	}
	return hash, nil
}

func (w *identityWorld) CountKeys(context.Context, string) (int64, error) {
	if w.keys < 0 {
		return 0, errors.New("permission denied")
	}
	return w.keys, nil
}

func (w *identityWorld) CountKeysAt(_ context.Context, _ string, revision int64) (int64, error) {
	if revision < w.compacted {
		return 0, etcd.ErrCompacted
	}
	return w.keysAtBackup, nil
}

func (w *identityWorld) BeginSnapshots(context.Context) (func() ([]catalog.Snapshot, error), error) {
	var snaps []catalog.Snapshot
	for _, m := range w.backups {
		snaps = append(snaps, catalog.Snapshot{ID: m.ID, Line: m.Line, Time: m.Time, Revision: m.Revision,
			Stores: []string{"main"}})
	}
	return func() ([]catalog.Snapshot, error) { return snaps, nil }, nil
}

func (w *identityWorld) Manifest(_ context.Context, s catalog.Snapshot) (catalog.Manifest, error) {
	return w.backups[slices.IndexFunc(w.backups, func(m catalog.Manifest) bool { return m.ID == s.ID })], nil
}

// identityEvents change a world, in their order.
type identityEvents []func(*identityWorld)

func (all identityEvents) compare(t *testing.T) (Continuity, *identityWorld) {
	w := newWorld(t)
	for _, event := range all {
		event(w)
	}

	list, _ := w.BeginSnapshots(t.Context())
	snaps, _ := list()
	h := &History{Backups: w, Lines: w.lines, Snaps: snaps}
	c := comparison{History: *h, Running: Running{w, w.members, w.fall}, now: hour(12)}
	return c.run(t.Context(), snaps[len(snaps)-1]), w
}

func onMembers(change func(*etcd.MemberStatus)) func(*identityWorld) {
	return func(w *identityWorld) {
		for i := range w.members {
			change(&w.members[i])
		}
	}
}

func atRevision(revision int64, raftIndex uint64) func(*identityWorld) {
	return onMembers(func(m *etcd.MemberStatus) { m.Revision, m.RaftIndex = revision, raftIndex })
}

// inLine opens the line l2 at hour 5.
func inLine(l catalog.Line) func(*identityWorld) {
	return func(w *identityWorld) {
		l.Line, l.ClusterID, l.Source, l.Time = "l2", etcd.HexID(w.members[0].ClusterID), catalog.LineLive, hour(5)
		w.lines = append(w.lines, l)
	}
}

func capturedUpTo(revision int64, lastRows etcd.Comparison) func(*identityWorld) {
	return func(w *identityWorld) {
		store := memory.New(nil)
		w.archive.Stores, w.lastRows = []archive.Store{{Name: "main", Store: store}}, lastRows

		label := archive.Label{First: 101, Last: revision, Time: hour(3), Tag: identityClusterID}
		key := w.archive.NewStream(identityClusterID, hour(1)).Key(label)
		if _, err := store.Put(w.t.Context(), key, strings.NewReader("rows")); err != nil {
			w.t.Fatal(err)
		}
	}
}

func differsAt(endpoints string) func(*identityWorld) {
	return func(w *identityWorld) { w.differing = endpoints }
}
func hasKeys(keys int64) func(*identityWorld) { return func(w *identityWorld) { w.keys = keys } }

func fellAt(at int) func(*identityWorld) {
	return func(w *identityWorld) {
		w.fall = catalog.Seen{ClusterID: identityClusterID, Revision: 7, Time: hour(at)}
	}
}

var (
	otherID  = onMembers(func(m *etcd.MemberStatus) { m.ClusterID = 0xc2 })
	large    = onMembers(func(m *etcd.MemberStatus) { m.DBSizeInUse = etcd.SmallDatabase + 1 })
	jumped   = atRevision(1_000_000, 20)
	wasEmpty = inLine(catalog.Line{Empty: true, FirstRevision: 1})
)

func moved(w *identityWorld)           { w.peerURL = "http://127.0.0.1:2390" }
func compacted(w *identityWorld)       { w.compacted = 120 }
func usersInBackup(w *identityWorld)   { w.backups[0].AuthRevision = 5 }
func usersInCluster(w *identityWorld)  { w.authRevision = 5 }
func laterBackup(w *identityWorld)     { w.addBackup("b2", 8, 140) }
func laterBackupLost(w *identityWorld) { w.lost = "b2" }

// lostUncompared adds a backup that has not seen b1, and the cluster lacks the data of b1.
func lostUncompared(w *identityWorld) {
	w.backups[0].HashKV.Hash = 2
	w.addBackup("b2", 8, 140).Gaps = []gap{{hour(1), hour(8)}}
}

func TestRelateRunning(t *testing.T) {
	const opened, openedEmpty = "a new line", "a new line that a person must accept"
	for _, c := range []struct {
		name   string
		events identityEvents
		want   Evidence
		line   string // for the next backup
	}{
		{"later writes", nil, NoDifference, "l1"},
		{"no write since the backup", identityEvents{atRevision(100, 110)}, NoDifference, "l1"},
		{"one member is empty", identityEvents{func(w *identityWorld) { w.members[1].Revision = 1 }}, NoDifference, "l1"},
		{"one member differs", identityEvents{differsAt("b")}, NoDifference, "l1"},
		{"most members differ", identityEvents{differsAt("ac")}, OtherData, openedEmpty},
		{"a compaction hides the difference", identityEvents{differsAt("abc"), compacted}, NoDifference, "l1"},
		{"a compaction is lost", identityEvents{func(w *identityWorld) { w.backups[0].HashKV.CompactRevision = 9 }},
			OtherData, openedEmpty},
		{"the data of an uncompared backup is lost", identityEvents{lostUncompared}, OtherData, openedEmpty},

		{"an empty start", identityEvents{atRevision(1, 8)}, LowerRevision, openedEmpty},
		{"an older snapshot", identityEvents{atRevision(99, 8)}, LowerRevision, opened},
		{"behind the captured changes", identityEvents{capturedUpTo(151, etcd.Equal)}, LowerRevision, openedEmpty},
		{"the captured changes fit", identityEvents{capturedUpTo(150, etcd.Equal)}, NoDifference, "l1"},
		{"the captured changes differ", identityEvents{capturedUpTo(150, etcd.Different)}, OtherData, openedEmpty},
		{"a fall after the backup", identityEvents{fellAt(5)}, hadLowerRevision, openedEmpty},
		{"a fall before the backup", identityEvents{fellAt(1)}, NoDifference, "l1"},
		{"a backup does not hide a fall", identityEvents{fellAt(5), laterBackup}, hadLowerRevision, openedEmpty},

		{"users are missing", identityEvents{usersInBackup}, lacksUsers, openedEmpty},
		{"users are there", identityEvents{usersInBackup, usersInCluster}, NoDifference, "l1"},
		{"a restore has older users", identityEvents{usersInBackup, inLine(catalog.Line{Run: "r1"})}, NoDifference, "l2"},

		{"a jump without the leased keys", identityEvents{jumped, hasKeys(45)}, restoredByHand, opened},
		{"a jump with fewer keys", identityEvents{jumped, hasKeys(44)}, restoredWithFewerKeys, opened},
		{"a jump with uncounted keys", identityEvents{jumped, hasKeys(-1)}, restoredByHand, opened},
		{"a jump by a restore", identityEvents{jumped, hasKeys(1), inLine(catalog.Line{Run: "r1"})}, NoDifference, "l2"},

		{"another id and equal data", identityEvents{otherID}, NoDifference, opened},
		{"another id and no proof", identityEvents{otherID, compacted}, rebuiltEmpty, openedEmpty},
		{"another id from a snapshot", identityEvents{otherID, compacted, atRevision(150, 20)}, NoDifference, opened},
		{"another id from an unrecorded restore", identityEvents{otherID, compacted, atRevision(1e9, 1e9)}, NoDifference,
			opened},
		{"another id and other addresses", identityEvents{otherID, moved, atRevision(1, 8)}, OtherIdentity, ""},
		{"an accepted line", identityEvents{atRevision(1, 8), inLine(catalog.Line{Empty: true, Accepted: true})},
			independentLine, ""},
		{"a line elsewhere", identityEvents{atRevision(1, 8), inLine(catalog.Line{Elsewhere: true})}, independentLine, ""},

		{"still empty", identityEvents{wasEmpty, atRevision(1, 8)}, LowerRevision, "l2"},
		{"filled with other data", identityEvents{wasEmpty, differsAt("abc")}, OtherData, "l2"},
		{"back", identityEvents{wasEmpty}, Returned, opened},
		{"back after an older snapshot", identityEvents{inLine(catalog.Line{FirstRevision: 99})}, Returned, opened},
		{"a recorded line without a fall", identityEvents{inLine(catalog.Line{FirstRevision: 100})}, NoDifference, "l2"},
		{"back with the captured changes", identityEvents{wasEmpty, capturedUpTo(150, etcd.Equal)}, Returned, opened},
		{"back with unread changes", identityEvents{wasEmpty, capturedUpTo(150, etcd.Incomparable)}, mayLackCaptured, "l2"},
		{"past the captured changes by other writes", identityEvents{wasEmpty, capturedUpTo(150, etcd.Different)}, OtherData,
			"l2"},
		{"back, but a later backup is lost", identityEvents{wasEmpty, laterBackupLost}, mayLackLostBackup, "l2"},
		{"back, but there is a later backup", identityEvents{wasEmpty, laterBackup}, unprovenReturn, "l2"},
		{"back, but with users", identityEvents{wasEmpty, usersInBackup, usersInCluster}, unprovenReturn, "l2"},
		{"back, but too large to compare", identityEvents{wasEmpty, large}, unprovenReturn, "l2"},
	} {
		t.Run(c.name, func(t *testing.T) {
			h, _ := c.events.compare(t)

			line := h.Line.Line
			if h.New && h.Line.Unconfirmed() {
				line = openedEmpty
			} else if h.New {
				line = opened
			}
			if h.Evidence != c.want || line != c.line {
				t.Errorf("got %q in %s, want %q in %s", h.Evidence, line, c.want, c.line)
			}
			harmless := []Evidence{NoDifference, Returned, restoredByHand, OtherIdentity, independentLine}
			if h.WentBack() == slices.Contains(harmless, c.want) {
				t.Errorf("the evidence %q gives the relation %q", c.want, h.Kind)
			}
		})
	}
}

// The stored line decides later which backups are of the old history.
func TestWhereANewLineBegins(t *testing.T) {
	h, _ := identityEvents{fellAt(5), laterBackup}.compare(t)
	if h.Backup.ID != "b1" || h.Line.FirstRevision != 7 || !h.Line.Time.Equal(hour(5)) {
		t.Errorf("after a fall: %+v", h)
	}

	h, _ = identityEvents{lostUncompared}.compare(t)
	if h.Backup.ID != "b1" || !h.Line.Since.Equal(hour(2)) {
		t.Errorf("after an uncompared backup: %+v", h)
	}

	h, _ = identityEvents{wasEmpty}.compare(t)
	if h.Evidence != Returned || h.Line.Parent != "l1" || !h.Line.ParentKnown {
		t.Errorf("after a return: %+v", h)
	}
}

// A hash stalls the writes of a member.
func TestNoNeedlessHash(t *testing.T) {
	for name, e := range map[string]identityEvents{"lower": {atRevision(1, 8)}, "large": {large}, "jumped": {jumped}} {
		_, w := e.compare(t)
		if w.hashes > 0 {
			t.Errorf("%s: %d hashes were asked for", name, w.hashes)
		}
	}
}

func TestUnknownWithoutALeader(t *testing.T) {
	h, _ := identityEvents{onMembers(func(m *etcd.MemberStatus) { m.Leader = 0 })}.compare(t)
	if !h.Unknown {
		t.Errorf("got %+v", h)
	}
}

// A compaction up to the revision of the backup makes the hashes incomparable, but leaves that revision readable.
func TestKeyCountAfterACompaction(t *testing.T) {
	for keys, want := range map[int64]Evidence{50: NoDifference, 3: OtherData} {
		got, _ := identityEvents{func(w *identityWorld) { w.compacted, w.keysAtBackup = 100, keys }}.compare(t)
		if got.Evidence != want {
			t.Errorf("with %d keys at the revision of the backup: got %q, want %q", keys, got.Evidence, want)
		}
	}
}

// Other goroutines can read the same history.
func TestUnreadLinesStayUnchanged(t *testing.T) {
	h, w := identityEvents{func(w *identityWorld) { w.lines[0].Source, w.lines[0].ClusterID = "", "" }}.compare(t)
	if h.Line.Line != "l1" || h.New || w.lines[0].ClusterID != "" {
		t.Errorf("the cluster is in %+v, and the history has %+v", h.Line, w.lines[0])
	}
}

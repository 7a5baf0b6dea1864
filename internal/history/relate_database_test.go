package history

import (
	"testing"

	"github.com/requorum/requorum/internal/dbfile"
	"github.com/requorum/requorum/storage/catalog"
)

func TestRelateDatabases(t *testing.T) {
	after := func(changes string, compacts bool) Copy {
		s, compacted := stateAfter(t, changes, compacts)
		return CopyOfContents(Contents{State: s, Whole: dbfile.Report{CompactRevision: compacted}})
	}
	earlier := after("a=1 b=1", false)
	for name, c := range map[string]struct {
		later Copy
		want  RelationKind
	}{
		"the same writes":             {after("a=1 b=1", false), Same},
		"more writes":                 {after("a=1 b=1 -b", false), Continues},
		"fewer writes":                {after("a=1", false), Behind},
		"another value":               {after("a=1 b=2 c=1", false), Forked},
		"the last write is compacted": {after("a=1 b=1 -b", true), Unknown},
	} {
		if got := Relate(t.Context(), c.later, earlier); got.Kind != c.want {
			t.Errorf("%s: got %+v, want %q", name, got, c.want)
		}
	}
}

func TestRelateDatabaseToManifest(t *testing.T) {
	m := catalog.Manifest{Revision: 10, Keys: 1, RaftTerm: 3, AuthRevision: 4, AuthHash: "then",
		HashKV: catalog.HashKV{Hash: 7, Revision: 10, CompactRevision: -1}}
	for name, c := range map[string]struct {
		change func(*Contents)
		want   Relation
	}{
		"later writes": {func(*Contents) {}, Relation{Kind: Continues}},
		"another hash": {func(c *Contents) { c.Whole.EarlierHashKV.Hash++ }, Relation{Forked, OtherData}},
		"compacted":    {func(c *Contents) { c.Whole.EarlierHashKV = dbfile.HashKV{} }, Relation{Unknown, unprovenData}},
		"later users": {func(c *Contents) { c.Whole.AuthRevision, c.Whole.AuthHash = 5, "later" },
			Relation{Continues, changedUsers}},
		"earlier users": {func(c *Contents) { c.Whole.AuthRevision, c.Whole.AuthHash = 3, "earlier" },
			Relation{Unknown, unprovenData}},
		"earlier users and term": {func(c *Contents) { c.Whole.AuthRevision, c.Whole.AuthHash, c.Term = 3, "earlier", 2 },
			Relation{Forked, OtherData}},
	} {
		disk := Contents{State: dbfile.State{Revision: 11}, Term: 3, Whole: dbfile.Report{Revision: 11, CompactRevision: -1,
			EarlierHashKV: dbfile.HashKV(m.HashKV), AuthRevision: 4, AuthHash: "then"}}
		c.change(&disk)
		if got := Relate(t.Context(), CopyOfContents(disk), CopyOfBackup(m, 10)); got != c.want {
			t.Errorf("%s: got %+v, want %+v", name, got, c.want)
		}
	}
}

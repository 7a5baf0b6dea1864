package restore

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/requorum/requorum/internal/archive"
	"github.com/requorum/requorum/internal/history"
	"github.com/requorum/requorum/restore/hostapi"
	"github.com/requorum/requorum/storage/catalog"
)

// manifests are a repository of which only the manifests can be read.
type manifests struct {
	Repository
	byID map[string]catalog.Manifest
}

func (manifests) Changes() *archive.Archive { return &archive.Archive{} }

func (m manifests) Manifest(_ context.Context, s catalog.Snapshot) (catalog.Manifest, error) {
	found, ok := m.byID[s.ID]
	if !ok {
		return catalog.Manifest{}, errors.New("unreadable")
	}
	return found, nil
}

// Another cluster under the same name is distinguished from an earlier state of this one, and its members are not taken
// for this one's.
func TestForeign(t *testing.T) {
	here, away := "http://10.0.0.1:2380", "http://10.1.0.1:2380"
	live := func(line string) catalog.Line { return catalog.Line{Line: line, Source: catalog.LineLive} }
	restored := func(line, parent string) catalog.Line {
		return catalog.Line{Line: line, Source: catalog.LineRestore, Parent: parent, ParentKnown: true, Run: "r" + line}
	}
	marked := func(l catalog.Line, accepted bool) catalog.Line {
		l.Elsewhere, l.Accepted = true, accepted
		return l
	}
	for _, tc := range []struct {
		name    string
		lines   []catalog.Line
		taken   []string // "LINE URL" of each backup, the oldest first
		foreign bool     // the newest one
		own     string   // the newest backup of this cluster: its place in taken, from 0
	}{
		{"the ordinary case", []catalog.Line{live("a")}, []string{"a " + here, "a " + here}, false, "1"},
		{
			"a copied configuration", []catalog.Line{live("a"), marked(live("b"), false)},
			[]string{"a " + here, "b " + away}, true, "0",
		},
		{
			"the same, of an earlier version", []catalog.Line{live("a"), live("b")},
			[]string{"a " + here, "b " + away}, true, "0",
		},
		{
			"the other cluster confirmed it", []catalog.Line{live("a"), marked(live("b"), true)},
			[]string{"a " + here, "b " + away}, true, "0",
		},
		{
			"the other cluster confirmed it, and was restored",
			[]catalog.Line{live("a"), marked(live("b"), true), restored("c", "b")},
			[]string{"a " + here, "b " + away, "c " + away}, true, "0",
		},
		{
			"confirmed, and nothing else is known", []catalog.Line{marked(live("b"), true)},
			[]string{"b " + away}, false, "0",
		},
		{
			"nobody confirmed it, and nothing else is known", []catalog.Line{marked(live("b"), false)},
			[]string{"b " + away}, true, "",
		},
		{
			"this cluster, unconfirmed", []catalog.Line{live("a"), marked(live("b"), false)},
			[]string{"a " + away, "b " + here}, false, "1",
		},
		{
			"all members were replaced since", []catalog.Line{live("a")},
			[]string{"a " + here, "a " + away}, false, "1",
		},
		{
			"the same, after a restore", []catalog.Line{live("a"), restored("b", "a")},
			[]string{"a " + here, "b " + here, "b " + away}, false, "2",
		},
		{
			"a restore of this cluster's backup elsewhere", []catalog.Line{live("a"), restored("b", "a")},
			[]string{"a " + here, "b " + away}, true, "0",
		},
		{
			"another cluster with two lines", []catalog.Line{live("a"), live("b"), restored("c", "b")},
			[]string{"a " + here, "b " + away, "c " + away}, true, "0",
		},
		{"new machines", []catalog.Line{live("a")}, []string{"a " + away}, false, "0"},
	} {
		t.Run(tc.name, func(t *testing.T) {
			repo, stored := manifests{byID: map[string]catalog.Manifest{}}, &storedHistory{Lines: tc.lines}
			stored.Backups = repo
			for i, text := range tc.taken {
				line, url, _ := strings.Cut(text, " ")
				s := catalog.Snapshot{ID: string(rune('0' + i)), Line: line, Time: time.Unix(int64(i+1), 0)}
				stored.Snaps = append(stored.Snaps, s)
				repo.byID[s.ID] = catalog.Manifest{ID: s.ID, ClusterID: line, Members: []catalog.Member{
					{ID: line + url, Name: "etcd1", PeerURLs: []string{url}},
				}}
			}
			r := restorationOf(&Options{Repository: repo,
				Members: []hostapi.Placed{{Name: "etcd1", PeerURL: here}}})
			last := stored.Snaps[len(stored.Snaps)-1]
			f := r.gatherer.findForeign(t.Context(), stored, &observation{}, history.ClusterOfBackup(repo.byID[last.ID]),
				last.Line)
			if (f != nil) != tc.foreign {
				t.Errorf("found %+v, want another cluster: %v", f, tc.foreign)
			}
			own := ""
			if m := r.gatherer.newestOwnManifest(t.Context(), stored, &observation{}, time.Time{}); m != nil {
				own = m.ID
			}
			if own != tc.own {
				t.Errorf("the newest backup of this cluster is %q, want %q", own, tc.own)
			}
		})
	}
}

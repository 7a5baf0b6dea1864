package restore

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/requorum/requorum/internal/archive"
	"github.com/requorum/requorum/internal/decide"
	"github.com/requorum/requorum/internal/history"
	"github.com/requorum/requorum/internal/progress"
	"github.com/requorum/requorum/storage/catalog"
	"github.com/requorum/requorum/storage/repository"
)

// twoStores are a repository with these stores.
type twoStores struct{ Repository }

func (twoStores) Changes() *archive.Archive { return &archive.Archive{} }

func (twoStores) Stores() []string { return []string{"main", "offsite"} }

// withBucket is [twoStores] where main is no directory.
type withBucket struct{ twoStores }

func (withBucket) Changes() *archive.Archive { return &archive.Archive{Buckets: []string{"main"}} }

// A bucket cannot be unmounted, so only the record of a newer backup makes an empty one a question.
func TestNewBucketIsNoQuestion(t *testing.T) {
	now := time.Date(2026, 11, 22, 5, 55, 0, 0, time.UTC)
	r := restorationOf(&Options{Repository: withBucket{}, Progress: progress.Discard{},
		Now: func() time.Time { return now }})
	known := storedHistory{Backups: withBucket{},
		Snaps: []catalog.Snapshot{{ID: "b1", Time: now.Add(-time.Hour), Stores: []string{"offsite"}}}}

	checks, doubts := r.archive.checkStores(&known)
	if len(checks) != 1 || len(doubts) > 0 {
		t.Errorf("want only a warning, got %v and the doubts %q", checks, doubts)
	}

	known.runs = []catalog.Run{{Kind: backupRun, Started: now, Snapshot: "b2"}}
	if _, doubts = r.archive.checkStores(&known); len(doubts) != 1 {
		t.Errorf("with a newer backup that is in no store, the doubts are %q", doubts)
	}
}

// The source does not matter for the doubt about an empty directory.
func TestEmptyDirectoryIsRecorded(t *testing.T) {
	r := restorationOf(&Options{Repository: twoStores{}, Progress: progress.Discard{}})
	for _, source := range []Source{{Kind: "file"}, {Kind: "survivor"}} {
		sight := r.archive.describeSight(&storedHistory{Backups: twoStores{}}, &Plan{Source: source})
		if sight == nil || len(sight.Empty) != 2 {
			t.Errorf("a restore from a %s records %+v", source.Kind, sight)
		}
	}
}

// Stores that are empty or behind are mentioned. It is a question only if there may be a newer backup.
func TestStoreChecks(t *testing.T) {
	now := time.Date(2026, 11, 22, 5, 55, 0, 0, time.UTC)
	backup := func(hoursAgo int, stores ...string) catalog.Snapshot {
		at := now.Add(-time.Duration(hoursAgo) * time.Hour)
		return catalog.Snapshot{ID: at.Format("b15h"), Time: at, Stores: stores}
	}
	record := func(hoursAgo int) catalog.Run {
		s := backup(hoursAgo)
		return catalog.Run{Kind: backupRun, Started: s.Time, Snapshot: s.ID}
	}
	away := &repository.StoreError{Store: "main", Err: errors.New("no route to host")}
	for _, tc := range []struct {
		name        string
		known       storedHistory
		at          string
		warns, asks string
	}{
		{"both have all", storedHistory{Snaps: []catalog.Snapshot{backup(1, "main", "offsite")}}, "", "", ""},
		{"one is behind", storedHistory{Snaps: []catalog.Snapshot{backup(2, "main", "offsite"), backup(1, "main")}},
			"", "offsite is behind", ""},
		{"one is empty, the other up to date", storedHistory{Snaps: []catalog.Snapshot{backup(2, "offsite"),
			backup(1, "offsite")}},
			"", "main is empty", ""},
		{"one is empty, the other behind", storedHistory{Snaps: []catalog.Snapshot{backup(9, "offsite"),
			backup(8, "offsite")}},
			"", "main is empty", "main is empty"},
		{"one is empty, the other has one backup", storedHistory{Snaps: []catalog.Snapshot{backup(1, "offsite")}},
			"", "main is empty", "main is empty"},
		{"the same, and the backup was named", storedHistory{Snaps: []catalog.Snapshot{backup(1, "offsite")}},
			"latest", "main is empty", ""},
		{"one does not answer", storedHistory{Snaps: []catalog.Snapshot{backup(9, "offsite"), backup(8, "offsite")},
			SnapsErr: away},
			"", "", ""},
		{"one does not answer, and has the newest backup", storedHistory{
			Snaps: []catalog.Snapshot{backup(2, "offsite")}, runs: []catalog.Run{record(2), record(1)}, SnapsErr: away,
		}, "", "", "main does not answer, and backup b04h"},
		{"one does not answer, and a backup of the same second has expired", storedHistory{
			Snaps: []catalog.Snapshot{backup(2, "offsite")}, SnapsErr: away,
			runs: []catalog.Run{{Kind: backupRun, Started: backup(2).Time.Add(time.Millisecond), Snapshot: "gone"}},
		}, "", "", ""},
		{"there is no backup", storedHistory{}, "", "", ""},
	} {
		t.Run(tc.name, func(t *testing.T) {
			r := newRestoration(&Options{Repository: twoStores{}, Progress: progress.Discard{},
				Now: func() time.Time { return now }}, intent{At: tc.at})
			tc.known.Backups = r.Repository
			checks, doubts := r.archive.checkStores(&tc.known)
			src := &decide.Source{Kind: decide.FromStore, ID: "b1", Ref: "b1", Backup: &history.Backup{}}
			refusals := r.assess(decide.Restore, decide.Facts{Source: src, Stores: decide.Stores{Doubts: doubts}}).Refusals()
			warns, asks := "", ""
			for _, c := range checks {
				warns += c.What
			}
			for _, refusal := range refusals {
				asks += refusal.What
				if refusal.Flag != "--at "+src.ID {
					t.Errorf("the answer is %q", refusal.Flag)
				}
			}
			if !strings.Contains(warns, tc.warns) || (warns == "") != (tc.warns == "") {
				t.Errorf("it warns %q, want %q", warns, tc.warns)
			}
			if !strings.Contains(asks, tc.asks) || (asks == "") != (tc.asks == "") {
				t.Errorf("it asks %q, want %q", asks, tc.asks)
			}
		})
	}
}

// withBackups is a repository that has these backups and nothing else.
type withBackups struct {
	Repository
	snaps []catalog.Snapshot
}

func (withBackups) Changes() *archive.Archive { return &archive.Archive{} }

func (r withBackups) BeginSnapshots(context.Context) (func() ([]catalog.Snapshot, error), error) {
	return func() ([]catalog.Snapshot, error) { return r.snaps, nil }, nil
}

func (withBackups) Lines(context.Context) ([]catalog.Line, error) {
	return []catalog.Line{{Line: "imported", Source: catalog.LineImport}}, nil
}

func (withBackups) Holds(context.Context) (none []catalog.Hold, _ error)                { return none, nil }
func (withBackups) Marks(context.Context) (none catalog.Marks, _ error)                 { return none, nil }
func (withBackups) ListRecords(context.Context, time.Time) (none repository.RecordList) { return none }

// Without disks, a backup shows writes since the plan. One that the plan has seen does not, or no restore would end.
func TestBackupShowsNewWrites(t *testing.T) {
	started := time.Date(2026, 11, 22, 5, 55, 0, 5e8, time.UTC)
	plan := &Plan{Started: started, Source: Source{Revision: 10, Time: started.Add(-time.Hour)},
		listed: map[string]bool{"seen": true, "import": true}}
	for want, b := range map[string]catalog.Snapshot{
		"":       {ID: "seen", Time: started.Add(-time.Minute), Revision: 20},
		"later":  {ID: "later", Time: started.Truncate(time.Second), Revision: 5},
		"higher": {ID: "higher", Time: started.Add(-2 * time.Hour), Revision: 21},
	} {
		imported := catalog.Snapshot{ID: "import", Line: "imported", Time: started, Revision: 99}
		o := &Options{Repository: withBackups{snaps: []catalog.Snapshot{imported, b}}, Now: time.Now}
		x := &execution{parts: restorationOf(o).parts, plan: plan}
		witness, err := x.findNewWrites(t.Context(), nil)
		got := ""
		if witness != nil {
			got = witness.Name
		}
		if got != want || err != nil {
			t.Errorf("backup %s: the witness is %q, %v; want %q", b.ID, got, err, want)
		}
	}
}

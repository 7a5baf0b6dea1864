package restore

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/requorum/requorum/internal/archive"
	"github.com/requorum/requorum/internal/history"
	"github.com/requorum/requorum/internal/message"
	"github.com/requorum/requorum/storage/catalog"
	"github.com/requorum/requorum/storage/memory"
	"github.com/requorum/requorum/storage/repository"
)

// explaining is a repository that knows why drills failed.
type explaining struct {
	Repository
	why string
	err error
}

func (explaining) Changes() *archive.Archive { return &archive.Archive{} }

func (e explaining) DrillFailure(context.Context, catalog.Drill) (string, error) { return e.why, e.err }

// The plan warns of a source whose latest drill found it wrong, whatever else there is, and names what a drill
// restored: of the same history if it can.
func TestDrillCheck(t *testing.T) {
	at := time.Date(2026, 11, 22, 9, 0, 0, 0, time.UTC)
	snap := func(id, line string, hours int, drilled string) catalog.Snapshot {
		s := catalog.Snapshot{ID: id, Line: line, Time: at.Add(time.Duration(hours) * time.Hour),
			Revision: int64(100 + hours)}
		if drilled != "" {
			s.Drilled = catalog.Rehearsal{ID: "d-" + id, Time: at.Add(24 * time.Hour),
				Failed: drilled == "failed"}
		}
		return s
	}
	none := snap("none", "l1", 1, "")
	failed := snap("failed", "l1", 5, "failed")
	passed := snap("passed", "l1", 2, "passed")
	older := snap("older", "l1", 0, "passed")
	foreign := snap("foreign", "l2", 4, "passed")
	damaged := snap("damaged", "l1", 4, "passed")
	damaged.FailedAt = at.Add(30 * time.Hour)
	for _, test := range []struct {
		name     string
		snaps    []catalog.Snapshot
		source   string
		status   message.Severity
		says     string
		saysNot  string
		noRecord bool
	}{
		{"never drilled", []catalog.Snapshot{none, passed}, "none", "", "", "", false},
		{"restored", []catalog.Snapshot{passed}, "passed", message.OK, "backup passed was restored in drill d-passed", "",
			false},
		{"failed alone", []catalog.Snapshot{none, failed}, "failed", message.Warning,
			"failed: check: the HashKV differs; no other backup was restored", "", false},
		{"failed, others passed", []catalog.Snapshot{older, passed, failed}, "failed", message.Warning,
			"--at passed", "older",
			false},
		{"failed, another history is newer", []catalog.Snapshot{older, foreign, failed}, "failed", message.Warning,
			"--at older",
			"foreign", false},
		{"failed, only another history", []catalog.Snapshot{foreign, failed}, "failed", message.Warning,
			"--at foreign", "",
			false},
		{"failed, what passed is damaged since", []catalog.Snapshot{older, damaged, failed}, "failed", message.Warning,
			"--at older", "damaged", false},
		{"failed, and why cannot be read", []catalog.Snapshot{failed}, "failed", message.Warning,
			"the record cannot be read: store away", "", true},
	} {
		repo := explaining{why: "check: the HashKV differs"}
		if test.noRecord {
			repo.err = errors.New("store away")
		}
		r := restorationOf(&Options{Repository: repo})
		checks := r.archive.checkDrill(t.Context(), &storedHistory{Backups: repo, Snaps: test.snaps},
			&databaseSource{Kind: "store", ID: test.source})
		if test.status == "" {
			if len(checks) > 0 {
				t.Errorf("%s: %+v", test.name, checks)
			}
			continue
		}
		if len(checks) != 1 || checks[0].Severity != test.status || !strings.Contains(checks[0].What, test.says) ||
			test.saysNot != "" && strings.Contains(checks[0].What, test.saysNot) {
			t.Errorf("%s: %+v, want %s with %q and without %q", test.name, checks, test.status, test.says, test.saysNot)
		}
	}
	r := restorationOf(&Options{})
	if checks := r.archive.checkDrill(t.Context(), &storedHistory{Snaps: []catalog.Snapshot{failed}},
		&databaseSource{Kind: "file", ID: "failed"}); len(checks) > 0 {
		t.Errorf("of a file: %+v", checks)
	}
}

// The advice after a failed drill gives up no captured change, and adds no change after the chosen state.
func TestDrillAdviceHasCapturedChanges(t *testing.T) {
	at, store := time.Date(2026, 11, 22, 9, 0, 0, 0, time.UTC), memory.New(time.Now)
	repo, err := repository.New(repository.Options{Cluster: "dcs",
		Stores: []repository.Named{{Name: "a", Store: store}}})
	if err != nil {
		t.Fatal(err)
	}
	key := repo.Changes().NewStream("0123456789abcdef", at).Key(archive.Label{First: 101, Last: 300,
		Time: at.Add(time.Hour), Tag: "0123456789abcdef"})
	if _, err := store.Put(t.Context(), "dcs/"+key, strings.NewReader("x")); err != nil {
		t.Fatal(err)
	}
	drill := catalog.Drill{ID: "d", Time: at}
	h := &storedHistory{Lines: []catalog.Line{{Line: "l1"}}, Snaps: []catalog.Snapshot{
		{ID: "passed", Line: "l1", Time: at, Revision: 100, Drilled: catalog.Rehearsal{Drill: drill}},
		{ID: "failed", Line: "l1", Time: at, Revision: 200, Drilled: catalog.Rehearsal{Drill: drill, Failed: true}},
	}}
	h.Backups = repo
	h.listCaptured(t.Context())
	for revision, want := range map[int64]string{100: "passed", 250: "passed@250", 400: "passed@300"} {
		checks := restorationOf(&Options{Repository: repo}).archive.checkDrill(t.Context(), h,
			&databaseSource{Kind: "store", ID: "failed", Line: "l1", Revision: revision})
		if len(checks) != 1 || !strings.HasSuffix(checks[0].What, "--at "+want) {
			t.Errorf("instead of revision %d: %+v, want --at %s", revision, checks, want)
		}
	}
}

// A survivor that others are ahead of lost what they wrote since; the freshest lost nothing.
func TestRPOOfSurvivors(t *testing.T) {
	at := time.Date(2026, 11, 22, 9, 0, 0, 0, time.UTC)
	candidate := func(id string, term, index uint64, after time.Duration) Candidate {
		return Candidate{Kind: "survivor", ID: id, Term: term, Index: index, Time: at.Add(after)}
	}
	behind, same, ahead := candidate("behind", 2, 90, -time.Minute), candidate("same", 3, 100, time.Second),
		candidate("ahead", 3, 140, 40*time.Second)
	stored := Candidate{Kind: "store", ID: "b", Time: at.Add(time.Hour)}
	for _, test := range []struct {
		name   string
		others []Candidate
		rpo    float64
		basis  string
	}{
		{"the freshest", []Candidate{behind, same, stored}, 0, "the freshest raft log"},
		{"one is ahead", []Candidate{behind, ahead, stored}, 40, "raft log of ahead"},
	} {
		x := &execution{parts: restorationOf(&Options{Now: time.Now}).parts, plan: &Plan{Kind: PlanRestore,
			Started: at.Add(time.Hour), Source: Source{Kind: "survivor", ID: "chosen", Term: 3, Index: 100, Time: at,
				Candidates: test.others}}}
		if r := x.report(nil); r.RPOSeconds != test.rpo || !strings.Contains(r.RPOBasis, test.basis) {
			t.Errorf("%s: RPO %v s (%s), want %v (%s)", test.name, r.RPOSeconds, r.RPOBasis, test.rpo, test.basis)
		}
	}
}

func TestRPOOfADoubtfulSurvivor(t *testing.T) {
	at := time.Date(2026, 11, 22, 9, 0, 0, 0, time.UTC)
	p := Plan{Started: at.Add(time.Hour), Source: Source{Kind: "survivor", Time: at},
		Effect: &history.RestoreEffect{Doubt: "a disk may have another history"}}
	if until, basis := p.lostUntil(); !until.Equal(p.Started) || !strings.Contains(basis, "not proven") {
		t.Errorf("RPO %s (%s)", until.Sub(at), basis)
	}
}

// A record shows that the cluster lived, not that it ended then.
func TestRPOAfterLostDisks(t *testing.T) {
	at := time.Date(2026, 11, 22, 9, 0, 0, 0, time.UTC)
	for kind, want := range map[MomentKind]time.Duration{MomentStored: time.Hour, MomentLastWrite: time.Minute} {
		p := Plan{Started: at.Add(time.Hour), Source: Source{Kind: "store", Time: at},
			LastServed: Moment{Time: at.Add(time.Minute), Kind: kind}}
		if until, _ := p.lostUntil(); until.Sub(at) != want {
			t.Errorf("%s: RPO %s, want %s", kind, until.Sub(at), want)
		}
	}
}

// The last write in a raft log can have the time of the source, although the source lacks it.
func TestRPOIsNotZeroWithALoss(t *testing.T) {
	at := time.Date(2026, 11, 22, 9, 0, 0, 0, time.UTC)
	p := Plan{Started: at.Add(time.Minute), Source: Source{Kind: "store", Time: at},
		LastServed: Moment{Time: at.Add(time.Millisecond), Kind: MomentLastWrite},
		Effect:     &history.RestoreEffect{Users: 1}}
	if until, basis := p.lostUntil(); !until.Equal(p.Started) {
		t.Errorf("RPO %s (%s)", until.Sub(at), basis)
	}
}

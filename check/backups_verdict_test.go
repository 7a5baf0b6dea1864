package check

import (
	"errors"
	"reflect"
	"testing"

	"github.com/requorum/requorum/internal/archive"
	"github.com/requorum/requorum/internal/history"
	"github.com/requorum/requorum/storage/catalog"
)

// Each case changes a healthy cluster that continues its backup.
func TestJudgeBackups(t *testing.T) {
	failure := errors.New("no answer")
	mixedUp, moved := []history.Mismatch{{Kind: history.MismatchMixedUp}},
		[]history.Mismatch{{Kind: history.MismatchMoved}}
	elsewhere := []catalog.Line{{Line: "other", Elsewhere: true}}
	examined := func(v backupVerdict) backupVerdict {
		v.searchesUnsettled, v.searchesDeletion, v.trustsMemberList = true, true, true
		return v
	}
	everything := examined(backupVerdict{})
	noDeletion := backupVerdict{searchesUnsettled: true, trustsMemberList: true}
	noSearch := backupVerdict{trustsMemberList: true}

	for _, test := range []struct {
		name   string
		change func(*backupFacts)
		want   backupVerdict
	}{
		{"healthy", func(*backupFacts) {}, everything},
		{"no quorum", func(f *backupFacts) { f.running = runningFacts{} }, backupVerdict{}},
		{"went back", func(f *backupFacts) { f.running.history.Kind = history.Behind }, noSearch},
		{"a restore has not ended", func(f *backupFacts) { f.stored.Holds = []catalog.Hold{{}} }, noSearch},
		{"a second writer", func(f *backupFacts) { f.fork = &archive.Fork{} }, noSearch},
		{"rebuilt", func(f *backupFacts) { f.running.history.New = true }, noDeletion},
		{"not compared", func(f *backupFacts) { f.running.history = history.Continuity{Unknown: true} }, noDeletion},
		{"no spool", func(f *backupFacts) { f.hasSpool = false }, noDeletion},

		{"two cluster ids", func(f *backupFacts) { f.running.clusterIDs = 2 }, backupVerdict{searchesUnsettled: true}},
		{"mixed up", func(f *backupFacts) { f.running.mismatches = mixedUp },
			backupVerdict{mixedUp: mixedUp, searchesUnsettled: true}},
		{"mixed up, without a quorum and beside an unconfirmed history",
			func(f *backupFacts) { f.running, f.stored.Lines = runningFacts{mismatches: mixedUp}, elsewhere },
			backupVerdict{mixedUp: mixedUp, unconfirmed: []string{"other"}}},
		{"moved", func(f *backupFacts) { f.running.mismatches = moved }, examined(backupVerdict{moved: moved})},
		{"a move is reported once", func(f *backupFacts) { f.running.mismatches, f.stored.Lines = moved, elsewhere },
			examined(backupVerdict{unconfirmed: []string{"other"}})},
		{"a confirmed move",
			func(f *backupFacts) { f.stored.Lines[0].Elsewhere, f.stored.Lines[0].Accepted = true, true }, everything},

		{"one of two stores is unreachable",
			func(f *backupFacts) { f.stored.LinesErr, f.stored.SnapsErr = failure, failure }, everything},
		{"the only store is unreachable",
			func(f *backupFacts) {
				*f = backupFacts{stored: Stored{SnapsErr: failure, LinesErr: failure}}
			},
			backupVerdict{mayHideBackups: true}},
		{"the only store is empty", func(f *backupFacts) { *f = backupFacts{} }, backupVerdict{}},
	} {
		backup := catalog.Snapshot{ID: "b1", Line: "own"}
		f := backupFacts{
			stored:   Stored{Snaps: []catalog.Snapshot{backup}, Lines: []catalog.Line{{Line: "own"}}},
			running:  runningFacts{serves: true, clusterIDs: 1, history: history.Continuity{Backup: backup}},
			hasSpool: true,
		}
		test.change(&f)

		if got := judgeBackups(f); !reflect.DeepEqual(got, test.want) {
			t.Errorf("%s:\n got %+v\nwant %+v", test.name, got, test.want)
		}
	}
}

package keys

import (
	"errors"
	"testing"

	"github.com/requorum/requorum/internal/recovery/restorekeys"
)

func TestValidateRestoreKeys(t *testing.T) {
	some, empty := []string{"/app"}, []string{""}
	for _, test := range []struct {
		flags RestoreKeysFlags
		want  error
	}{
		{RestoreKeysFlags{keys: some, Prefixes: some}, nil},
		{RestoreKeysFlags{all: true, At: "7"}, nil},
		{RestoreKeysFlags{undo: "id"}, nil},
		{RestoreKeysFlags{undo: "id", keys: some}, nil},
		{RestoreKeysFlags{At: "7"}, errNoSelection},
		{RestoreKeysFlags{Prefixes: empty}, errEmptyPrefix},
		{RestoreKeysFlags{keys: empty}, errEmptyKey},
		{RestoreKeysFlags{all: true, keys: some}, errAllAndSome},
		{RestoreKeysFlags{undo: "id", At: "7"}, errUndoAndAt},
	} {
		if got := test.flags.validate(); !errors.Is(got, test.want) {
			t.Errorf("%+v: %v, want %v", test.flags, got, test.want)
		}
	}
}

func TestChooseSource(t *testing.T) {
	overwrite, exact := restorekeys.Request{Overwrite: true}, restorekeys.Request{Exact: true}
	for _, test := range []struct {
		flags RestoreKeysFlags
		want  valueSource
	}{
		{RestoreKeysFlags{}, fromLastValues},
		{RestoreKeysFlags{Request: overwrite}, fromNewestBackup},
		{RestoreKeysFlags{Request: exact}, fromNewestBackup},
		{RestoreKeysFlags{At: "7"}, fromNamedState},
		{RestoreKeysFlags{At: "7", Request: exact}, fromNamedState},
		{RestoreKeysFlags{undo: "id", Request: exact}, fromSavedKeys},
	} {
		if got := test.flags.chooseSource(); got != test.want {
			t.Errorf("%+v: %s, want %s", test.flags, got, test.want)
		}
	}
}

func TestDecideWrites(t *testing.T) {
	var (
		missing   = restorekeys.Step{}
		skipped   = restorekeys.Step{Skip: "a rule"}
		uncertain = restorekeys.Step{Skip: "a doubt", Uncertain: true}

		plain  = RestoreKeysFlags{}
		yes    = RestoreKeysFlags{Yes: true}
		dryRun = RestoreKeysFlags{dryRun: true, Yes: true}
	)
	planOf := func(steps ...restorekeys.Step) keysPlan { return keysPlan{steps: steps} }

	type result struct {
		action writeAction
		writes int
		partly bool
	}
	for _, test := range []struct {
		name      string
		flags     RestoreKeysFlags
		plan      keysPlan
		conflicts int
		want      result
	}{
		{"no difference", plain, planOf(), 0, result{nothingToWrite, 0, false}},
		{"a missing key", plain, planOf(missing), 0, result{writeIfConfirmed, 1, false}},
		{"a skipped key is no failure", yes, planOf(missing, skipped), 0, result{writeAtOnce, 1, false}},
		{"--dry-run outranks --yes", dryRun, planOf(missing), 0, result{showOnly, 1, false}},
		{"a doubt stops no other key", yes, planOf(missing, uncertain), 0, result{writeAtOnce, 1, true}},
		{"only doubts", plain, planOf(uncertain), 0, result{nothingToWrite, 0, true}},
		{"keys can be unknown", yes, keysPlan{mayLackSteps: true}, 0, result{nothingToWrite, 0, true}},
		{"a dry run with doubts", dryRun, planOf(uncertain), 0, result{nothingToWrite, 0, false}},
		{"a client was faster", yes, planOf(missing, missing), 1, result{writeAtOnce, 2, true}},
	} {
		d := decideWrites(test.flags, test.plan)
		got := result{d.action, len(d.writes), isPartlyDone(test.flags, d, restorekeys.Outcome{Left: test.conflicts})}
		if got != test.want {
			t.Errorf("%s: %+v, want %+v", test.name, got, test.want)
		}
	}
}

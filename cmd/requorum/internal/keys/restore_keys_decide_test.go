package keys

import (
	"errors"
	"testing"

	"github.com/requorum/requorum/repair/undelete"
)

func TestValidateRestoreKeys(t *testing.T) {
	overwrite, exact := undelete.KeysRequest{Overwrite: true}, undelete.KeysRequest{Exact: true}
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
		{RestoreKeysFlags{keys: some, request: overwrite}, errResetNeedsAt},
		{RestoreKeysFlags{all: true, request: exact}, errResetNeedsAt},
		{RestoreKeysFlags{all: true, request: exact, At: "7"}, nil},
		{RestoreKeysFlags{undo: "id", request: exact}, nil},
	} {
		if got := test.flags.validate(); !errors.Is(got, test.want) {
			t.Errorf("%+v: %v, want %v", test.flags, got, test.want)
		}
	}
}

func TestDecideWrites(t *testing.T) {
	var (
		missing = []undelete.KeyStep{{}}
		skipped = []undelete.KeyStep{{Skip: "a rule"}}
		unknown = undelete.KeysPlan{Unknown: []string{"/a"}, IsIncomplete: true}

		plain  = RestoreKeysFlags{}
		yes    = RestoreKeysFlags{Yes: true}
		dryRun = RestoreKeysFlags{dryRun: true, Yes: true}
	)

	for _, test := range []struct {
		name      string
		flags     RestoreKeysFlags
		plan      undelete.KeysPlan
		conflicts int
		action    writeAction
		code      int
	}{
		{"no difference", plain, undelete.KeysPlan{}, 0, nothingToWrite, 0},
		{"a missing key", plain, undelete.KeysPlan{Steps: missing}, 0, writeIfConfirmed, 0},
		{"a skipped key below a prefix", yes, undelete.KeysPlan{Steps: skipped}, 0, nothingToWrite, 0},
		{"--dry-run outranks --yes", dryRun, undelete.KeysPlan{Steps: missing}, 0, showOnly, 0},
		{"one key stops no other", yes, undelete.KeysPlan{Steps: missing, IsIncomplete: true}, 0, writeAtOnce, 3},
		{"an unknown key", yes, unknown, 0, nothingToWrite, 10},
		{"one of two keys is unknown", RestoreKeysFlags{keys: []string{"/a", "/b"}}, unknown, 0, nothingToWrite, 3},
		{"a dry run of an unknown key", dryRun, unknown, 0, nothingToWrite, 0},
		{"a dry run whose search has given up", dryRun, undelete.KeysPlan{Unknown: []string{"/a"}, SearchEnd: 9}, 0,
			nothingToWrite, 10},
		{"a client was faster", yes, undelete.KeysPlan{Steps: missing}, 1, writeAtOnce, 3},
	} {
		action := decideWrites(test.flags, test.plan).action
		code := chooseExitCode(test.flags, test.plan, undelete.KeysOutcome{Left: test.conflicts})
		if action != test.action || code != test.code {
			t.Errorf("%s: %s with exit code %d, want %s with %d", test.name, action, code, test.action, test.code)
		}
	}
}

package undelete

import (
	"errors"
	"testing"
)

func TestValidateRestoreKeys(t *testing.T) {
	some, empty := []string{"/app"}, []string{""}
	for _, test := range []struct {
		request KeysRequest
		want    error
	}{
		{KeysRequest{Keys: some, Prefixes: some}, nil},
		{KeysRequest{All: true, At: "7"}, nil},
		{KeysRequest{Undo: "id"}, nil},
		{KeysRequest{Undo: "id", Keys: some}, nil},
		{KeysRequest{At: "7"}, errNoSelection},
		{KeysRequest{Prefixes: empty}, errEmptyPrefix},
		{KeysRequest{Keys: empty}, errEmptyKey},
		{KeysRequest{All: true, Keys: some}, errAllAndSome},
		{KeysRequest{Undo: "id", At: "7"}, errUndoAndAt},
		{KeysRequest{Keys: some, Overwrite: true}, errResetNeedsAt},
		{KeysRequest{All: true, Exact: true}, errResetNeedsAt},
		{KeysRequest{All: true, Exact: true, At: "7"}, nil},
		{KeysRequest{Undo: "id", Exact: true}, nil},
	} {
		test.request.CanAsk = true
		if got := test.request.Validate(); !errors.Is(got, test.want) {
			t.Errorf("%+v: %v, want %v", test.request, got, test.want)
		}
	}
}

func TestDecideWrites(t *testing.T) {
	var (
		missing = []KeyStep{{}}
		skipped = []KeyStep{{Skip: "a rule"}}
		unknown = KeysPlan{Unknown: []string{"/a"}, IsIncomplete: true}

		plain  = KeysRequest{}
		yes    = KeysRequest{Yes: true}
		dryRun = KeysRequest{DryRun: true, Yes: true}
	)

	for _, test := range []struct {
		name      string
		request   KeysRequest
		plan      KeysPlan
		conflicts int
		action    WriteAction
		code      int
	}{
		{"no difference", plain, KeysPlan{}, 0, NothingToWrite, 0},
		{"a missing key", plain, KeysPlan{Steps: missing}, 0, WriteIfConfirmed, 0},
		{"a skipped key below a prefix", yes, KeysPlan{Steps: skipped}, 0, NothingToWrite, 0},
		{"--dry-run outranks --yes", dryRun, KeysPlan{Steps: missing}, 0, ShowOnly, 0},
		{"one key stops no other", yes, KeysPlan{Steps: missing, IsIncomplete: true}, 0, WriteAtOnce, 3},
		{"an unknown key", yes, unknown, 0, NothingToWrite, 10},
		{"one of two keys is unknown", KeysRequest{Keys: []string{"/a", "/b"}}, unknown, 0, NothingToWrite, 3},
		{"a dry run of an unknown key", dryRun, unknown, 0, NothingToWrite, 0},
		{"a dry run whose search has given up", dryRun, KeysPlan{Unknown: []string{"/a"}, SearchEnd: 9}, 0,
			NothingToWrite, 10},
		{"a client was faster", yes, KeysPlan{Steps: missing}, 1, WriteAtOnce, 3},
	} {
		action := test.request.chooseAction(test.plan)
		code := test.request.chooseExitCode(test.plan, KeysOutcome{Left: test.conflicts})
		if action != test.action || code != test.code {
			t.Errorf("%s: %s with exit code %d, want %s with %d", test.name, action, code, test.action, test.code)
		}
	}
}

package main

import (
	"errors"
	"fmt"
	"os"
	"strings"
	"sync"
	"testing"

	"github.com/requorum/requorum/agents"
	"github.com/requorum/requorum/backup"
	"github.com/requorum/requorum/internal/text/safetext"
	"github.com/requorum/requorum/storage"
)

// reported returns the default output of "restore dcs" for an error.
func reported(t *testing.T, err error) string {
	t.Setenv("REQUORUM_DETAIL", "")
	var out strings.Builder
	a := &app{streams: streams{err: &out}, said: new(sync.Map), named: "dcs"}
	a.args = []string{"restore", "dcs"}
	cmd, _, _ := newRoot(a).Find(a.args)
	a.flags = cmd.Flags()
	a.report(t.Context(), err)
	return strings.ReplaceAll(out.String(), safetext.Command(os.Args[0]), "requorum")
}

func failedPut(key, cause, advice string) error {
	return fmt.Errorf("store off: %w", &storage.Error{Op: "put", Store: "file:///off", Key: key, Advice: advice,
		Kind: storage.ErrDenied, Err: &os.PathError{Op: "mkdir", Path: "/off/" + key, Err: errors.New(cause)}})
}

func TestLastLineIsACommand(t *testing.T) {
	broken := failedPut("a", "broken", "")
	for _, tc := range []struct {
		err  error
		want string
	}{
		{needsYes("give --yes"), "restore dcs --yes"},
		{agents.Refusal{Flag: "correct data_dir, or end that process"}, "restore dcs"},
		{agents.Refusal{Flag: "requorum -c 'a, b' rollback dcs, or move it away"}, "-c 'a, b' rollback dcs"},
		{agents.Refusal{Flag: "instead of --before, --at ID@4 with a backup"}, "list dcs"},
		{agents.Refusal{Flag: "--patroni-config main=FILE"}, "restore dcs --patroni-config main=FILE"},
		{errors.Join(agents.Refusal{Flag: "--other-cluster"}, os.ErrClosed), "restore dcs"},
		{fmt.Errorf("plan: %w", agents.Refusal{Flag: "--other-cluster"}), "restore dcs --other-cluster"},
		{broken, "restore dcs"},
		{errors.Join(backup.ErrPartial, broken), "check dcs"},
		{failedPut("a", "full", "or run: requorum expire CLUSTER --now"), "expire dcs --now"},
		{fmt.Errorf("%w (then: requorum copy dcs --to a; requorum copy dcs --to b); more", broken), "copy dcs --to b"},
	} {
		if got := reported(t, tc.err); !strings.HasSuffix(got, "  requorum "+tc.want+"\n") {
			t.Errorf("the last line is not requorum %s:\n%s", tc.want, got)
		}
	}
}

func TestEachCauseIsPrintedOnce(t *testing.T) {
	got := reported(t, errors.Join(failedPut("a", "read-only, request R1", "look; remount"),
		failedPut("b", "read-only, request R2", "look; remount"), failedPut("c", "immutable", "")))
	for _, word := range []string{"read-only", "remount", "immutable"} {
		if strings.Count(got, word) != 1 {
			t.Errorf("%s is missing or repeated:\n%s", word, got)
		}
	}
}

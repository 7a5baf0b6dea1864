package main

import (
	"os"
	"strings"
	"testing"
	"time"

	"github.com/requorum/requorum/agents"
	"github.com/requorum/requorum/internal/text/safetext"
	"github.com/requorum/requorum/restore"
)

func TestAnswerCommands(t *testing.T) {
	for _, tc := range []struct{ call, answers, want string }{
		{"restore c -y", "--fenced a --fenced b|--other-cluster", "restore c -y --fenced a --fenced b --other-cluster"},
		{"restore c --rev=7", "--at b1 for line l1, or --at b2 for line l2", "restore c --at b1|restore c --at b2"},
		{"restore c --from file:x", "--at b1", "restore c --at b1"},
		{"restore c --before k", "instead of --before, --at b1@4 for revision 4", "restore c --at b1@4"},
		{"restore c", "--at b1 or --from store|--at b3", "restore c --at b1|restore c --from store"},
		{"restore c", "--drop-leased 'a or b'", "restore c --drop-leased 'a or b'"},
		{"restore c", "the same command, or --replace-healthy c", "restore c|restore c --replace-healthy c"},
		{"restore c --at now", "--empty", "restore c --empty --at 2026-01-02T16:00:00Z"},
		{"restore c", "--keep-leased a or --drop-leased a|--keep-leased b or --drop-leased b",
			"restore c --keep-leased a --keep-leased b|restore c --drop-leased a --drop-leased b"},
		{"restore c", "--other-cluster|repair the store", ""},
		{"restore c", "--at instead of --before", ""},
		{"restore c", "--patroni-config main=FILE", ""},
		{"restore-keys c -- -k", "--ignore-quota", "restore-keys c --ignore-quota -- -k"},
		{"backup c --user me:secret", "--unencrypted", "backup c --unencrypted --user me"},
	} {
		args := strings.Fields(tc.call)
		cmd, rest, err := newRoot(&app{}).Find(args)
		if err != nil || cmd.ParseFlags(rest) != nil {
			t.Fatal(tc.call, err)
		}
		var refusals []agents.Refusal
		for answer := range strings.SplitSeq(tc.answers, "|") {
			refusals = append(refusals, agents.Refusal{Flag: answer})
		}
		c := call{args, cmd.Flags(), time.Date(2026, 1, 2, 16, 0, 0, 0, time.UTC)}
		got := strings.Join(c.answerCommands(refusals), "|")
		if got = strings.ReplaceAll(got, safetext.Command(os.Args[0])+" ", ""); got != tc.want {
			t.Errorf("%s, answered by %s: got %q, want %q", tc.call, tc.answers, got, tc.want)
		}
	}
}

func TestNextCommandCanBePasted(t *testing.T) {
	t.Setenv("REQUORUM_DETAIL", "")
	got := new(app).describeError(&restore.Stopped{Run: "r1", Step: restore.StepGate, Err: os.ErrClosed,
		Next: []string{"requorum restore c  (continues)", "requorum rollback c  (undoes it)"}})
	if got != "run r1 is unfinished: file already closed\n  other command (undoes it):\n"+
		"    requorum rollback c\n  next command (continues):\n    requorum restore c" {
		t.Errorf("got %q", got)
	}
}

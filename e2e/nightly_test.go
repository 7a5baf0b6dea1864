package e2e

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/requorum/requorum/internal/etcdtest/command"
	"github.com/requorum/requorum/internal/etcdtest/need"
)

// A lab that nightly.txt lacks would never run.
func TestNightlyHasEveryLab(t *testing.T) {
	nightly := string(read(t, "nightly.txt"))
	list := regexp.MustCompile(`(?s)LAB_TARGETS := (.*?[^\\])\n`).FindSubmatch(read(t, "labs.mk"))
	if list == nil {
		t.Fatal("labs.mk has no LAB_TARGETS")
	}
	for target := range strings.FieldsSeq(strings.ReplaceAll(string(list[1]), `\`, "")) {
		if !regexp.MustCompile(`(?m)^\S+ +` + target + `( |$)`).MatchString(nightly) {
			t.Errorf("no line of nightly.txt runs %s", target)
		}
	}
}

func TestNightlyContinuesAfterAFailure(t *testing.T) {
	need.Programs(t, "make", "timeout")
	dir := t.TempDir()
	labs := filepath.Join(dir, "labs")
	if err := os.WriteFile(labs, []byte("first no-such-target\nsecond help\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	options := command.Options{Env: []string{"REQUORUM_NIGHTLY_LABS=" + labs, "REQUORUM_NIGHTLY_LOGS=" + dir}}
	command.Run(t, options, "./nightly.sh").Exits(t, 1, "| first | `make no-such-target` | FAILED |",
		"| second | `make help` | passed |")
	command.Run(t, options, "./nightly.sh", "second").Exits(t, 0)
	command.Run(t, options, "./nightly.sh", "third").Exits(t, 2, "there is no lab third")
}

// A target that lost its tier would pass, because it would skip its tests.
func TestTiersOfTargets(t *testing.T) {
	need.Programs(t, "make")

	options := command.Options{Dir: "..", Env: []string{"REQUORUM_TIER=", "MAKEFLAGS="}}
	tiers := map[string]string{"test": "test", "test-left-out": "ci", "stories": "ci", "soak": "nightly"}
	for target, tier := range tiers {
		// A prerequisite has the variables of its target. With -n, only its line with a plus runs.
		command.Run(t, options, "make", "-n", "--eval=tier: ; +@echo tier=$$REQUORUM_TIER", "--eval="+target+": tier",
			target).Exits(t, 0, "tier="+tier)
	}
}

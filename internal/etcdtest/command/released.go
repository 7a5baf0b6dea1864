package command

import (
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/requorum/requorum/internal/etcdtest"
	"github.com/requorum/requorum/internal/etcdtest/need"
)

// The commits that count as released. Every later version must open all that they have stored.
const (
	FirstRelease   = "5948e9d" // stored format 1
	SecondRelease  = "06bab32"
	ThirdRelease   = "c4c21d1"  // adds signatures and captured changes
	FourthRelease  = "4ea96c2c" // adds the queue on disk, and the plan formats 6 to 9
	FifthRelease   = "61705749"
	SixthRelease   = "fbed5841" // adds the plan formats 10 and 11, and decision files
	SeventhRelease = "15870995" // adds the plan formats 12 and 13, and sealed fields
)

// Releases returns the released commits, oldest first.
func Releases() []string {
	return []string{FirstRelease, SecondRelease, ThirdRelease, FourthRelease, FifthRelease, SixthRelease,
		SeventhRelease}
}

// ReleasesSince returns one of [Releases], and the commits that were released after it.
func ReleasesSince(commit string) []string { return Releases()[slices.Index(Releases(), commit):] }

// building lets parallel tests wait for one build.
var building sync.Mutex

// AtCommit returns the path of the requorum of a commit, which is given by its hash. The program is built from the
// history of this repository once, and kept in the cache of test programs. Without this history, the test is skipped.
func AtCommit(t testing.TB, commit string) string {
	t.Helper()
	if len(commit) < 7 || strings.Trim(commit, "0123456789abcdef") != "" {
		t.Fatalf("%q is not the hash of a commit", commit) // a name would keep its first program in the cache
	}
	need.Extra(t, "released versions of requorum")
	building.Lock()
	defer building.Unlock()
	cache, err := etcdtest.CacheDir()
	if err != nil {
		t.Fatal(err)
	}
	path := filepath.Join(cache, "requorum-"+commit)
	if _, err := os.Stat(path); err == nil {
		return path
	}
	if out, err := exec.Command("git", "cat-file", "-e", commit).CombinedOutput(); err != nil {
		need.Missing(t, "this clone does not have commit %s: %v: %s", commit, err, out)
	}
	source, err := os.MkdirTemp(cache, "build-")
	if err != nil {
		t.Fatal(err)
	}
	defer os.RemoveAll(source)
	Run(t, Options{}, "sh", "-c", `git -C "$(git rev-parse --show-toplevel)" archive "$0" | tar -xC "$1"`,
		commit, source).Exits(t, ExitOK)
	built := filepath.Join(source, "requorum")
	if err := build(source, built); err != nil {
		t.Fatal(err)
	}
	if err := os.Rename(built, path); err != nil {
		t.Fatal(err)
	}
	return path
}

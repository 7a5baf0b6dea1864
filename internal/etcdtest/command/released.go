package command

import (
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/requorum/requorum/internal/etcdtest"
)

// releasedCommit is the first released version, which wrote stored format 1.
const releasedCommit = "5948e9d"

// Released returns the path of the first released requorum. It is built from the history of this repository once, and
// kept in the cache of test programs. Without this history, the test is skipped.
func Released(t testing.TB) string {
	t.Helper()
	cache, err := etcdtest.CacheDir()
	if err != nil {
		t.Fatal(err)
	}
	path := filepath.Join(cache, "requorum-"+releasedCommit)
	if _, err := os.Stat(path); err == nil {
		return path
	}
	if out, err := exec.Command("git", "cat-file", "-e", releasedCommit).CombinedOutput(); err != nil {
		t.Skipf("this clone does not have commit %s: %v: %s", releasedCommit, err, out)
	}
	source, err := os.MkdirTemp(cache, "build-")
	if err != nil {
		t.Fatal(err)
	}
	defer os.RemoveAll(source)
	Run(t, Options{}, "sh", "-c", `git -C "$(git rev-parse --show-toplevel)" archive "$0" | tar -xC "$1"`,
		releasedCommit, source).Exits(t, ExitOK)
	built := filepath.Join(source, "requorum")
	if err := build(source, built); err != nil {
		t.Fatal(err)
	}
	if err := os.Rename(built, path); err != nil {
		t.Fatal(err)
	}
	return path
}

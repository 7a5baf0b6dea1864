package e2e

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/requorum/requorum/internal/etcdtest"
	"github.com/requorum/requorum/internal/etcdtest/command"
)

// buildModule builds a program as a module of its own, which cannot import internal packages.
func buildModule(t *testing.T, source string) string {
	t.Helper()
	root, err := filepath.Abs("..")
	if err != nil {
		t.Fatal(err)
	}

	// With the versions of this module, nothing is downloaded.
	const module = "github.com/requorum/requorum"
	dir := t.TempDir()
	requirements := strings.Replace(string(read(t, "../go.mod")), "module "+module, "module example", 1)
	write(t, filepath.Join(dir, "go.mod"), []byte(requirements))
	write(t, filepath.Join(dir, "go.sum"), read(t, "../go.sum"))
	write(t, filepath.Join(dir, "main.go"), []byte(source))
	tool(t, "go", "-C", dir, "work", "init", ".", root)
	tool(t, "go", "-C", dir, "build", "-buildvcs=false", "-ldflags=-s", "-o", "example")
	return filepath.Join(dir, "example")
}

// The example backs up, lists and restores. Without RunChild, it gets an error, and stores nothing.
func TestGoExample(t *testing.T) {
	t.Parallel()
	s := newSite(t, siteOptions{etcd: etcdtest.Options{Members: 1}})
	s.put(1, 3)
	source := string(read(t, "../docs/example/main.go"))
	if lines := strings.Count(source, "\n"); lines > 40 {
		t.Errorf("the example has %d lines, and the manual promises 40", lines)
	}

	other := etcdtest.StartCluster(t, etcdtest.Options{Members: 1, NotStarted: true})
	run := func(source string) command.Result {
		return command.Run(t, command.Options{Dir: s.dir}, buildModule(t, source), s.endpoints[0], "bk",
			other.Members[0].DataDir)
	}

	run(strings.Replace(source, "requorum.RunChild()", "", 1)).Exits(t, 1, "main must begin with requorum.RunChild()")
	if _, err := os.Stat(filepath.Join(s.dir, "bk")); err == nil {
		t.Error("the program without RunChild has written to the store")
	}

	run(source).Exits(t, command.ExitOK, "has revision 4", "restored 3 keys")
	s.run("verify", "--store", "bk", "--spool-dir", s.spool, "--allow-tmpfs-spool").Exits(t, command.ExitOK)
	other.Start(t)
	etcdtest.MustEqual(t, s.rows(), etcdtest.Rows(t, other.Client(t)))
}

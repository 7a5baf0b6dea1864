package e2e

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/requorum/requorum"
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

// These examples back up, list and restore. Without RunChild, they get an error, and store nothing.
func TestGoExample(t *testing.T) {
	t.Parallel()
	for _, file := range []string{"main.go", "repository/main.go"} {
		t.Run(file, func(t *testing.T) { testGoExample(t, "../docs/example/"+file) })
	}
}

func testGoExample(t *testing.T, file string) {
	s := newSite(t, siteOptions{etcd: etcdtest.Options{Members: 1}})
	s.put(1, 3)
	source := string(read(t, file))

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

// With a configuration, a program signs its backups, and stores a drill that the command verifies.
func TestGoExampleWithConfiguration(t *testing.T) {
	t.Parallel()
	s := newSite(t, siteOptions{etcd: etcdtest.Options{Members: 1}})
	signer := strings.TrimSpace(s.run("keygen", "--signing", "-f", "signing.key").Exits(t, command.ExitOK).Stdout)
	s.cluster = "    signing_key_file: signing.key\n    signers: [" + signer + "]"
	s.configure()
	_, err := s.Client(t).Put(t.Context(), "/app/name", "value")
	proofMust(t, err)

	example := buildModule(t, string(read(t, "../docs/example/configured/main.go")))
	command.Run(t, command.Options{Dir: s.dir}, example, "requorum.yaml", "/app/").
		Exits(t, command.ExitOK, "health: ok", "/app/name=value")
	s.run("verify", "dcs").Exits(t, command.ExitOK)
	s.run("drills", "show", "latest").Exits(t, command.ExitOK)
}

// A program meets the refusals of the commands, with their exit codes.
func TestGoClusterRefuses(t *testing.T) {
	t.Parallel()
	s := newSite(t, siteOptions{etcd: etcdtest.Options{Members: 1}})
	s.put(1, 3)
	first := s.backup()

	ctx := t.Context()
	open := func(o requorum.Options) *requorum.Cluster {
		o.Endpoints, o.SpoolDir, o.AllowTmpfsSpool = s.endpoints, s.spool, true
		c, err := requorum.Open(ctx, s.storeDir(), o)
		proofMust(t, err)
		return c
	}
	expect := func(what string, code int) func(any, error) {
		return func(_ any, err error) {
			t.Helper()
			if got := requorum.ExitCode(err); got != code {
				t.Errorf("%s: exit code %d, want %d: %v", what, got, code, err)
			}
		}
	}

	nameless, keyless := open(requorum.Options{}), open(requorum.Options{Cluster: "dcs", Keep: []string{"last=1"}})
	if all, err := nameless.List(ctx); err != nil || len(all) != 1 || all[0].ID != first.ID || !all[0].IsEncrypted {
		t.Errorf("the only cluster in the store has %+v: %v", all, err)
	}
	dir := filepath.Join(s.dir, "copy")
	expect("a backup under a second name", command.ExitRefused)(nameless.Backup(ctx))
	expect("plain text after an encrypted backup", command.ExitRefused)(keyless.Backup(ctx))
	expect("an expiry of configured backups", command.ExitRefused)(keyless.Expire(ctx, requorum.ExpireOptions{}))
	expect("a restore without the key", command.ExitDecrypt)(
		keyless.RestoreDataDir(ctx, requorum.RestoreOptions{DataDir: dir, As: "copy"}))

	configured, err := requorum.OpenConfig(ctx, filepath.Join(s.dir, "requorum.yaml"), "dcs")
	proofMust(t, err)
	_, err = configured.RestoreDataDir(ctx, requorum.RestoreOptions{DataDir: dir})
	if !errors.As(err, new(requorum.Refusal)) {
		t.Errorf("a restore beside the running member: got %v, want a refusal", err)
	}
	if _, err := os.Stat(filepath.Join(dir, "member")); !errors.Is(err, os.ErrNotExist) {
		t.Errorf("a refused restore has written a data dir: %v", err)
	}

	s.put(4, 5)
	_, err = configured.Backup(ctx)
	proofMust(t, err)
	for at, want := range map[string]int{first.ID: 3, "": len(s.rows())} {
		keys := 0
		for _, err := range configured.Get(ctx, "", requorum.GetOptions{Prefix: true, At: at}) {
			proofMust(t, err)
			keys++
		}
		if keys != want {
			t.Errorf("%d keys at %q, want %d", keys, at, want)
		}
	}

	s.lose()
	restored, err := configured.RestoreDataDir(ctx, requorum.RestoreOptions{DataDir: dir})
	proofMust(t, err)
	if _, err := os.Stat(restored.FinishFile); err != nil || !strings.Contains(restored.Summary, restored.Backup) {
		t.Errorf("the result lacks its summary or its file: %+v, %v", restored, err)
	}
}

package e2e

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/requorum/requorum/internal/etcdtest"
	"github.com/requorum/requorum/internal/etcdtest/command"
)

// writerArgs returns the arguments of a command for the etcd of a site and some stores.
func (s *site) writerArgs(line string, stores ...string) []string {
	args := command.Split(line)
	for _, store := range stores {
		args = append(args, "--store", store)
	}
	if args[0] == "copy" {
		return args
	}
	if args[0] != "import" {
		args = append(args, "--endpoints", s.endpoints[0])
	}
	return append(args, "--spool-dir", s.spool, "--allow-tmpfs-spool")
}

// countFiles counts the files below the directory of a site that match a pattern.
func (s *site) countFiles(pattern string) int {
	found, _ := filepath.Glob(filepath.Join(s.dir, pattern)) // the patterns are valid
	return len(found)
}

// No writer begins a bucket with plain text unless the user asks for it.
func TestBucketGetsNoPlainTextUnasked(t *testing.T) {
	t.Parallel()
	s := newSite(t, siteOptions{etcd: etcdtest.Options{Members: 1}, s3: true, plain: true})
	s.put(1, 3)
	bucket := s.s3.URL(s.bucket)
	s.run(s.writerArgs("backup", "bk")...).Exits(t, command.ExitOK)
	s.run("export", "--store", "bk", "-f", "plain.db").Exits(t, command.ExitOK)

	for _, args := range [][]string{
		s.writerArgs("backup", bucket),
		s.writerArgs("backup --plan", bucket),
		s.writerArgs("serve --listen 127.0.0.1:0", bucket),
		s.writerArgs("import plain.db", bucket),
		s.writerArgs("copy --to store2", "bk", bucket),
		{"backup", "dcs"},
	} {
		s.run(args...).Exits(t, command.ExitRefused, "--unencrypted")
	}
	isData := func(key string) bool {
		return strings.Contains(key, "/snapshots/") || strings.Contains(key, "/changes/")
	}
	if stored := s.objects(); slices.ContainsFunc(stored, isData) {
		t.Fatalf("the bucket has %q", stored)
	}

	s.run(s.writerArgs("copy --to store2 --unencrypted", "bk", bucket)...).Exits(t, command.ExitOK)
	s.run(s.writerArgs("backup", bucket)...).Exits(t, command.ExitOK)
	s.run(s.writerArgs("backup", "bk", s.s3.URL(s.s3.Bucket(t)))...).Exits(t, command.ExitOK)

	s.cluster = "    unencrypted: true"
	s.configure()
	s.run("backup", "dcs").Exits(t, command.ExitOK)
}

// An identity encrypts a new store, and continues its own backups. It changes nothing for a job with plain backups.
func TestIdentityImpliesRecipient(t *testing.T) {
	t.Parallel()
	s := newSite(t, siteOptions{etcd: etcdtest.Options{Members: 1}})
	serveUntil := func(store, pattern string) {
		t.Helper()
		before := s.countFiles(pattern)
		serve := s.start(s.writerArgs("serve --listen 127.0.0.1:0 --identity-file age.key", store)...)
		serve.WaitStderr(t, "saving every change")
		s.put(1, 1)
		until(t, pattern, func() bool {
			return s.countFiles(pattern) > before && s.countFiles(store+"/default/snapshots/*/*/manifest.json") > 0
		})
		serve.Signal(t, syscall.SIGTERM)
		serve.Wait(t).Exits(t, command.ExitOK)
	}

	serveUntil("new", "new/default/changes/*.age/*")
	if s.countFiles("new/default/snapshots/*/*/db.zst") > 0 ||
		s.countFiles("new/default/changes/*") != s.countFiles("new/default/changes/*.age") {
		t.Error("the store has plain text")
	}
	s.run("verify", "--store", "new", "--identity-file", "age.key", "--spool-dir", s.spool, "--allow-tmpfs-spool").
		Exits(t, command.ExitOK)

	s.run(s.writerArgs("backup", "old")...).Exits(t, command.ExitOK)
	serveUntil("old", "old/default/changes/*/*")
	if s.countFiles("old/default/snapshots/*/*/*.age")+s.countFiles("old/default/changes/*.age") > 0 {
		t.Error("the identity has changed a job with plain backups")
	}
}

// A job with plain backups stops once its name has a newer, encrypted backup. Other names do not count.
func TestNoPlainTextAfterEncryptedBackup(t *testing.T) {
	t.Parallel()
	s := newSite(t, siteOptions{etcd: etcdtest.Options{Members: 1}})
	s.run(s.writerArgs("backup old", "store")...).Exits(t, command.ExitOK)
	s.backup()

	s.run(s.writerArgs("backup dcs", "store")...).Exits(t, command.ExitRefused, "--unencrypted")
	if n := s.countFiles("store/*/snapshots/*/*/db.zst"); n != 1 {
		t.Errorf("the store has %d plain backups", n)
	}
	s.run(s.writerArgs("backup old", "store")...).Exits(t, command.ExitOK)

	// A copy leaves the earlier plain backups out.
	s.run(s.writerArgs("backup old --recipient "+s.key.Recipient().String(), "store")...).Exits(t, command.ExitOK)
	s.run(s.writerArgs("copy old --to store2", "store", "far")...).Exits(t, command.ExitPartly)
	if s.countFiles("far/old/snapshots/*/*/db.zst") != 0 || s.countFiles("far/old/snapshots/*/*/db.zst.age") != 1 {
		t.Error("the copy must have exactly the encrypted backup")
	}
}

// libraryUser backs up into a store of a type of its own, and restores a copy with the signers in its arguments.
const libraryUser = `package main

import (
	"context"
	"errors"
	"log"
	"os"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/requorum/requorum"
	"github.com/requorum/requorum/restore"
	"github.com/requorum/requorum/storage"
	"github.com/requorum/requorum/storage/file"
	"github.com/requorum/requorum/storage/repository"
)

type bucket struct{ storage.Store }

func main() {
	requorum.RunChild()
	ctx := context.Background()
	dir, _ := file.New(file.Options{Dir: os.Args[2]})
	repo, err := repository.New(repository.Options{Cluster: "dcs", Unencrypted: os.Args[1] == "plain",
		Stores: []repository.Named{{Name: "main", Store: bucket{dir}}}})

	if os.Args[1] == "restore" {
		_, err = requorum.RestoreDataDir(ctx, repo,
			requorum.RestoreOptions{DataDir: "copy", SpoolDir: "spool", As: "copy", Signers: os.Args[3:]})
	} else {
		_, err = requorum.Backup(ctx, repo, clientv3.Config{Endpoints: os.Args[3:]}, "spool")
	}
	if errors.Is(err, repository.ErrPlainText) || errors.As(err, new(restore.Refusal)) {
		os.Exit(14)
	} else if err != nil {
		log.Fatal(err)
	}
}
`

func TestGoPackageChecksEncryptionAndSigners(t *testing.T) {
	t.Parallel()
	s := newSite(t, siteOptions{etcd: etcdtest.Options{Members: 1}, plain: true})
	s.put(1, 3)
	user := buildModule(t, libraryUser)
	run := func(args ...string) command.Result {
		return command.Run(t, command.Options{Dir: s.dir}, append([]string{user}, args...)...)
	}
	newSigner := func(file string) string {
		return strings.TrimSpace(s.run("keygen", "--signing", "-f", file).Exits(t, command.ExitOK).Stdout)
	}
	signer, stranger := newSigner("signing.key"), newSigner("other.key")

	run("backup", "unsigned", s.endpoints[0]).Exits(t, command.ExitRefused)
	run("plain", "unsigned", s.endpoints[0]).Exits(t, command.ExitOK)
	s.cluster = "    signing_key_file: signing.key\n    signers: [" + signer + "]"
	s.configure()
	s.backup()

	run("restore", "unsigned", signer).Exits(t, command.ExitRefused)
	run("restore", "store", stranger).Exits(t, command.ExitRefused)
	if _, err := os.Stat(filepath.Join(s.dir, "copy", "member")); !errors.Is(err, os.ErrNotExist) {
		t.Errorf("a refused restore has written a data dir: %v", err)
	}
	run("restore", "store", signer).Exits(t, command.ExitOK)
}

package e2e

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/requorum/requorum/internal/etcdtest"
	"github.com/requorum/requorum/internal/etcdtest/command"
	"github.com/requorum/requorum/internal/etcdtest/need"
)

// The tests of this file restore while a store is away, and then bring the store back.

const shortRetention = "    retention: {last: 1, minimum: 1, old_lines: 1s, delete_after: 0s}\n"

// missNewestBackup repairs a lost cluster without the store that has the last 30 writes, and returns their backup.
func (s *site) missNewestBackup() (newest taken) {
	s.t.Helper()
	offsite := filepath.Join(s.dir, "offsite")
	s.second = fmt.Sprintf("{file: {path: %s}}", offsite)
	s.cluster += shortRetention
	s.configure()
	s.putEach("/base/", 60) // so that retention sees no large loss of keys
	s.backup()

	s.put(6, 35)
	bringBack := s.takeAway(offsite)
	s.run("-o", "json", "backup", "dcs").Exits(s.t, command.ExitPartly).Decode(s.t, &newest)
	bringBack()

	bringBack = s.takeAway(s.storeDir())
	s.lose()
	s.run("repair", "--yes").Exits(s.t, command.ExitPartly)
	bringBack()
	s.backup()
	return newest
}

// survivesExpiry reports whether a backup is left after the retention was applied.
func (s *site) survivesExpiry(b taken) bool {
	s.t.Helper()
	s.run("expire", "dcs", "--accept-unusual").Exits(s.t, command.ExitOK)
	return slices.ContainsFunc(s.list(), func(l listed) bool { return l.ID == b.ID })
}

func TestMissedWritesArePutBack(t *testing.T) {
	need.Tier(t, need.Nightly)
	s := newSingleSite(t)
	newest := s.missNewestBackup()
	s.run("repair", "--yes").Exits(t, command.ExitRefused, newest.ID, "30 keys missing", "did not see store main")

	// A second outage does not end the problem.
	s.lose()
	s.restore()
	advice, _ := s.critical("missing_writes")
	if !s.survivesExpiry(newest) {
		t.Fatal("the missed backup has expired")
	}

	s.run("diff", "dcs", newest.ID).Exits(t, command.ExitOK, "/app/35")
	s.paste(advice, "restore-keys", "--yes").Exits(t, command.ExitOK)
	s.expectValue("/app/35", "x")

	// What clients change afterwards is no loss.
	etcdtest.Put(t, s.Client(t), "/app/35", "y")
	s.run("repair", "--yes").Exits(t, command.ExitOK, "needs no repair")
	if s.survivesExpiry(newest) {
		t.Error("the backup is still kept")
	}
}

func TestMissedWritesNeedASignedAcknowledgement(t *testing.T) {
	need.Tier(t, need.Nightly)
	s := newSingleSite(t)
	key := s.run("keygen", "--signing", "-f", "sign.key").Exits(t, command.ExitOK).Stdout
	s.cluster = fmt.Sprintf("    signing_key_file: sign.key\n    signers: [%q]\n", strings.TrimSpace(key))
	newest := s.missNewestBackup()
	advice, _ := s.critical("missing_writes")

	s.replace("signing_key_file:", "#")
	s.run("runs", "acknowledge", "dcs", "writes@"+newest.ID).Exits(t, command.ExitError, "is not acknowledged")
	s.replace("signers:", "#")
	s.paste(advice, "acknowledge").Exits(t, command.ExitOK)
	s.configure()
	if !s.survivesExpiry(newest) {
		t.Fatal("an unsigned acknowledgement has let the backup expire")
	}

	await := s.serve()
	await("missing_writes", true)
	s.paste(advice, "acknowledge").Exits(t, command.ExitOK)
	await("missing_writes", false)
	if s.survivesExpiry(newest) {
		t.Error("the backup is still kept")
	}
}

// No store records the restore, and the missed writes were only captured.
func TestMissedWritesOfTheOnlyStore(t *testing.T) {
	need.Tier(t, need.Nightly)
	t.Parallel()
	s := newSite(t, siteOptions{etcd: etcdtest.Options{Members: 1}, cluster: "    capture: 1s"})
	serve := s.serveUntilBase()
	s.objectWith(s.put(1, 5))
	want := s.rows()
	s.killWithQueue(serve)

	bringBack := s.takeAway(s.storeDir())
	s.restartEmpty()
	etcdtest.Put(t, s.Client(t), "/other", "x")
	s.Stop(t)
	s.run("restore", "dcs", "--yes", "--from", "survivor:etcd1").Exits(t, command.ExitPartly)
	bringBack()

	s.run("repair", "--yes").Exits(t, command.ExitRefused, "5 keys missing")
	s.Stop(t)
	s.restore("--from", "survivor:etcd1")
	advice, _ := s.critical("missing_writes")
	s.paste(advice, "restore", "--yes").Exits(t, command.ExitOK)
	etcdtest.MustEqual(t, want, s.rows())

	etcdtest.Put(t, s.Client(t), "/app/05", "y")
	s.run("repair", "--yes").Exits(t, command.ExitOK, "needs no repair")
}

func TestRestoreWithoutTheStoreHasMissedNothing(t *testing.T) {
	s := newSingleSite(t)
	s.put(1, 5)
	s.backup()
	s.put(6, 7)
	s.Stop(t)

	// What the restore records lands below the mount point.
	tool(t, "mv", s.storeDir(), s.storeDir()+".unmounted")
	if err := os.Mkdir(s.storeDir(), 0o700); err != nil {
		t.Fatal(err)
	}
	s.restore("--from", "survivor:etcd1")
	moveOver(t, s.storeDir(), s.storeDir()+".unmounted")

	s.run("repair", "--plan").Exits(t, command.ExitOK, "needs no repair")
	s.backup()
	s.awaitFile(s.storeDir() + "/dcs/runs/*-writes-ok-*")
	s.healthy()
}

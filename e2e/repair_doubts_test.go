package e2e

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/requorum/requorum/internal/etcdtest"
	"github.com/requorum/requorum/internal/etcdtest/command"
	"github.com/requorum/requorum/internal/etcdtest/need"
)

// The tests of this file show what ends a doubt, and what does not.

// The backup of the restore lands below the mount point, where it looks like the return of the store.
func TestStoreStaysUnmounted(t *testing.T) {
	need.Tier(t, need.Nightly)
	for name, c := range map[string]struct {
		from    string
		returns bool
	}{
		"a disk and the store returns": {"survivor:etcd1", true},
		"a disk and a new store":       {"survivor:etcd1", false},
		"a file and a new store":       {"file:copy.db", false},
	} {
		t.Run(name, func(t *testing.T) {
			s := newSingleSite(t)
			s.put(1, 5)
			s.backup()
			s.run("export", "dcs", "-f", "copy.db").Exits(t, command.ExitOK)
			s.Stop(t)
			tool(t, "mv", s.storeDir(), s.storeDir()+".unmounted")
			if err := os.Mkdir(s.storeDir(), 0o700); err != nil {
				t.Fatal(err)
			}
			s.restore("--from", c.from, "--target-version", etcdtest.Latest)
			s.backup()

			const doubt = "may still not be mounted"
			s.run("repair", "--yes").Exits(t, command.ExitPartly, doubt, "runs acknowledge dcs writes@")
			warned := s.run("check", "dcs", "--wait", "0").Exits(t, checkWarning, doubt)

			if c.returns {
				moveOver(t, s.storeDir(), s.storeDir()+".unmounted")
				s.backup()
			} else {
				id := regexp.MustCompile(`writes@\w+`).FindString(warned.Stdout)
				s.run("runs", "acknowledge", "dcs", id).Exits(t, command.ExitOK)
			}
			s.healthy()
			s.run("repair", "--yes").Exits(t, command.ExitOK, "needs no repair")
		})
	}
}

func TestNewBucketIsNoDoubt(t *testing.T) {
	need.Tier(t, need.Nightly)
	t.Parallel()
	s := newSite(t, siteOptions{etcd: etcdtest.Options{Members: 1}, s3: true})
	s.put(1, 5)
	s.backup()
	s.second = strings.Replace(s.store, s.bucket, s.s3.Bucket(t), 1)
	s.configure()
	s.run("repair", "--yes").Exits(t, command.ExitOK, "needs no repair")

	s.Stop(t)
	s.run("repair", "--yes").Exits(t, command.ExitOK, "is repaired")
}

// The disk is reverted to before captured writes, serves for a while, and stops.
func TestStartOfARevertedDiskStatesItsLoss(t *testing.T) {
	need.Tier(t, need.Nightly)
	t.Parallel()
	s, base, serve := newCapturedSite(t, 1)
	s.Stop(t)
	revert := s.copyDisks()
	s.Start(t)
	captured := s.put(11, 20)
	s.objectWith(captured)
	want := s.rows()
	serve.Kill(t)

	s.Stop(t)
	revert()
	s.Start(t)
	s.backup()
	s.run("check", "dcs", "--wait", "0").Exits(t, 2, fmt.Sprintf("loses what only backup %s@%d has", base, captured))

	s.Stop(t)
	mustLack(t, s.run("repair", "--plan").Exits(t, command.ExitOK, "only the stores"), "loses nothing")
	s.repairConfirming().Exits(t, command.ExitOK, "lost data by accident")
	etcdtest.MustEqual(t, want, s.rows())
}

func TestWarningEndsWithTheReturnOfAStore(t *testing.T) {
	need.Tier(t, need.Nightly)
	s := newSingleSite(t)
	offsite := filepath.Join(s.dir, "offsite")
	s.second = fmt.Sprintf("{file: {path: %s}}", offsite)
	s.configure()
	s.put(1, 5)
	s.backup()

	bringBack := s.takeAway(offsite)
	s.lose()
	s.run("repair", "--yes").Exits(t, command.ExitPartly)
	bringBack()

	s.run("check", "dcs", "--wait", "0").Exits(t, checkWarning, "copy dcs --to offsite")
	s.run("copy", "dcs", "--to", "offsite").Exits(t, command.ExitOK)
	s.healthy()
}

func TestDeletionNeedsASignedAcknowledgement(t *testing.T) {
	need.Tier(t, need.Nightly)
	s := newSingleSite(t)
	key := s.run("keygen", "--signing", "-f", "sign.key").Exits(t, command.ExitOK).Stdout
	s.cluster = fmt.Sprintf("    signing_key_file: sign.key\n    signers: [%q]\n", strings.TrimSpace(key))
	s.configure()
	s.putEach("/old/", 60)
	s.backup()
	id := fmt.Sprint("deletion@", etcdtest.Delete(t, s.Client(t), "/old/", clientv3.WithPrefix()))
	s.put(1, 5)
	s.backup()
	s.lose()

	s.replace("signing_key_file:", "#")
	s.run("runs", "acknowledge", "dcs", id).Exits(t, command.ExitError, "is not acknowledged")
	s.replace("signers:", "#")
	s.run("runs", "acknowledge", "dcs", id).Exits(t, command.ExitOK)
	s.configure()
	s.run("restore", "dcs", "--plan").Exits(t, command.ExitRefused, "deleted by mistake")

	s.run("runs", "acknowledge", "dcs", id).Exits(t, command.ExitOK)
	s.run("restore", "dcs", "--plan").Exits(t, command.ExitOK)
}

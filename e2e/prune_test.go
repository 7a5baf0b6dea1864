package e2e

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/requorum/requorum/internal/etcdtest"
	"github.com/requorum/requorum/internal/etcdtest/command"
)

// pruned is a dir in the output of requorum runs prune -o json.
type pruned struct{ Member, Run, Dir, Unsaved, Saved string }

// prune removes the old data dirs, which must succeed and add so many backups; -1 is any number.
func (s *site) prune(added int, flags ...string) (dirs []pruned) {
	s.t.Helper()
	before := len(s.list())
	args := append([]string{"-o", "json", "runs", "prune", "dcs"}, flags...)
	s.run(args...).Exits(s.t, command.ExitOK).Decode(s.t, &dirs)
	if got := len(s.list()) - before; got != added && added >= 0 || len(dirs) == 0 {
		s.t.Fatalf("prune added %d backups, want %d: %+v", got, added, dirs)
	}
	for _, d := range dirs {
		if _, err := os.Stat(d.Dir); !os.IsNotExist(err) {
			s.t.Errorf("after prune: %s: %v", d.Dir, err)
		}
	}
	if left := s.spooled(); len(left) > 0 {
		s.t.Errorf("prune left %q in the spool", left)
	}
	return dirs
}

// Old data dirs with a write that no backup has are saved once for all members, and kept as long as that fails.
func TestPruneSavesWhatNoBackupHas(t *testing.T) {
	t.Parallel()
	s := newSite(t, siteOptions{})
	s.fill(50, 200)
	b := s.backup()
	etcdtest.Put(t, s.Client(t), "/orders/late", "paid")
	want := s.rows()
	r := s.restore("--at", b.ID, "--replace-healthy", "dcs")
	kept, objects := s.Members[0].DataDir+".before-"+r.Run, len(s.objects())
	tool(t, "mkdir", s.Members[0].DataDir+".before-upgrade") // a person's, which is no run's

	s.run("runs", "prune", "dcs", "--dry-run").Exits(t, command.ExitOK, "would remove "+kept, "would save it first",
		"removes 1 key", `"/orders/" (1 written)`)
	if got := len(s.objects()); got != objects {
		t.Errorf("a dry run made %d objects of %d", got, objects)
	}
	store := s.store
	s.store = "{file: {path: /dev/null/gone}}"
	s.configure()
	s.run("runs", "prune", "dcs", "--unproven").Exits(t, command.ExitRefused, "cannot be saved", "--discard-writes")
	if _, err := os.Stat(kept); err != nil {
		t.Fatalf("after a refusal: %v", err)
	}
	s.store = store
	s.configure()

	dirs := s.prune(1)
	for _, d := range dirs {
		if d.Saved == "" || d.Saved != dirs[0].Saved || len(dirs) != 3 {
			t.Fatalf("pruned %+v, want three dirs in one backup", dirs)
		}
	}
	var latest taken
	s.run("-o", "json", "show", "dcs", "latest").Exits(t, command.ExitOK).Decode(t, &latest)
	if latest.ID == dirs[0].Saved {
		t.Errorf("the saved backup %s is the latest", latest.ID)
	}
	s.restore("--at", dirs[0].Saved, "--replace-healthy", "dcs")
	etcdtest.MustEqual(t, want, s.rows())
}

// Noise is no reason to save a dir, but a user is, although it changes no revision. That includes the dirs of a
// rollback. --discard-writes saves nothing.
func TestPruneComparesContents(t *testing.T) {
	t.Parallel()
	s := newSite(t, siteOptions{etcd: etcdtest.Options{Members: 1}})
	s.fill(50, 200)
	b := s.backup()
	etcdtest.Lease(t, s.Client(t), 10*time.Minute, "/app/leader")
	etcdtest.Put(t, s.Client(t), "/registry/leases/kube-system/scheduler", "renewed")
	s.restore("--at", b.ID, "--replace-healthy", "dcs")
	s.prune(0)

	s.restore("--at", b.ID, "--replace-healthy", "dcs")
	if _, err := s.Client(t).UserAdd(t.Context(), "new", "secret"); err != nil {
		t.Fatal(err)
	}
	s.run("rollback", "dcs", "--yes", "--discard-writes").Exits(t, command.ExitOK)
	s.run("runs", "prune", "dcs", "--dry-run").Exits(t, command.ExitOK, "changes 1 user")
	s.prune(1)

	etcdtest.Put(t, s.Client(t), "/orders/late", "paid")
	s.restore("--at", b.ID, "--replace-healthy", "dcs")
	if dirs := s.prune(0, "--discard-writes"); !strings.Contains(dirs[0].Unsaved, "/orders/") {
		t.Errorf("discarded %+v, without a word about the write", dirs)
	}
}

// A value that was written and deleted since the backup is only in the history of the dir. An empty store can be the
// mount point of a missing disk, so nothing is saved there.
func TestPruneSavesEarlierValues(t *testing.T) {
	s := newSingleSite(t)
	s.put(1, 3)
	b := s.backup()
	at := fmt.Sprint(etcdtest.Put(t, s.Client(t), "/orders/late", "paid"))
	etcdtest.Delete(t, s.Client(t), "/orders/late")
	s.restore("--at", b.ID, "--replace-healthy", "dcs")
	s.run("runs", "prune", "dcs", "--dry-run").Exits(t, command.ExitOK, "1 earlier value")

	mounted := s.storeDir() + ".mounted"
	if err := os.Rename(s.storeDir(), mounted); err != nil {
		t.Fatal(err)
	}
	s.run("runs", "prune", "dcs").Exits(t, command.ExitRefused, "mount the store", "--discard-writes")
	if err := os.Rename(mounted, s.storeDir()); err != nil {
		t.Fatal(err)
	}
	ref := s.prune(1)[0].Saved + "@" + at
	firstLineHas(t, s.run("get", "dcs", "/orders/late", "--at", at).Exits(t, command.ExitOK).Stderr, "--at "+ref)
	s.run("get", "dcs", "/orders/late", "--at", ref).Exits(t, command.ExitOK, "paid")
}

// A member that a restore left out has the only copy of writes, in its raft log. They can still be read after
// replace-member and prune. A dir that cannot be read is kept.
func TestPruneAfterReplacedMember(t *testing.T) {
	t.Parallel()
	s := newSite(t, siteOptions{etcd: etcdtest.Options{ExtraFlags: []string{"--backend-batch-interval=1h"}}})
	s.fill(50, 200)
	b := s.backup()
	away := s.Members[2]
	for _, key := range []string{"/orders/1", "/orders/2", "/orders/3"} {
		etcdtest.Put(t, s.Client(t, away.ClientURL), key, "paid "+key)
	}
	s.Kill(t)
	s.Members[0].Wipe(t)
	s.Members[1].Wipe(t)
	s.run("restore", "dcs", "--yes", "--at", b.ID, "--without", away.Name).Exits(t, command.ExitPartly)
	s.run("replace-member", "dcs", away.Name, "--yes").Exits(t, command.ExitOK)

	files, err := filepath.Glob(away.DataDir + ".before-*/member/snap/db")
	if err != nil || len(files) != 1 {
		t.Fatalf("old databases %q, %v", files, err)
	}
	whole := read(t, files[0])
	write(t, files[0], make([]byte, len(whole)))
	s.run("runs", "prune", "dcs").
		Exits(t, command.ExitRefused, "has what could be read on "+away.Name, "--discard-writes")
	write(t, files[0], whole)
	logs, err := filepath.Glob(away.DataDir + ".before-*/member/wal/*.wal")
	if err != nil || len(logs) != 1 {
		t.Fatalf("raft logs %q, %v", logs, err)
	}
	log := read(t, logs[0])
	for _, unread := range []string{files[0] + ".bak", logs[0] + ".broken", filepath.Join(files[0], "../../../my.db")} {
		write(t, unread, log[:4096])
		s.run("runs", "prune", "dcs").Exits(t, command.ExitRefused, unread+", which is neither")
		if err := os.Remove(unread); err != nil {
			t.Fatal(err)
		}
	}
	write(t, logs[0], bytes.Replace(log, []byte("paid /orders/1"), []byte("lost /orders/1"), 1))
	s.run("runs", "prune", "dcs").Exits(t, command.ExitRefused, "cannot be read to its end")
	hole := slices.Clone(log)
	at := bytes.Index(log, []byte("/data/")) + 2048
	clear(hole[at : at+2048])
	write(t, logs[0], hole)
	s.run("runs", "prune", "dcs").Exits(t, command.ExitRefused, "has zeros at byte")
	write(t, logs[0], log)

	for _, d := range s.prune(-1) {
		if d.Member == away.Name {
			s.run("get", "dcs", "--prefix", "/orders/", "--at", d.Saved).Exits(t, command.ExitOK, "/orders/1", "/orders/3")
			s.run("get", "dcs", "/orders/2", "--at", d.Saved).Exits(t, command.ExitOK, "paid /orders/2")
			s.run("restore-keys", "dcs", "--prefix", "/orders/", "--at", d.Saved, "--yes").Exits(t, command.ExitOK, "3 of 3")
			return
		}
	}
	t.Errorf("the dir of %s was not pruned", away.Name)
}

// newSiteWithWALDir returns a site whose only member has its raft log apart, with a write that no backup has.
func newSiteWithWALDir(t *testing.T) (s *site, wal string) {
	t.Helper()
	t.Parallel()
	wal = filepath.Join(t.TempDir(), "wal")
	s = newSite(t, siteOptions{etcd: etcdtest.Options{Members: 1,
		ExtraFlags: []string{"--backend-batch-interval=1h", "--wal-dir=" + wal}}})
	s.put(1, 2)
	s.backup()
	s.put(3, 3)
	return s, wal
}

// The configuration lacked wal_dir in a first restore. The old log then lies beside the restored database.
func TestPruneKeepsTheLogOfAnotherDatabase(t *testing.T) {
	s, wal := newSiteWithWALDir(t)
	s.Kill(t)
	s.run("restore", "dcs", "--yes").Exits(t, command.ExitError, "no raft log", "set wal_dir")
	tool(t, "mkdir", filepath.Join(s.Members[0].DataDir, "member", "wal")) // the wrong answer
	s.run("restore", "dcs", "--yes").Exits(t, command.ExitError)
	s.replace("data_dir:", "wal_dir: "+wal+", data_dir:")
	s.run("restore", "dcs", "--yes").Exits(t, command.ExitOK, "was wal_dir not configured then?")
	s.run("runs", "prune", "dcs").Exits(t, command.ExitRefused)
	if kept, _ := filepath.Glob(wal + ".before-*/*.wal"); len(kept) == 0 {
		t.Error("the old log was removed")
	}
}

// The disk of the data dir is lost, and that of the log is not.
func TestPruneKeepsALogWithoutDataDir(t *testing.T) {
	s, wal := newSiteWithWALDir(t)
	s.replace("data_dir:", "wal_dir: "+wal+", data_dir:")
	s.lose()
	s.run("restore", "dcs", "--yes").Exits(t, command.ExitOK, "its complete raft log")

	logs, err := filepath.Glob(wal + ".before-*/*.wal")
	if err != nil || len(logs) != 1 {
		t.Fatalf("raft logs %q, %v", logs, err)
	}
	whole := read(t, logs[0])
	write(t, logs[0], slices.Concat(make([]byte, 512), whole[512:]))
	s.run("runs", "prune", "dcs").Exits(t, command.ExitRefused, "the file is missing", "--discard-writes")

	// The backup after the restore has all that the log has.
	write(t, logs[0], whole)
	s.run("runs", "prune", "dcs").Exits(t, command.ExitOK, "removed "+wal+".before-")
}

// A backup that expire is about to delete is no copy of an old data dir.
func TestPruneDoesNotRelyOnAMarkedBackup(t *testing.T) {
	t.Parallel()
	s := newSite(t, siteOptions{etcd: etcdtest.Options{Members: 1},
		cluster: "    retention: {last: 1, minimum: 1, old_lines: 1s}\n"})
	s.putEach("/data/", 5)
	first := s.backup()
	s.putEach("/later/", 1)
	last := s.backup()
	s.restore("--at", first.ID, "--replace-healthy", "dcs")
	until(t, "the old line to be marked", func() bool {
		r := s.run("expire", "dcs", "--accept-unusual").Exits(t, command.ExitOK)
		return regexp.MustCompile(last.ID + ".* marked ").MatchString(r.Stdout)
	})
	s.prune(1)
}

// The rollback of a member that was away needs its old dir.
func TestPruneKeepsWhatARollbackNeeds(t *testing.T) {
	t.Parallel()
	s := newSite(t, siteOptions{})
	s.put(1, 5)
	s.backup()
	s.Kill(t)
	r, away := s.restore(), s.Members[2]
	s.run("rollback", "dcs", "--yes", "--without", away.Name).Exits(t, command.ExitPartly)
	s.run("runs", "prune", "dcs").Exits(t, command.ExitRefused, "--unproven")
	tool(t, "test", "-d", away.DataDir+".before-"+r.Run)
}

// A person has gone back to the old data dir by a link.
func TestPruneKeepsThePresentData(t *testing.T) {
	s := newSingleSite(t)
	s.putEach("/data/", 5)
	s.backup()
	s.restore("--replace-healthy", "dcs")
	s.Kill(t)
	old, _ := filepath.Glob(s.Members[0].DataDir + ".before-*/member")
	present := filepath.Join(s.Members[0].DataDir, "member")
	tool(t, "rm", "-r", present)
	tool(t, "ln", "-s", old[0], present)
	s.run("runs", "prune", "dcs", "--discard-writes").Exits(t, command.ExitError, "linked as the present data")
	tool(t, "test", "-s", filepath.Join(present, "snap", "db"))
}

// A copy is younger than its data, so its date gives no RPO.
func TestCopyHasNoRPO(t *testing.T) {
	s := newSingleSite(t)
	s.put(1, 2)
	s.backup()
	s.run("export", "dcs", "-f", "copy.db").Exits(t, command.ExitOK)
	var imported taken
	s.run("import", "dcs", "copy.db", "-o", "json").Exits(t, command.ExitOK).Decode(t, &imported)
	for _, source := range []string{"--from=file:copy.db", "--at=" + imported.ID} {
		s.lose()
		s.run("restore", "dcs", "--yes", source, "--target-version", string(etcdtest.Latest), "-o", "json").
			Exits(t, command.ExitOK, `"rpo_seconds": null`, "its data can be older")
	}
}

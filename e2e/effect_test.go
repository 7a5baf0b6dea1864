package e2e

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	bolt "go.etcd.io/bbolt"
	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/requorum/requorum/internal/etcdtest"
	"github.com/requorum/requorum/internal/etcdtest/command"
	"github.com/requorum/requorum/internal/etcdtest/need"
)

// The tests of this file show that a restore compares contents, and looks again before it changes anything.

// ask begins a command on a terminal, and waits for its question. The returned function answers it.
func (s *site) ask(args string) (answer func() command.Result) {
	s.t.Helper()
	need.Programs(s.t, "script")
	begun := command.Start(s.t, command.Options{Dir: s.dir, Env: append(s.env, "TERM=dumb")}, "sh", "-c", fmt.Sprintf(
		`(for i in $(seq 1200); do [ -e answer ] && break; sleep 0.1; done; echo dcs) | `+
			`script -qec "exec %s %s" /dev/null`, program, args))
	begun.WaitStdout(s.t, `"dcs", to continue`)
	return func() command.Result {
		s.file("answer", "")
		return begun.Wait(s.t)
	}
}

// A colleague starts the cluster while the question is open, and clients write.
func TestClusterReturnsDuringTheQuestion(t *testing.T) {
	t.Parallel()
	for name, failsAgain := range map[string]bool{"it serves on": false, "it fails again": true} {
		t.Run(name, func(t *testing.T) {
			s := newSingleSite(t)
			s.put(1, 5)
			s.backup()
			s.Kill(t)
			answer := s.ask("restore dcs --from store")
			s.Start(t)
			s.put(6, 8)
			want := s.rows()
			if failsAgain {
				s.Kill(t)
			}
			answer().Exits(t, command.ExitRefused, "this run is undone", "--replace-healthy dcs")
			if failsAgain {
				s.restore()
			}
			etcdtest.MustEqual(t, want, unleased(s.rows()))
		})
	}
}

func TestMajorityReturnsDuringTheQuestion(t *testing.T) {
	t.Parallel()
	s := newSite(t, siteOptions{})
	s.backup()
	s.Kill(t)
	answer := s.ask("restore dcs --without " + s.Members[2].Name)
	s.Start(t)
	etcdtest.Put(t, s.Client(t), "/late", "x")
	s.Kill(t)
	answer().Exits(t, command.ExitRefused, "has taken writes since the plan")
	s.run("rollback", "dcs", "--yes").Exits(t, command.ExitNothing, "rolled back already")
	s.run("restore", "dcs", "--plan").Exits(t, command.ExitOK) // the member that was left out has no unfinished run
}

// Only a backup is left of what the cluster took while the question was open.
func TestBackupDuringTheQuestion(t *testing.T) {
	s := newSingleSite(t)
	s.put(1, 5)
	s.backup()
	s.Kill(t)
	dir := s.Members[0].DataDir
	if err := os.Rename(dir, dir+".away"); err != nil {
		t.Fatal(err)
	}
	answer := s.ask("restore dcs")
	if err := os.Rename(dir+".away", dir); err != nil {
		t.Fatal(err)
	}
	s.Start(t)
	s.put(6, 8)
	want, newer := s.rows(), s.backup()
	s.Kill(t)
	s.Members[0].Wipe(t)
	answer().Exits(t, command.ExitRefused, "backup "+newer.ID+" has new changes")
	s.restore()
	etcdtest.MustEqual(t, want, unleased(s.rows()))
}

// A disk that cannot be read at the last moment is unknown, not unchanged.
func TestDamageDuringTheQuestion(t *testing.T) {
	s := newSingleSite(t)
	s.put(1, 5)
	s.backup()
	s.Stop(t)
	answer := s.ask("restore dcs --from store")
	tool(t, "find", filepath.Join(s.Members[0].DataDir, "member", "wal"), "-type", "f", "-delete")
	answer().Exits(t, command.ExitOK, "was damaged or lost after the plan")
}

// The plan knows of writes that it cannot read: in a damaged backup, in one that is gone, and on the lost majority.
func TestUnreadableWritesAreNamed(t *testing.T) {
	t.Parallel()
	s := newSite(t, siteOptions{})
	s.putEach("/data/", 3)
	s.backup()
	s.Members[2].Stop(t)
	etcdtest.Put(t, s.Client(t, s.Members[0].ClientURL), "/data/late", "x")
	lost := s.backup()
	s.Kill(t)
	s.Members[0].Wipe(t)
	s.Members[1].Wipe(t)
	named := fmt.Sprintf("backup %s had revision %d, and is damaged or gone", lost.ID, lost.Revision)
	data := filepath.Join(s.storeDir(), "dcs", lost.Data.Key)
	write(t, data, []byte("damaged"))
	s.run("verify", "dcs", "--all").Exits(t, command.ExitVerify)
	s.run("restore", "dcs", "--plan").Exits(t, command.ExitOK, named)
	if err := os.RemoveAll(filepath.Dir(data)); err != nil {
		t.Fatal(err)
	}
	s.run("restore", "dcs", "--yes", "--from", "store").Exits(t, command.ExitOK, named,
		"they are lost", "the raft logs of only 1 of 3")
}

// After a compaction, no hash shows that an etcd was started empty.
func TestCompactedDiskOfAnotherHistory(t *testing.T) {
	s := newSingleSite(t)
	compactAndStop := func() {
		etcdtest.Compact(t, s.Client(t), etcdtest.Revision(t, s.Client(t)))
		s.Stop(t)
	}
	s.putEach("/old/", 5)
	s.backup()
	s.putEach("/old/", 7)
	compactAndStop()
	s.run("restore", "dcs", "--plan").Exits(t, command.ExitOK, "the last writes of backup")
	s.Start(t)
	s.backup()
	s.putEach("/more/", 1)
	compactAndStop()
	if r := s.run("restore", "dcs", "--plan").Exits(t, command.ExitOK); strings.Contains(r.String(), "another history") {
		t.Errorf("a doubt about an ordinary compaction:\n%s", r)
	}
	s.Members[0].Wipe(t)
	s.Start(t)
	s.putEach("/old/", 20) // the same keys, created at the same revisions
	compactAndStop()
	s.run("restore", "dcs", "--yes").Exits(t, command.ExitRefused, "may have been started empty", "--yes --at b")
	r := s.run("restore", "dcs", "--yes", "-v", "--from", "survivor:"+s.Members[0].Name).
		Exits(t, command.ExitOK, "which is of another history")
	if strings.Contains(r.Stdout, "RPO") {
		t.Errorf("no backup dates another history, so it has no RPO:\n%s", r)
	}
}

// A key was written again with the same value, and without its lease.
func TestKeyThatLostItsLease(t *testing.T) {
	s := newSingleSite(t)
	s.put(1, 5)
	client := s.Client(t)
	lease, err := client.Grant(t.Context(), 600)
	if err != nil {
		t.Fatal(err)
	}
	put := func(opts ...clientv3.OpOption) {
		if _, err := client.Put(t.Context(), "/lock", "same", opts...); err != nil {
			t.Fatal(err)
		}
	}
	put(clientv3.WithLease(lease.ID))
	stored := s.backup()
	put()
	s.Stop(t)
	restore := []string{"restore", "dcs", "--at", stored.ID}
	s.run(append(restore, "--plan", "--keep-leased", "/lock")...).Exits(t, command.ExitOK, "resets 1 key")
	s.run(append(restore, "--yes", "--drop-leased", "/lock")...).Exits(t, command.ExitOK, "removes 1 key")
	s.prune(1)
}

// Revisions do not show which of two clusters is ahead, nor which history a disk has.
func TestEffectOnAnotherHistory(t *testing.T) {
	s := newSingleSite(t)
	other := s.newCopy()
	other.putEach("/other/", 3)
	other.Stop(t)
	etcdtest.Compact(t, s.Client(t), s.put(1, 10))
	stored := s.backup()
	other.run("restore", "dcs", "--plan", "--other-cluster", "--at", stored.ID).Exits(t, command.ExitOK, "removes 3 keys")

	until(t, "2 s after the backup", func() bool { return time.Since(stored.Time) > 2*time.Second })
	s.rebuild(3)
	s.Stop(t)
	s.run("restore", "dcs", "--plan").Exits(t, command.ExitRefused, "another history", "--from survivor:")
}

// The third member stopped with the others, and stayed down when they went back. They have passed its revision.
func TestThirdDiskOfTheOldHistory(t *testing.T) {
	t.Parallel()
	s := newSite(t, siteOptions{})
	s.putEach("/a/", 1)
	s.backup()
	s.putEach("/old/", 3)
	third := s.Members[2]
	etcdtest.Revision(t, s.Client(t, third.ClientURL)) // it has applied everything
	third.Stop(t)
	s.Kill(t)
	s.Members[0].Wipe(t)
	s.Members[1].Wipe(t)
	s.Members[0].Start(t)
	s.Members[1].Start(t)
	s.endpoints = s.Endpoints()[:2]
	s.configure()
	client := s.Client(t, s.Members[0].ClientURL)
	for _, key := range []string{"/a/000", "/new/1", "/new/2", "/new/3", "/new/4"} {
		etcdtest.Put(t, client, key, "value")
	}
	etcdtest.Compact(t, client, etcdtest.Revision(t, client))
	s.backup()
	s.Kill(t)
	s.run("restore", "dcs", "--yes").Exits(t, command.ExitRefused, "removes 3 keys", "--from survivor:"+third.Name)
}

// A member that was split off has writes of its own, at revisions that the majority has passed.
func TestMemberThatWasSplitOff(t *testing.T) {
	t.Parallel()
	s := newSite(t, siteOptions{})
	s.put(1, 2)
	s.backup()
	s.Stop(t)
	alone := s.Members[2]
	alone.Args = append(alone.Args, "--force-new-cluster")
	alone.Start(t)
	etcdtest.Put(t, s.Client(t, alone.ClientURL), "/alone", "x")
	alone.Stop(t)
	alone.Args = alone.Args[:len(alone.Args)-1]
	s.Members[0].Start(t)
	s.Members[1].Start(t)
	s.endpoints = s.Endpoints()[:2]
	s.configure()
	for i := range 5 {
		etcdtest.Put(t, s.Client(t, s.Members[0].ClientURL), fmt.Sprint("/majority/", i), "x")
	}
	s.run("restore", "dcs", "--plan", "--replace-healthy", "dcs", "--at", s.backup().ID).
		Exits(t, command.ExitOK, alone.Name+" was a cluster of its own")
	s.Stop(t)
	s.run("restore", "dcs", "--yes").Exits(t, command.ExitRefused, "another history", "--from survivor:"+alone.Name)
}

func TestEffectOnAServingCluster(t *testing.T) {
	s := newSingleSite(t)
	s.put(1, 10)
	stored := s.backup()
	s.put(11, 30)
	client := s.Client(t)
	etcdtest.Put(t, client, "/app/01", "changed")
	etcdtest.Delete(t, client, "/app/02")
	etcdtest.Lease(t, client, 10*time.Minute, "/noise/a", "/noise/b")
	if _, err := client.UserAdd(t.Context(), "new", "secret"); err != nil {
		t.Fatal(err)
	}
	const effect = "undoes 23 changes: removes 20 keys, resets 1 key, brings back 1 key, changes 1 user"
	s.run("restore", "dcs", "--yes", "--replace-healthy", "dcs").Exits(t, command.ExitRefused, effect,
		"--at "+stored.ID)
	answer := s.ask("restore dcs --replace-healthy dcs --at " + stored.ID)
	s.put(31, 31)
	answer().Exits(t, command.ExitOK, effect+"; and loses what was written after the plan", "which the raft log of")
}

// Users have no revision.
func TestUsersAreData(t *testing.T) {
	s := newSingleSite(t)
	s.put(1, 5)
	s.backup()
	addUser := func(name string) {
		if _, err := s.Client(t).UserAdd(t.Context(), name, "secret"); err != nil {
			t.Fatal(err)
		}
	}
	addUser("first")
	s.Stop(t)
	s.run("restore", "dcs", "--yes").Exits(t, command.ExitOK, "from the disk of", "loses nothing that is known")
	if _, err := s.Client(t).UserGet(t.Context(), "first"); err != nil {
		t.Errorf("the user that only the disk had: %v", err)
	}
	addUser("second")
	s.run("rollback", "dcs", "--yes").Exits(t, command.ExitRefused, "changes 1 user", "--discard-writes")
}

// The only disk has the revision of the backup, and an earlier password.
func TestLaggingDiskHasOldPassword(t *testing.T) {
	t.Parallel()
	s := newSite(t, siteOptions{})
	leader, behind := s.Client(t, s.Leader(t).ClientURL), s.Followers(t)[0]
	if _, err := leader.UserAdd(t.Context(), "app", "old"); err != nil {
		t.Fatal(err)
	}
	etcdtest.Revision(t, s.Client(t, behind.ClientURL)) // it has applied everything
	behind.Stop(t)
	first := s.backup()
	if _, err := leader.UserChangePassword(t.Context(), "app", "new"); err != nil {
		t.Fatal(err)
	}
	last := s.backup()
	for _, m := range s.Members {
		if m != behind {
			m.Kill(t)
			m.Wipe(t)
		}
	}
	s.run("restore", "dcs", "--plan").Exits(t, command.ExitOK, "from backup "+last.ID)
	s.run("restore", "dcs", "--plan", "--at", first.ID).Exits(t, command.ExitOK, "up to backup "+last.ID)
	s.run("restore", "dcs", "--plan", "--from", "survivor:"+behind.Name).Exits(t, command.ExitOK, "up to backup "+last.ID)
}

// dropRows removes rows from the database of a stopped member, and leaves its raft index as it is. It spares the
// newest rows.
func dropRows(t *testing.T, m *etcdtest.Member, spare, n int) {
	t.Helper()
	db, err := bolt.Open(filepath.Join(m.DataDir, "member", "snap", "db"), 0o600, nil)
	if err != nil {
		t.Fatal(err)
	}
	defer db.Close()
	err = db.Update(func(tx *bolt.Tx) (err error) {
		for c := tx.Bucket([]byte("key")).Cursor(); n > 0 && err == nil; n-- {
			c.Last()
			for range spare {
				c.Prev()
			}
			err = c.Delete()
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
}

func TestMajorityOfDisksWins(t *testing.T) {
	t.Parallel()
	for name, spare := range map[string]int{"another revision": 0, "the same revision": 1} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := newSite(t, siteOptions{})
			s.backup()
			s.put(1, 30)
			want := s.rows()
			time.Sleep(time.Second) // etcd writes its database ten times a second, and reports that nowhere
			s.Kill(t)
			dropRows(t, s.Members[0], spare, 10)

			dir := s.Members[2].DataDir
			if err := os.Rename(dir, dir+".away"); err != nil {
				t.Fatal(err)
			}
			s.run("restore", "dcs", "--yes").Exits(t, command.ExitRefused, "no majority agrees",
				"--from survivor:"+s.Members[1].Name)
			if err := os.Rename(dir+".away", dir); err != nil {
				t.Fatal(err)
			}
			s.run("restore", "dcs", "--plan").Exits(t, command.ExitOK, "has other data", "was outvoted")
			s.restore()
			etcdtest.MustEqual(t, want, unleased(s.rows()))
		})
	}
}

// Each member of etcd 3.4 salts a password by itself. That is no disagreement, no other history, and no change.
func TestPasswordsOfEtcd34(t *testing.T) {
	t.Parallel()
	s := newSite(t, siteOptions{etcd: etcdtest.Options{Version: etcdtest.V34}})
	client := s.Client(t)
	for i := range 20 { // they need a page of their own
		if _, err := client.UserAdd(t.Context(), fmt.Sprint("app", i), "secret"); err != nil {
			t.Fatal(err)
		}
	}
	s.put(1, 2)
	s.backup()
	s.Stop(t)
	s.run("restore", "dcs", "--plan", "--from", "store").Exits(t, command.ExitOK, "loses nothing that is known.\n")
	s.run("restore", "dcs", "--yes").Exits(t, command.ExitOK, "loses nothing that is known.\n")
}

// The database of one member has the last writes, and its raft log is lost.
func TestDatabaseCountsWithoutItsLog(t *testing.T) {
	t.Parallel()
	s := newSite(t, siteOptions{})
	s.backup()
	behind := s.Followers(t)[0]
	behind.Stop(t)
	ahead := []*etcdtest.Member{s.Leader(t)}
	for i := range 5 {
		etcdtest.Put(t, s.Client(t, ahead[0].ClientURL), fmt.Sprint("/late/", i), "x")
	}
	want := etcdtest.Rows(t, s.Client(t, ahead[0].ClientURL))
	time.Sleep(time.Second) // as above
	for _, m := range s.Members {
		if m != behind {
			m.Kill(t)
			tool(t, "find", filepath.Join(m.DataDir, "member", "wal"), "-type", "f", "-delete")
		}
	}
	s.restore()
	etcdtest.MustEqual(t, want, unleased(s.rows()))
}

// A restore has undone a mistake, and its first backup is missing. The newest backup has the mistake.
func TestAbandonedHistoryIsNotChosen(t *testing.T) {
	s := newSingleSite(t)
	s.put(1, 10)
	good := s.backup()
	etcdtest.Delete(t, s.Client(t), "/app/01")
	bad := s.backup()
	first := s.restore("--at", good.ID, "--replace-healthy", "dcs").Backup
	dirs, _ := filepath.Glob(filepath.Join(s.storeDir(), "*", "snapshots", "*", "*-"+first))
	if len(dirs) != 1 || os.RemoveAll(dirs[0]) != nil {
		t.Fatalf("backup %s is in %v", first, dirs)
	}
	s.lose()
	s.run("restore", "dcs", "--yes").Exits(t, command.ExitRefused, "--at "+good.ID, "--at "+bad.ID)
	dirs, _ = filepath.Glob(filepath.Join(s.storeDir(), "*", "snapshots", "*", "*-"+good.ID))
	if len(dirs) != 1 || os.RemoveAll(dirs[0]) != nil {
		t.Fatalf("backup %s is in %v", good.ID, dirs)
	}
	s.run("restore", "dcs", "--yes").Exits(t, command.ExitRefused, "--yes --at "+bad.ID) // the other is gone
}

// Most keys of the backup were leased, and have ended since.
func TestEndedLeasesAreNoLoss(t *testing.T) {
	s := newSingleSite(t)
	s.put(1, 2)
	lease := etcdtest.Lease(t, s.Client(t), time.Hour, "/n/1", "/n/2", "/n/3", "/n/4", "/n/5")
	s.backup()
	if _, err := s.Client(t).Revoke(t.Context(), lease); err != nil {
		t.Fatal(err)
	}
	s.Stop(t)
	s.run("restore", "dcs", "--plan").Exits(t, command.ExitOK, "from the disk of")
	s.Start(t)
	s.backup()
	s.lose()
	s.restore()
}

func TestWriteDuringTheQuestionOfARollback(t *testing.T) {
	s := newSingleSite(t)
	s.put(1, 5)
	stored := s.backup()
	if _, err := s.Client(t).UserAdd(t.Context(), "undone", "secret"); err != nil {
		t.Fatal(err)
	}
	before := s.rows()
	s.restore("--at", stored.ID, "--replace-healthy", "dcs")
	answer := s.ask("rollback dcs") // that it brings the user back needs no flag
	s.put(6, 6)
	want := s.rows()
	answer().Exits(t, command.ExitRefused, "this run is undone", "--discard-writes")
	etcdtest.MustEqual(t, want, s.rows())
	s.run("rollback", "dcs", "--yes", "--discard-writes").Exits(t, command.ExitOK)
	etcdtest.MustEqual(t, before, unleased(s.rows()))
}

func TestKeptLeasedKeysAreData(t *testing.T) {
	t.Parallel()
	s := newSite(t, siteOptions{etcd: etcdtest.Options{Members: 1}, cluster: "    keep_leased: [/cache/]\n"})
	s.put(1, 5)
	s.backup()
	etcdtest.Lease(t, s.Client(t), time.Hour, "/cache/a")
	s.run("restore", "dcs", "--yes", "--replace-healthy", "dcs").Exits(t, command.ExitOK, "removes 1 key")
	s.run("runs", "prune", "dcs").Exits(t, command.ExitOK, "saved")
}

// A cluster was rebuilt by hand, has other keys at the revision of the backup, and is stopped.
func TestDiskOfAnotherHistoryAtTheSameRevision(t *testing.T) {
	s := newSingleSite(t)
	s.put(1, 5)
	pause(s.backup())
	s.restartEmpty()
	s.put(11, 15)
	s.Stop(t)
	s.run("restore", "dcs", "--yes").Exits(t, command.ExitRefused, "another history", "removes 5 keys",
		"--from survivor:"+s.Members[0].Name)
}

// Two members have restarted empty and serve. The third has a write that no backup has.
func TestDiskBesideAnEmptyMajority(t *testing.T) {
	t.Parallel()
	s := newSite(t, siteOptions{})
	s.put(1, 20)
	s.backup()
	s.put(21, 21)
	want := s.rows()
	s.Stop(t)
	for _, m := range s.Members[:2] {
		m.Wipe(t)
		m.Start(t)
	}
	s.Members[0].WaitHealthy(t)
	from := "survivor:" + s.Members[2].Name
	s.run("restore", "dcs", "--yes").Exits(t, command.ExitRefused, "--from "+from+" --replace-healthy dcs")
	s.restore("--from", from, "--replace-healthy", "dcs")
	etcdtest.MustEqual(t, want, unleased(s.rows()))
}

// A new data dir is lost before its member has started. The journal beside it remains.
func TestNewDirIsLostBeforeTheStart(t *testing.T) {
	t.Parallel()
	s := newSite(t, siteOptions{})
	s.put(1, 3)
	b := s.backup()
	s.put(4, 5)
	want := s.rows()
	for _, args := range [][]string{
		{"restore", "dcs", "--yes", "--at", b.ID, "--replace-healthy", "dcs"}, {"rollback", "dcs", "--yes"},
	} {
		s.killed("exchange", args...)
		if err := os.RemoveAll(s.Members[1].DataDir); err != nil {
			t.Fatal(err)
		}
		s.run(args...).Exits(t, command.ExitOK)
	}
	etcdtest.MustEqual(t, want, s.rows())
	s.settled()
}

func TestEffectNamesADamagedDisk(t *testing.T) {
	s := newSingleSite(t)
	s.put(1, 3)
	s.backup()
	s.Stop(t)
	write(t, s.Members[0].DataDir+"/member/snap/db", make([]byte, 1<<15))
	plan := s.run("restore", "dcs", "--plan", "--from", "store").Exits(t, command.ExitOK, "may have had more")
	mustLack(t, plan, "for another source")
}

// The run has started its cluster, which no line knows yet, and which has compacted all earlier revisions.
func TestOtherRevisionAfterAnUnfinishedRun(t *testing.T) {
	s := newSingleSite(t)
	s.put(1, 1)
	s.backup()
	s.put(2, 4)
	s.killed("start", "restore", "dcs", "--yes", "--replace-healthy", "dcs", "--at", "4")
	s.WaitHealthy(t)
	s.run("restore", "dcs", "--plan", "--replace-healthy", "dcs", "--at", "3").
		Exits(t, command.ExitOK, "the last known one before 3")
}

// An import is never the source by itself, but the effect must not hide that it has more.
func TestEffectNamesLaterImport(t *testing.T) {
	t.Parallel()
	s := newSite(t, siteOptions{etcd: etcdtest.Options{Members: 1}})
	s.putEach("/data/", 3)
	s.backup()
	s.putEach("/later/", 3)
	s.Stop(t)
	s.run("import", "dcs", filepath.Join(s.Members[0].DataDir, "member", "snap", "db")).Exits(t, command.ExitOK)
	s.lose()
	s.run("restore", "dcs", "--plan").Exits(t, command.ExitOK, "has revision 7, and was not compared")
}

// A higher revision under another cluster id does not show that a source contains the backup.
func TestEffectOfAnotherClusterID(t *testing.T) {
	t.Parallel()
	s := newSite(t, siteOptions{etcd: etcdtest.Options{Members: 1}})
	s.fill(34, 1<<20) // too large to be compared by its rows
	full := s.backup()
	s.Members[0].Args = append(s.Members[0].Args, "--initial-cluster-token=other")
	s.restartEmpty()
	s.putEach("/new/", int(full.Revision))
	s.Stop(t)
	file := filepath.Join(s.dir, "db")
	tool(t, "cp", filepath.Join(s.Members[0].DataDir, "member", "snap", "db"), file)
	want := "what only backup " + full.ID + " has"
	s.run("restore", "dcs", "--plan", "--from", "survivor:"+s.Members[0].Name).Exits(t, command.ExitOK, want)
	s.lose()
	s.run("restore", "dcs", "--plan", "--from", "file:"+file, "--target-version", etcdtest.Latest).
		Exits(t, command.ExitOK, want)
}

// A large backup cannot be compared with a compacted disk, so nothing is proven.
func TestEffectBesideALargeBackup(t *testing.T) {
	t.Parallel()
	s := newSite(t, siteOptions{etcd: etcdtest.Options{Members: 1}})
	s.fill(34, 1<<20)
	full := s.backup()
	s.putEach("/later/", 2)
	etcdtest.Compact(t, s.Client(t), etcdtest.Revision(t, s.Client(t)))
	s.Stop(t)
	s.run("restore", "dcs", "--plan").Exits(t, command.ExitOK, "the last writes of backup "+full.ID)
}

// The spool has the last copy of a disk that is lost while the question is open.
func TestSourceIsLostDuringTheQuestion(t *testing.T) {
	t.Parallel()
	for name, lost := range map[string]bool{"it restarts empty": true, "it restarts whole": false} {
		t.Run(name, func(t *testing.T) {
			s := newSingleSite(t)
			s.put(1, 5)
			s.backup()
			s.put(6, 8)
			s.Kill(t)
			answer := s.ask("restore dcs")
			if lost {
				s.Wipe(t)
			}
			s.Start(t)
			s.put(9, 9)
			r := answer()
			r.Exits(t, command.ExitRefused)
			kept := s.spooled()
			if (len(kept) == 1) != lost || lost && !strings.Contains(r.Stdout, "import dcs "+kept[0]) {
				t.Fatalf("the spool has %q after %s", kept, r.Stdout)
			}
			if lost {
				s.run("import", "dcs", kept[0]).Exits(t, command.ExitOK, "8 keys")
			}
		})
	}
}

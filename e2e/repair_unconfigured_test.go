package e2e

import (
	"path/filepath"
	"testing"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/requorum/requorum/internal/etcdtest"
	"github.com/requorum/requorum/internal/etcdtest/command"
)

// Without a configuration, a plan leaves no file, and needs neither /var/lib nor, with --spool-dir, another directory.
// After a repair, it does not replace the file that the repair has written.
func TestRepairPlanWritesNoConfiguration(t *testing.T) {
	t.Parallel()
	inPrivate(t, `mkdir lib tmp; mount --bind lib /var/lib; up one 2379
ctl=`+etcdtest.Binary(t, "etcdctl", etcdtest.Latest)+`
$ctl user add root:secret; $ctl user grant-role root root; $ctl auth enable; export ETCDCTL_USER=root:secret
TMPDIR=$PWD/tmp requorum repair --plan
TMPDIR=$PWD/missing requorum repair --plan --spool-dir spool --allow-tmpfs-spool
test -z "$(find lib tmp -mindepth 1; find spool -name 'requorum-plan-*')"

requorum repair
before=$(stat -c '%i %y' lib/requorum/repair/etcd.*)
TMPDIR=$PWD/tmp requorum repair --plan
test "$before" = "$(stat -c '%i %y' lib/requorum/repair/etcd.*)"`).Exits(t, command.ExitOK, `"etcd" serves`)
}

// The backup that repair takes before it puts keys back gets the key of the call, as the typed command does.
func TestRepairByFlagsEncryptsItsBackup(t *testing.T) {
	t.Parallel()
	s := newOneMemberSite(t)
	run := func(args ...string) command.Result {
		return start(t, t.TempDir(), nil, append(args, "--store", s.storeDir(), "--endpoints", s.endpoints[0],
			"--identity-file", filepath.Join(s.dir, "age.key"), "--spool-dir", s.spool, "--allow-tmpfs-spool")...).Wait(t)
	}
	s.putEach("/app/", 30)
	s.putEach("/other/", 5)
	run("backup").Exits(t, command.ExitOK)
	if _, err := s.Client(t).Delete(t.Context(), "/app/", clientv3.WithPrefix()); err != nil {
		t.Fatal(err)
	}

	// After the backup, repair asks whether the deletion was a mistake.
	run("repair", "--yes").Exits(t, command.ExitRefused)
	encrypted, _ := filepath.Glob(s.storeDir() + "/*/snapshots/*/*/db.zst.age") // the pattern is valid
	plain, _ := filepath.Glob(s.storeDir() + "/*/snapshots/*/*/db.zst")
	if len(encrypted) != 2 || len(plain) > 0 {
		t.Errorf("encrypted: %q; plain: %q", encrypted, plain)
	}
}

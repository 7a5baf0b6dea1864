package e2e

import (
	"encoding/binary"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"testing"
	"time"

	bolt "go.etcd.io/bbolt"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/server/v3/lease/leasepb"
	"google.golang.org/protobuf/proto"

	"github.com/requorum/requorum/internal/etcdtest"
	"github.com/requorum/requorum/internal/etcdtest/command"
)

// changedKeys are the numbers of keys in the effect of a restore.
type changedKeys struct {
	Removed  int `json:"removed_keys"`
	Reset    int `json:"reset_keys"`
	Returned int `json:"returned_keys"`
}

// mustRestoreWith restores a backup over the cluster that serves, and fails the test unless that has the effect.
func (s *site) mustRestoreWith(want changedKeys, id string) {
	s.t.Helper()
	var report struct{ Effect *changedKeys }
	s.run("-o", "json", "restore", "dcs", "--yes", "--replace-healthy", "dcs", "--at", id).
		Exits(s.t, command.ExitOK).Decode(s.t, &report)
	if report.Effect == nil || *report.Effect != want {
		s.t.Errorf("the effect is %+v, want %+v", report.Effect, want)
	}
}

// leasesBelow returns the leases of the keys below a prefix, by key.
func (s *site) leasesBelow(prefix string) map[string]clientv3.LeaseID {
	s.t.Helper()
	leases := map[string]clientv3.LeaseID{}
	for _, kv := range s.keysBelow(prefix) {
		leases[string(kv.Key)] = clientv3.LeaseID(kv.Lease)
	}
	return leases
}

func (s *site) mustHaveLeases(prefix string, want map[string]clientv3.LeaseID) {
	s.t.Helper()
	if got := s.leasesBelow(prefix); !maps.Equal(got, want) {
		s.t.Errorf("the keys and their leases are %x, want %x", got, want)
	}
}

// putLeasedNoise writes leased keys below a directory that are no data, although most have a TTL of a day.
func (s *site) putLeasedNoise(dir string) {
	s.t.Helper()
	client := s.Client(s.t)
	lease := etcdtest.Lease(s.t, client, 24*time.Hour, dir+"k8s/masterleases/10.0.0.1")
	for key, value := range map[string]string{
		fmt.Sprintf("job/%x", lease): "",
		"k8s/events/default/pod.17":  "k8s\x00\n\x0b\n\x02v1\x12\x05Event",
		"k8s/masterleases/10.0.0.1":  "k8s\x00\n\x0f\n\x02v1\x12\x09Endpoints",
		"pg/leader":                  "a",
		"pg/members/a":               `{"state":"running","role":"primary","api_url":"http://127.0.0.1:1/patroni"}`,
	} {
		etcdtest.Put(s.t, client, dir+key, value, clientv3.WithLease(lease))
	}
}

// Keys with a long TTL count as a loss, and their last copy is saved. Locks and registrations do not count, and neither
// does the new lease that a restore has given to a key.
func TestLeasedDataIsALoss(t *testing.T) {
	s := newSingleSite(t)
	s.put(1, 2)
	etcdtest.Lease(t, s.Client(t), 24*time.Hour, "/sessions/old")
	stored := s.backup()

	s.putLeasedNoise("/")
	etcdtest.Lease(t, s.Client(t), 10*time.Minute, "/services/a")
	s.mustRestoreWith(changedKeys{}, stored.ID)
	s.prune(0)

	etcdtest.Lease(t, s.Client(t), 24*time.Hour, "/sessions/a", "/sessions/b", "/sessions/c", "/sessions/d", "/events/e")
	s.mustRestoreWith(changedKeys{Removed: 5}, stored.ID)
	saved := s.prune(1)[0].Saved
	s.run("get", "dcs", "/sessions/a", "--at", saved).Exits(t, command.ExitOK)
}

func TestRestoreKeysPutsLeasedKeysBack(t *testing.T) {
	s := newSingleSite(t)
	client := s.Client(t)
	s.put(1, 1)
	s.backup()
	want := map[string]clientv3.LeaseID{
		"/app/01":      0,
		"/app/session": etcdtest.Lease(t, client, 24*time.Hour, "/app/session"),
		"/app/service": etcdtest.Lease(t, client, 10*time.Minute, "/app/service"),
	}
	holder := etcdtest.Lease(t, client, 10*time.Minute, "/app/released")
	ended := etcdtest.Lease(t, client, time.Hour, "/app/ended")
	s.putLeasedNoise("/app/")
	first := fmt.Sprint(etcdtest.Revision(t, client))
	etcdtest.Delete(t, client, "/app/released")
	etcdtest.Delete(t, client, "/app/", clientv3.WithPrefix())
	if _, err := client.Revoke(t.Context(), ended); err != nil {
		t.Fatal(err)
	}
	putBack := func(args ...string) (saved string) {
		var result struct{ Saved string }
		s.run(append([]string{"-o", "json", "restore-keys", "dcs", "--yes"}, args...)...).
			Exits(t, command.ExitOK).Decode(t, &result)
		return result.Saved
	}

	saved := putBack("/app/", "--prefix")
	s.mustHaveLeases("/app/", want)
	undone := putBack("--undo", saved)
	s.mustHaveLeases("/app/", nil)
	putBack("--undo", undone)
	s.mustHaveLeases("/app/", want)

	// The key that its owner has released returns only by its name.
	putBack("/app/", "--prefix", "--at", first)
	s.mustHaveLeases("/app/", want)
	putBack("/app/released")
	want["/app/released"] = holder
	s.mustHaveLeases("/app/", want)
}

// A deletion of leased keys alone is found. A lease that ends during the question does not keep other keys out.
func TestRestoreKeysFindsLeasedDeletions(t *testing.T) {
	s := newSingleSite(t)
	client := s.Client(t)
	s.backup()
	want := map[string]clientv3.LeaseID{"/services/a": etcdtest.Lease(t, client, 10*time.Minute, "/services/a")}
	ended := etcdtest.Lease(t, client, 10*time.Minute, "/services/b")
	etcdtest.Delete(t, client, "/services/", clientv3.WithPrefix())

	answer := s.ask("restore-keys dcs /services/ --prefix")
	if _, err := client.Revoke(t.Context(), ended); err != nil {
		t.Fatal(err)
	}
	answer().Exits(t, command.ExitPartly)
	s.mustHaveLeases("/services/", want)
}

// etcd writes its first checkpoint only after five minutes, so the test writes them into a snapshot.
func TestRestoreUsesLeaseCheckpoints(t *testing.T) {
	s := newSingleSite(t)
	client := s.Client(t)
	rows := []*leasepb.Lease{
		{ID: int64(etcdtest.Lease(t, client, 24*time.Hour, "/keys/data")), TTL: 86400, RemainingTTL: 2000},
		{ID: int64(etcdtest.Lease(t, client, 420*time.Second, "/keys/lock")), TTL: 420, RemainingTTL: 103},
	}
	s.backup()
	file := filepath.Join(s.dir, "checkpointed.db")
	s.run("export", "dcs", "-f", file).Exits(t, command.ExitOK)
	if err := os.Truncate(file, int64(len(read(t, file)))&^511); err != nil { // its checksum
		t.Fatal(err)
	}
	db, err := bolt.Open(file, 0o600, nil)
	if err != nil {
		t.Fatal(err)
	}
	err = db.Update(func(tx *bolt.Tx) (err error) {
		for _, l := range rows {
			row, invalid := proto.Marshal(l)
			key := binary.BigEndian.AppendUint64(nil, uint64(l.ID))
			err = errors.Join(err, invalid, tx.Bucket([]byte("lease")).Put(key, row))
		}
		return err
	})
	if err := errors.Join(err, db.Close()); err != nil {
		t.Fatal(err)
	}

	s.restore("--from", "file:"+file, "--replace-healthy", "dcs")
	ttls, leases := etcdtest.Leases(t, s.Client(t)), s.leasesBelow("/keys/")
	if data, lock := ttls[leases["/keys/data"]], ttls[leases["/keys/lock"]]; data > 2000 || data <= 600 || lock != 420 {
		t.Errorf("the data stays for %d s, and what may be a lock for %d s", data, lock)
	}
}

// After a restore, an application can revoke only the leases that keep_leased has kept.
func TestRevocationAfterARestore(t *testing.T) {
	t.Parallel()
	s := newSite(t, siteOptions{etcd: etcdtest.Options{Members: 1}, cluster: "    keep_leased: [/sessions/kept]\n"})
	kept := etcdtest.Lease(t, s.Client(t), 24*time.Hour, "/sessions/kept")
	other := etcdtest.Lease(t, s.Client(t), 24*time.Hour, "/sessions/other")
	s.backup()
	s.lose()
	s.restore()

	for lease, want := range map[clientv3.LeaseID]error{kept: nil, other: rpctypes.ErrLeaseNotFound} {
		if _, err := s.Client(t).Revoke(t.Context(), lease); !errors.Is(err, want) {
			t.Errorf("the revocation of %x returns %v, want %v", lease, err, want)
		}
	}
	if left := s.leasesBelow("/sessions/"); len(left) != 1 || left["/sessions/other"] == 0 {
		t.Errorf("these keys are left: %v", left)
	}
}

func TestDeletionOfTheOnlyKeyWithoutALease(t *testing.T) {
	s := newSingleSite(t)
	s.put(1, 1)
	etcdtest.Lease(t, s.Client(t), time.Hour, "/n/1", "/n/2", "/n/3", "/n/4", "/n/5")
	s.backup()
	etcdtest.Delete(t, s.Client(t), "/app/01")
	if warnings := s.backup().Warnings; len(warnings) > 0 {
		t.Errorf("the backup warns: %q", warnings)
	}
	s.run("check", "dcs").Exits(t, command.ExitOK)
	s.lose()
	s.run("repair", "--yes").Exits(t, command.ExitOK)
	if keys := s.leasesBelow("/"); len(keys) != 5 {
		t.Errorf("the keys are %v", keys)
	}
}

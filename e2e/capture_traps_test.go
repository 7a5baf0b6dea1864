package e2e

import (
	"bytes"
	"crypto/sha256"
	"encoding/binary"
	"fmt"
	"maps"
	"strings"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/server/v3/lease/leasepb"
	"google.golang.org/protobuf/proto"

	"github.com/requorum/requorum/internal/etcdtest"
	"github.com/requorum/requorum/internal/etcdtest/command"
	"github.com/requorum/requorum/internal/etcdtest/need"
)

// The traps that need a faulty server or much time are tested in backup/capture.

// trapCaptured writes a key, waits until it is captured, and returns its revision.
func (s *site) trapCaptured() int64 {
	s.t.Helper()
	return s.propAwaitCaptured(func() { etcdtest.Put(s.t, s.Client(s.t), "/mark", "") })
}

// TestCaptureTrapsWhileAppending compares a backup and its captured changes with the member's own database.
func TestCaptureTrapsWhileAppending(t *testing.T) {
	t.Parallel()
	s := newSite(t, siteOptions{cluster: propCapture, etcd: etcdtest.Options{Members: 1,
		ExtraFlags: []string{"--max-request-bytes=200000"}}})
	client, long := s.Client(t), "/many/"+strings.Repeat("x", 1000)
	etcdtest.Compact(t, client, etcdtest.Put(t, client, "/first", ""))
	serve := s.propServe()
	s.trapCaptured()
	lasting := etcdtest.Lease(t, client, time.Hour, "/lasting")
	s.trapCaptured()

	serve.Kill(t)
	backups := len(s.list())
	ended := etcdtest.Lease(t, client, time.Hour, "/ended")
	beforeEnd := etcdtest.Revision(t, client)
	if _, err := client.Revoke(t.Context(), ended); err != nil {
		t.Fatal(err)
	}
	serve = s.propServe()
	twice, err := client.Txn(t.Context()).Then(propTwice("/z")...).Commit()
	if err != nil {
		t.Fatal(err)
	}
	etcdtest.MustFill(t, client, etcdtest.FillOptions{Prefix: long, Keys: 2000, ValueSize: 10})
	huge := etcdtest.Delete(t, client, long, clientv3.WithPrefix())
	newest := s.trapCaptured()
	hash, err := client.HashKV(t.Context(), s.Endpoints()[0], newest)
	if err != nil {
		t.Fatal(err)
	}
	serve.Kill(t)
	s.Stop(t)
	file, earlier := s.propExport(newest), s.propExport(beforeEnd)
	rows, live := propBucket(t, file, "key"), propBucket(t, s.Members[0].DataDir+"/member/snap/db", "key")

	number := func(n int64) string { return string(binary.BigEndian.AppendUint64(nil, uint64(n))) }
	isDeletion := func(revision, sub int64) bool { return rows[number(revision)+"_"+number(sub)+"t"] != "" }
	ttl := func(file string, id clientv3.LeaseID) int64 {
		var l leasepb.Lease
		if err := proto.Unmarshal([]byte(propBucket(t, file, "lease")[number(int64(id))]), &l); err != nil {
			t.Fatal(err)
		}
		return l.TTL
	}
	data := read(t, file)
	sum := sha256.Sum256(data[:len(data)-sha256.Size])
	hashed := tool(t, etcdutl(t), "hashkv", file)
	for name, isTrue := range map[string]bool{
		"a restart needs no backup":                        len(s.list()) == backups,
		"puts and deletions have the bytes of etcd's rows": maps.Equal(rows, live),
		"a key is twice in one revision":                   isDeletion(twice.Header.Revision, 1),
		"sub-revisions continue across fragments":          isDeletion(huge, 1999),
		"HashKV is equal at equal compaction":              strings.Contains(hashed, fmt.Sprint(hash.Hash)),
		"a lease has its granted TTL":                      ttl(file, lasting) == 3600,
		"a key whose lease is gone still expires":          ttl(earlier, ended) == 1,
		"the trailing SHA-256 is valid":                    bytes.HasSuffix(data, sum[:]),
	} {
		if !isTrue {
			t.Errorf("not true: %s", name)
		}
	}
}

// A watch delivers no users, and a token is checked only when a watch is created.
func TestCaptureTrapsOfUsers(t *testing.T) {
	t.Parallel()
	for _, version := range etcdtest.Variations([]string{etcdtest.V37}, etcdtest.V34, etcdtest.V35, etcdtest.V36) {
		t.Run(version, func(t *testing.T) {
			s := newSite(t, siteOptions{cluster: propCapture + "    username: root\n    password_file: password",
				etcd: etcdtest.Options{Members: 1, Version: version, ExtraFlags: []string{"--bcrypt-cost=4"}}})
			s.EnableAuth(t, "secret")
			s.file("password", "secret")
			s.propServe()
			s.trapCaptured()
			backups := len(s.list())
			// A change of the password also ends the tokens of the user.
			if _, err := s.Client(t).UserChangePassword(t.Context(), "root", "secret"); err != nil {
				t.Fatal(err)
			}
			until(t, "a backup after the change of a user", func() bool { return len(s.list()) > backups })
			newest := s.trapCaptured()
			s.Stop(t)
			live := propBucket(t, s.Members[0].DataDir+"/member/snap/db", "authUsers")
			if !maps.Equal(live, propBucket(t, s.propExport(newest), "authUsers")) {
				t.Error("the newest state has the old password")
			}
			s.lose()
			s.run("restore", "dcs", "--plan").Exits(t, command.ExitOK, "users and roles are those of the backup")
		})
	}
}

// The captured history can be larger than the quota, because the cluster was compacted meanwhile.
func TestCaptureTrapOfQuota(t *testing.T) {
	t.Parallel()
	need.Tier(t, need.Nightly)
	s := newSite(t, siteOptions{cluster: propCapture, etcd: etcdtest.Options{Members: 1, QuotaBytes: 8 << 20}})
	client, serve := s.Client(t), s.propServe()
	s.trapCaptured()
	for range 6 {
		etcdtest.MustFill(t, client, etcdtest.FillOptions{Keys: 200, ValueSize: 8000})
		etcdtest.Compact(t, client, s.trapCaptured()-1)
	}
	want := s.rows()
	serve.Kill(t)
	s.lose()
	s.run("restore", "dcs", "--yes").Exits(t, command.ExitOK)
	etcdtest.MustEqual(t, want, s.rows())
	etcdtest.Put(t, s.Client(t), "/after", "the quota is not exceeded")
}

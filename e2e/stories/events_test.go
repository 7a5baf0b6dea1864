package stories

import (
	"bytes"
	"context"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"go.etcd.io/bbolt"
	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/requorum/requorum/internal/etcdtest"
)

// events are what the world does, between commands and in the middle of them.
var events = []action{
	{"write", whileServing(12), func(s *site) { s.write(1 + s.random.IntN(3)) }},
	{"delete", whileServing(4), (*site).deleteKey},
	{"leases come and go", whileServing(3), (*site).changeLeases},
	{"change users", whileServing(5), (*site).changeUsers},
	{"compact", whileServing(2), (*site).compact},
	{"power failure", whileRunning(8), func(s *site) {
		pick(s.random, func() {}, s.deleteKey, s.changeUsers, s.changeLeases, func() { s.write(1) })()
		s.crash(s.Members...)
	}},
	{"power failure before the database has the last writes", whileServing(2), (*site).crashWithStaleDatabase},
	{"members crash", whileRunning(2), func(s *site) { s.crash(s.someMembers()...) }},
	{"disks are lost", func(s *site) int { return 3 * len(s.Members) }, func(s *site) {
		s.write(s.random.IntN(2))
		s.lose(s.someMembers()...)
	}},
	{"a disk is damaged", func(s *site) int { return when(len(s.disks()) > 0, 1) }, (*site).damage},
	{"a member misses writes", func(s *site) int { return when(s.serves() && len(s.majority()) == 3, 4) },
		(*site).diverge},
	{"members return", func(s *site) int { return when(len(s.running()) < len(s.disks()), 8) }, (*site).returnMembers},
	{"empty restart", always(1), (*site).restartEmpty},
	{"rebuilt by hand", always(1), (*site).rebuild},
	{"a second cluster under the same name", func(s *site) int { return when(len(s.sites) == 1, 2) },
		func(s *site) { s.unusual = true; s.addSite("staging", 1).write(4) }},
	{"the store goes or returns", func(s *site) int { return 1 + when(s.storeMissing, 8) }, (*site).toggleStore},
}

func always(weight int) func(*site) int { return func(*site) int { return weight } }

func whileServing(weight int) func(*site) int {
	return func(s *site) int { return when(s.serves(), weight) }
}

func whileRunning(weight int) func(*site) int {
	return func(s *site) int { return when(len(s.running()) > 0, weight) }
}

// unique returns a value that no other write has.
func (s *site) unique() string {
	s.writes++
	return fmt.Sprint(s.name, "-", s.writes)
}

// write creates or overwrites n keys.
func (s *site) write(n int) {
	for range n {
		s.put(fmt.Sprintf("/%s/%d", pick(s.random, "app", "app", "db"), s.random.IntN(6)))
	}
}

func (s *site) put(key string) {
	value := s.unique()
	s.change("put "+key+" "+value, func(ctx context.Context, c *clientv3.Client) error {
		_, err := c.Put(ctx, key, value)
		return err
	})
}

// someKey returns a key that the current history has changed recently, or else any key.
func (s *site) someKey() string {
	entries := s.current().entries
	then, now := entries[max(0, len(entries)-2-s.random.IntN(4))].keys(), s.current().last().keys()
	all := maps.Clone(then)
	maps.Copy(all, now)
	keys := slices.Sorted(maps.Keys(all))
	if changed := filter(keys, func(key string) bool { return then[key] != now[key] }); len(changed) > 0 {
		keys = changed
	}
	if len(keys) == 0 {
		return "/app/0"
	}
	return pick(s.random, keys...)
}

func (s *site) deleteKey() {
	s.deletePrefix(pick(s.random, s.someKey(), s.someKey(), s.someKey(), "/app/"))
}

func (s *site) deletePrefix(key string) {
	s.change("del --prefix "+key, func(ctx context.Context, c *clientv3.Client) error {
		_, err := c.Delete(ctx, key, clientv3.WithPrefix())
		return err
	})
}

// changeLeases registers a key whose lease ends during the next steps, or outlasts the story.
func (s *site) changeLeases() {
	key, ttl := "/locks/"+s.unique(), pick[int64](s.random, 1, 2, 600)
	s.change(fmt.Sprintf("put %s held --lease $(lease %s %d)", key, s.name, ttl),
		func(ctx context.Context, c *clientv3.Client) error {
			lease, err := c.Grant(ctx, ttl)
			if err == nil {
				_, err = c.Put(ctx, key, "held", clientv3.WithLease(lease.ID))
			}
			return err
		})
}

// changeUsers adds a user, or deletes one. It spares the newest user, so that no state repeats at one revision.
func (s *site) changeUsers() {
	users := filter(slices.Collect(maps.Keys(s.current().last().state)), func(key string) bool { return key[0] != '/' })
	if len(users) > 1 && s.chance(60) {
		name := strings.TrimPrefix(slices.Min(users), "user ")
		s.change("user delete "+name, func(ctx context.Context, c *clientv3.Client) error {
			_, err := c.UserDelete(ctx, name)
			return err
		})
		return
	}
	s.writes++
	name := fmt.Sprintf("u%03d", s.writes)
	s.change("user add --no-password "+name, func(ctx context.Context, c *clientv3.Client) error {
		_, err := c.UserAddWithOptions(ctx, name, "", &clientv3.UserAddOptions{NoPassword: true})
		return err
	})
}

func (s *site) compact() {
	revision := s.current().last().revision
	s.change(fmt.Sprint("compact --physical ", revision), func(ctx context.Context, c *clientv3.Client) error {
		_, err := c.Compact(ctx, revision, clientv3.WithCompactPhysical())
		return err
	})
}

// someMembers returns at least one member.
func (s *site) someMembers() (some []*etcdtest.Member) {
	for _, i := range s.random.Perm(len(s.Members))[:min(len(s.Members), pick(s.random, 1, 2, 2, 3))] {
		some = append(some, s.Members[i])
	}
	return some
}

func (s *site) crash(members ...*etcdtest.Member) {
	for _, m := range members {
		s.note("crash %s/%s", s.name, m.Name)
		m.Kill(s.t)
	}
}

// boot starts members, unless requorum has forbidden it.
func (s *site) boot(members ...*etcdtest.Member) {
	for _, m := range members {
		s.note("boot %s/%s", s.name, m.Name)
		m.Boot(s.t)
	}
	s.observe()
}

func (s *site) lose(members ...*etcdtest.Member) {
	s.crash(members...)
	for _, m := range members {
		s.note("rm -rf %s/%s/data", s.name, m.Name)
		m.Wipe(s.t)
	}
}

// crashWithStaleDatabase leaves the last writes only in the raft logs, as etcd does if it commits in batches.
func (s *site) crashWithStaleDatabase() {
	members := s.majority()
	copyFile := func(from, to string) {
		for _, m := range members {
			s.note("cp %s/%s/data/{%s,%s}", s.name, m.Name, from, to)
			file, err := os.ReadFile(filepath.Join(m.DataDir, from))
			s.must(err)
			s.must(os.WriteFile(filepath.Join(m.DataDir, to), file, 0o600))
		}
	}
	copyFile("member/snap/db", "member/stale.db")
	s.write(2)
	s.crash(s.Members...)
	copyFile("member/snap/db", loggedFile)
	copyFile("member/stale.db", "member/snap/db")
}

// damage overwrites the database of a member, or its raft log after the first records.
func (s *site) damage() {
	s.unusual = true
	disk := pick(s.random, s.disks()...)
	s.crash(s.member(disk.member))
	path, offset, size := databaseFile(disk.path), int64(0), 1<<16
	if logs := glob(disk.path + "/member/wal/*.wal"); len(logs) > 0 && s.chance(50) {
		path, offset, size = logs[0], 256, 64
		s.must(os.RemoveAll(filepath.Join(disk.path, loggedFile)))
	}
	s.overwrite(path, offset, size)
}

func (s *site) overwrite(path string, offset int64, size int) {
	s.note("damage %s %d %d", path, offset, size)
	f, err := os.OpenFile(path, os.O_WRONLY, 0)
	s.must(err)
	defer f.Close()
	_, err = f.WriteAt(bytes.Repeat([]byte("x"), size), offset)
	s.must(err)
}

// diverge removes a write from the database of a member that has applied it, as a bug of etcd 3.5.0 to 3.5.2 did.
func (s *site) diverge() {
	if anyDiverged(s.disks()) {
		return
	}
	s.unusual = true
	m, key := pick(s.random, s.Members...), "/app/"+s.unique()
	s.put(key)
	s.crash(m)
	s.note("forget %s/%s %s", s.name, m.Name, key)
	db, err := bbolt.Open(databaseFile(m.DataDir), 0o600, nil)
	s.must(err)
	s.must(db.Update(func(tx *bbolt.Tx) error {
		rows := tx.Bucket([]byte("key")).Cursor()
		for k, row := rows.Last(); k != nil; k, row = rows.Prev() {
			if bytes.Contains(row, []byte(key)) {
				s.must(rows.Delete())
				return os.WriteFile(filepath.Join(m.DataDir, divergedFile), nil, 0o600)
			}
		}
		return nil
	}))
	s.must(db.Close())
	s.boot(m)
}

// returnMembers starts the members that have a data dir. Usually the clients write at once.
func (s *site) returnMembers() {
	s.boot(filter(s.Members, func(m *etcdtest.Member) bool { return !m.Running() && exists(m.DataDir) })...)
	s.write(s.random.IntN(3))
}

// restartEmpty lets the service manager start members whose disks are lost.
func (s *site) restartEmpty() {
	s.unusual = true
	members := pick(s.random, s.Members, s.someMembers())
	s.lose(members...)
	s.boot(members...)
}

// rebuild creates a new cluster on the same machines.
func (s *site) rebuild() {
	s.unusual = true
	s.lose(s.Members...)
	token := s.unique()
	s.note("echo %s >%s/token", token, s.name)
	for _, m := range s.Members {
		m.Args = append(m.Args, "--initial-cluster-token="+token)
	}
	if s.boot(s.Members...); s.serves() {
		s.current().origin = rebuilt
		s.write(3)
	}
}

// toggleStore unmounts the first store, or mounts it again. What was written to the mount point is then hidden.
func (s *site) toggleStore() {
	s.unusual = true
	store := filepath.Join(s.dir, s.stores[0])
	move := func(from, to string) {
		if exists(from) {
			s.note("mv %s %s", from, to)
			s.must(os.Rename(from, to))
		}
	}
	if s.storeMissing = !s.storeMissing; s.storeMissing {
		move(store, store+".unmounted")
		return
	}
	move(store, store+".hidden-"+s.unique())
	move(store+".unmounted", store)
}

func (s *site) member(name string) *etcdtest.Member {
	return s.Members[slices.IndexFunc(s.Members, func(m *etcdtest.Member) bool { return m.Name == name })]
}

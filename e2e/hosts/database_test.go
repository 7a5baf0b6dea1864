package hosts

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"
)

// A database is Patroni and PostgreSQL on the hosts of an etcd. One more host has HAProxy, and a client that
// inserts rows through it and keeps a ledger.
type database struct {
	nodes []*debian
	app   *debian
}

const (
	psql = "/usr/lib/postgresql/15/bin/psql"
	// postgresPassword is the client's, where PostgreSQL asks for one.
	postgresPassword = "client-secret"
)

// patroniConfig takes the name, the address, and the addresses of etcd.
const patroniConfig = `scope: main
name: %s
restapi: {listen: "%[2]s:8008", connect_address: "%[2]s:8008"}
etcd3: {hosts: [%s]}
bootstrap:
  dcs:
    postgresql: {use_pg_rewind: true, parameters: {shared_buffers: 16MB, fsync: "off"}}
  initdb: [{encoding: UTF8}, {locale: C}, {wal-segsize: "4"}, no-sync]
postgresql:
  listen: "%[2]s:5432"
  connect_address: "%[2]s:5432"
  data_dir: /var/lib/postgresql/15/main
  bin_dir: /usr/lib/postgresql/15/bin
  basebackup: [{checkpoint: fast}, no-sync]
  pg_hba: [local all all trust, host all all samenet trust, host replication all samenet trust]
  authentication: {replication: {username: replicator}, superuser: {username: postgres}}
watchdog: {mode: "off"}
`

// haproxyConfig sends clients to the node that has the leader lock. The servers follow.
const haproxyConfig = `global
  maxconn 50
listen primary
  mode tcp
  bind 127.0.0.1:5432
  timeout connect 4s
  timeout client 30m
  timeout server 30m
  option httpchk GET /primary
  default-server inter 3s fastinter 1s fall 3 rise 2 on-marked-down shutdown-sessions check port 8008
`

// ledgerScript inserts a few rows a second, and records those that were acknowledged. The ID of a row is the time at
// which it was sent, in milliseconds.
const ledgerScript = `while sleep 0.2; do
  id=$(date +%s%3N)
  timeout 5 ` + psql + ` -Xq -h 127.0.0.1 -U postgres -c "INSERT INTO ledger VALUES ($id)" && echo $id >>/srv/ledger ||
    echo $id >>/srv/failed
done
`

// patroniRoot is [debianRoot] with Patroni, PostgreSQL and HAProxy, none of which is enabled.
func patroniRoot(t testing.TB) string {
	t.Helper()
	return debianWith(t, "debian-patroni-1", "patroni python3-etcd python3-idna postgresql-15 haproxy")
}

// debianWith is [debianRoot] with more packages. name is that of their layer in the cache; other packages need another.
func debianWith(t testing.TB, name, packages string) string {
	t.Helper()
	root := debianRoot(t)
	layer := cached(t, name, func(path string) {
		if last, err := runInstaller(t, append([]string{"./layer.sh", root, path},
			strings.Fields(packages)...)...); err != nil {
			t.Fatalf("install %s: %v: %s", packages, err, last)
		}
	})
	return layer + ":" + root
}

// newDatabase configures and starts Patroni on hosts of [patroniRoot] whose etcd serves.
func (s *site) newDatabase(t testing.TB, nodes []*debian, primary *debian) *database {
	t.Helper()
	var etcd []string
	for _, h := range nodes {
		etcd = append(etcd, strconv.Quote(h.addr+":2379"))
	}
	for _, h := range nodes {
		config := fmt.Sprintf(patroniConfig, h.name, h.addr, strings.Join(etcd, ", "))
		h.file(t, "/etc/patroni/config.yml", config, 0o644)
		h.exec(t, "install", "-d", "-o", "postgres", "/run/postgresql") // the boot of a busy host has once not made it
	}
	return s.startDatabase(t, nodes, primary, "")
}

// startDatabase starts a configured Patroni, and HAProxy with more options for its checks. It returns when all others
// follow the primary, and the client writes.
func (s *site) startDatabase(t testing.TB, nodes []*debian, primary *debian, checkOptions string) *database {
	t.Helper()
	d := &database{nodes: nodes, app: s.debian(t, patroniRoot(t), 20)}
	s.hosts = s.hosts[:len(s.hosts)-1] // it has no member
	t.Cleanup(func() { d.logAfterFailure(t) })
	servers := ""
	for _, h := range nodes {
		servers += fmt.Sprintf("  server %s %s:5432 %s\n", h.name, h.addr, checkOptions)
	}
	primary.exec(t, "systemctl", "enable", "--now", "patroni")
	d.app.file(t, "/etc/haproxy/haproxy.cfg", haproxyConfig+servers, 0o644)
	d.app.file(t, "/srv/ledger.sh", ledgerScript, 0o644)
	d.app.file(t, "/root/.pgpass", "*:*:*:postgres:"+postgresPassword+"\n", 0o600)
	boot(t, d.app)
	d.app.exec(t, "systemctl", "start", "haproxy")
	until(t, primary.name+" to lead", func() bool {
		_, err := d.query(t, "127.0.0.1", "CREATE TABLE IF NOT EXISTS ledger (id bigint PRIMARY KEY)")
		return err == nil
	})
	for _, h := range nodes {
		h.exec(t, "systemctl", "enable", "--now", "patroni")
	}
	d.app.exec(t, "systemd-run", "--unit=ledger", "sh", "/srv/ledger.sh")
	d.awaitRows(t, 1)
	d.awaitCopies(t, d.ledger(t))
	return d
}

// query runs a statement from the client's host. HAProxy has the address 127.0.0.1 there.
func (d *database) query(t testing.TB, address, statement string) (string, error) {
	t.Helper()
	return d.app.try(t, "env", "-i", "timeout", "10", psql, "-XqAt", "-h", address, "-U", "postgres", "-c", statement)
}

// primary returns the node to which HAProxy leads, or nil.
func (d *database) primary(t testing.TB) *debian {
	t.Helper()
	address, _ := d.query(t, "127.0.0.1", "SELECT host(inet_server_addr()) WHERE NOT pg_is_in_recovery()")
	for _, h := range d.nodes {
		if h.addr == strings.TrimSpace(address) {
			return h
		}
	}
	return nil
}

// ledger returns the IDs of the rows that were acknowledged so far, in their order.
func (d *database) ledger(t testing.TB) []int64 {
	t.Helper()
	return parseIDs(t, d.app.read(t, "/srv/ledger"))
}

// failed returns the IDs of the rows that were not acknowledged so far.
func (d *database) failed(t testing.TB) []int64 {
	t.Helper()
	return parseIDs(t, d.app.read(t, "/srv/failed"))
}

func parseIDs(t testing.TB, text string) (ids []int64) {
	t.Helper()
	for field := range strings.FieldsSeq(text) {
		id, err := strconv.ParseInt(field, 10, 64)
		if err != nil {
			t.Fatal(err)
		}
		ids = append(ids, id)
	}
	return ids
}

// awaitRows waits until n rows are acknowledged that are sent from now on.
func (d *database) awaitRows(t testing.TB, n int) {
	t.Helper()
	now := time.Now().UnixMilli()
	until(t, fmt.Sprintf("%d more rows", n), func() bool {
		ids := d.ledger(t)
		return len(ids) >= n && ids[len(ids)-n] > now
	})
}

// missing returns those of the rows that a node lacks.
func (d *database) missing(t testing.TB, h *debian, ids []int64) ([]int64, error) {
	t.Helper()
	out, err := d.query(t, h.addr, "SELECT id FROM ledger")
	if err != nil {
		return nil, fmt.Errorf("read the rows of %s: %w: %s", h.name, err, out)
	}
	return without(ids, parseIDs(t, out)), nil
}

func without(ids, others []int64) []int64 {
	return slices.DeleteFunc(slices.Clone(ids), func(id int64) bool { return slices.Contains(others, id) })
}

// awaitCopies waits until each node whose machine runs has these rows.
func (d *database) awaitCopies(t testing.TB, ids []int64) {
	t.Helper()
	for _, h := range d.nodes {
		until(t, h.name+" to have the rows", func() bool {
			if !h.program.Running() {
				return true
			}
			missing, err := d.missing(t, h, ids)
			return err == nil && len(missing) == 0
		})
	}
}

// longestPause returns the longest time between two acknowledged rows.
func (d *database) longestPause(t testing.TB) (longest time.Duration) {
	t.Helper()
	ids := d.ledger(t)
	for i := 1; i < len(ids); i++ {
		longest = max(longest, time.Duration(ids[i]-ids[i-1])*time.Millisecond)
	}
	return longest
}

// stopReplication keeps all further rows of a primary from one replica.
func (d *database) stopReplication(t testing.TB, primary, replica *debian) {
	t.Helper()
	ip(t, "-n", primary.ns, "rule", "add", "ipproto", "tcp", "sport", "5432", "to", replica.addr, "prohibit")
}

func (d *database) logAfterFailure(t testing.TB) {
	for _, h := range d.nodes {
		if t.Failed() {
			t.Logf("Patroni on %s:\n%s", h.name, h.lastLog("patroni"))
		}
	}
}

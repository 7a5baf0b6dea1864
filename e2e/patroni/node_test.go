package patroni

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/requorum/requorum/internal/etcdtest"
	"github.com/requorum/requorum/internal/etcdtest/need"
)

// binDir has the programs of PostgreSQL.
var binDir = cmp.Or(os.Getenv("REQUORUM_LAB_POSTGRES"), "/usr/lib/postgresql/15/bin")

const (
	// Patroni's own defaults are 30, 10 and 10; these are the shortest with which a busy machine does well.
	ttl          = 20
	loopWait     = 3
	retryTimeout = 5
)

// A node is a machine with Patroni and PostgreSQL on it.
type node struct {
	lab      *lab
	name     string
	dir      string
	tags     string // Patroni's, as YAML without braces
	rest, pg int    // ports
	removed  bool   // for good: requorum is not configured to ask it
	program  *etcdtest.Program
	proxies  []*etcdtest.Proxy // to each member of etcd, or nil
}

func (n *node) restAddress() string { return net.JoinHostPort(n.lab.restHost, strconv.Itoa(n.rest)) }

func (n *node) restURL() string { return n.lab.restScheme() + "://" + n.restAddress() }
func (n *node) dataDir() string { return filepath.Join(n.dir, "pg") }
func (n *node) log() string     { return filepath.Join(n.dir, "patroni.log") }

// role is the name that the node replicates as: each has its own, so that one can be shut out.
func (n *node) role() string { return "rep_" + n.name }

// configure writes patroni.yml.
func (n *node) configure() {
	t := n.lab.t
	t.Helper()
	var b strings.Builder
	line := func(format string, args ...any) { fmt.Fprintf(&b, format+"\n", args...) }
	line("scope: main\nnamespace: %s\nname: %s", n.lab.namespace, n.name)
	line("restapi:\n  listen: %[1]s\n  connect_address: %[1]s", n.restAddress())
	if c := n.lab.restCerts; c != nil {
		line("  certfile: %s\n  keyfile: %s\n  cafile: %s\n  verify_client: required", c.Server.Cert, c.Server.Key,
			c.CA)
		line("  authentication: {username: operator, password: rest-secret}")
		line("ctl: {certfile: %s, keyfile: %s, cacert: %s}", c.Client.Cert, c.Client.Key, c.CA)
	}
	var hosts []string
	for i, m := range n.lab.etcd.Members {
		if hosts = append(hosts, m.Addr()); n.proxies != nil {
			hosts[i] = n.proxies[i].Addr()
		}
	}
	api := "etcd3"
	if n.lab.apiV2 {
		api = "etcd"
	}
	line("%s:\n  hosts: [%s]\n  use_proxies: %t", api, strings.Join(hosts, ", "), n.proxies != nil)
	if c := n.lab.etcd.Certs; c != nil {
		line("  protocol: https\n  cacert: %s", c.CA)
	}
	if n.lab.etcd.RootPassword != "" {
		line("  username: patroni\n  password: patroni-secret")
	}
	line("postgresql:\n  listen: 127.0.0.1:%d\n  connect_address: 127.0.0.1:%d", n.pg, n.pg)
	line("  data_dir: %s\n  bin_dir: %s\n  pgpass: %s", n.dataDir(), binDir, filepath.Join(n.dir, "pgpass"))
	line("  authentication: {replication: {username: %s}, superuser: {username: postgres}}", n.role())
	parameters := fmt.Sprintf("unix_socket_directories: %s, fsync: 'off', shared_buffers: 16MB, max_wal_size: 2GB",
		n.dir)
	if timeout := n.lab.senderTimeout; timeout != 0 {
		parameters += fmt.Sprintf(", wal_sender_timeout: %d", timeout.Milliseconds())
	}
	if archive := n.lab.archive; archive != "" {
		parameters += ", archive_mode: 'on', archive_timeout: 4s, " +
			"archive_command: 'cp --sparse=always %p " + archive + "/%f'"
		line("  recovery_conf: {restore_command: 'cp %s/%%f %%p'}", archive)
	}
	line("  parameters: {%s}\ntags: {%s}", parameters, n.tags)
	if err := os.WriteFile(n.configFile(), []byte(b.String()), 0o644); err != nil {
		t.Fatal(err)
	}
}

func (n *node) configFile() string { return filepath.Join(n.dir, "patroni.yml") }

// start switches the machine on, unless it is. The first process of its namespace is a shell; Patroni runs as postgres
// below it. Like a service manager, the shell starts Patroni again a second after it has ended.
func (n *node) start() {
	n.lab.t.Helper()
	if n.program.Running() {
		return // PostgreSQL goes down when its pid file is removed
	}
	// A machine that lost its power has lock files, and no PostgreSQL with the process number in them.
	for _, lock := range []string{filepath.Join(n.dataDir(), "postmaster.pid"),
		filepath.Join(n.dir, fmt.Sprintf(".s.PGSQL.%d.lock", n.pg))} {
		if err := os.RemoveAll(lock); err != nil {
			n.lab.t.Fatal(err)
		}
	}
	n.program.Start(n.lab.t, "unshare", "--pid", "--fork", "--mount-proc", "--kill-child=KILL", "sh", "-c",
		"while :; do "+strings.Join(asPostgres(n.lab.patroni, n.configFile()), " ")+" & wait $!; sleep 1; done")
}

// kill is a power failure of the node: all its processes end at once.
func (n *node) kill() {
	n.lab.t.Helper()
	n.program.End(n.lab.t, syscall.SIGKILL)
	n.lab.until("PostgreSQL of "+n.name+" to be gone", func() bool { return !listening(n.pg) && !listening(n.rest) })
}

// report is the status that an agent reports.
type report struct {
	State    string
	Role     string
	Timeline int64
	Pause    bool
	Unlocked bool `json:"cluster_unlocked"`
	Patroni  struct{ Version string }
	Xlog     struct {
		Location int64
		Received int64 `json:"received_location"`
		Replayed int64 `json:"replayed_location"`
	}
	Replication []struct {
		Name  string `json:"application_name"`
		State string
	}
}

// primary reports whether PostgreSQL runs as a primary, or as what a standby cluster has in its place.
func (r report) primary() bool {
	return slices.Contains([]string{"master", "primary", "standby_leader"}, r.Role) && r.State == "running"
}

func (r report) streamsTo(name string) bool {
	for _, s := range r.Replication {
		if s.Name == name && s.State == "streaming" {
			return true
		}
	}
	return false
}

func (r report) String() string {
	at := max(r.Xlog.Location, r.Xlog.Received, r.Xlog.Replayed)
	return fmt.Sprintf("%s, %s, timeline %d, LSN %X", r.Role, r.State, r.Timeline, at)
}

// follows reports whether the node is a replica of the leader. The leader must stream to it, and the node must have the
// leader's WAL: PostgreSQL also reports "streaming" for a node at the end of an older timeline, and Patroni would
// promote this node without the missing rows. The leader's list also names nodes that take a base backup. Nodes with
// the tag nostream or replicatefrom are always late, because they read the archive or follow another replica.
func (n *node) follows(leader report) bool {
	r, _ := n.ask("/patroni")
	if r.Role != "replica" || r.State != "running" && r.State != "streaming" && r.State != "in archive recovery" ||
		r.Timeline != leader.Timeline {
		return false
	}
	elsewhere := strings.Contains(n.tags, "nostream") || strings.Contains(n.tags, "replicatefrom")
	return elsewhere || leader.streamsTo(n.name) && r.Xlog.Received >= leader.Xlog.Location
}

// ask asks the agent at path; code is 0 when it does not answer.
func (n *node) ask(path string) (r report, code int) {
	ctx, cancel := context.WithTimeout(context.Background(), 3*time.Second)
	defer cancel()
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, n.restURL()+path, nil)
	if err != nil {
		n.lab.t.Fatal(err)
	}
	resp, err := n.lab.http.Do(req)
	if err != nil {
		return r, 0
	}
	defer resp.Body.Close()
	if json.NewDecoder(resp.Body).Decode(&r) != nil {
		return report{}, 0
	}
	return r, resp.StatusCode
}

// leads reports whether the node has the leader lock and runs a primary.
func (n *node) leads() bool {
	path := "/primary"
	if n.lab.upstream != nil {
		path = "/standby-leader"
	}
	r, code := n.ask(path)
	return code == http.StatusOK && r.primary()
}

// sql runs a statement on the node's PostgreSQL and returns what it prints.
func (n *node) sql(statement string) (string, error) {
	ctx, cancel := context.WithTimeout(context.Background(), patience)
	defer cancel()
	cmd := exec.CommandContext(ctx, filepath.Join(binDir, "psql"), "-XqAt", "-v", "ON_ERROR_STOP=1", "-c", statement,
		n.conn())
	out, err := cmd.CombinedOutput()
	if err != nil {
		return "", fmt.Errorf("%s: %s: %w: %s", n.name, statement, err, out)
	}
	return strings.TrimSpace(string(out)), nil
}

func (n *node) mustSQL(statement string) string {
	n.lab.t.Helper()
	out, err := n.sql(statement)
	if err != nil {
		n.lab.t.Fatal(err)
	}
	return out
}

func (n *node) conn() string {
	return fmt.Sprintf("host=127.0.0.1 port=%d user=postgres dbname=postgres connect_timeout=15", n.pg)
}

// rows returns the ids in the node's PostgreSQL, sorted.
func (n *node) rows() []int64 {
	n.lab.t.Helper()
	var ids []int64
	for line := range strings.Lines(n.mustSQL("SELECT id FROM acked ORDER BY id")) {
		id, err := strconv.ParseInt(strings.TrimSpace(line), 10, 64)
		if err != nil {
			n.lab.t.Fatal(err)
		}
		ids = append(ids, id)
	}
	return ids
}

// lacks returns how many of the ids are missing in the node's PostgreSQL.
func (n *node) lacks(ids []int64) int {
	n.lab.t.Helper()
	return len(missing(ids, n.rows()))
}

// missing returns the ids that are not in have, which is sorted.
func missing(ids, have []int64) []int64 {
	return slices.DeleteFunc(slices.Clone(ids), func(id int64) bool {
		_, found := slices.BinarySearch(have, id)
		return found
	})
}

// tail is the end of Patroni's log.
func (n *node) tail(lines int) string {
	b, err := os.ReadFile(n.log())
	if err != nil {
		return err.Error()
	}
	all := strings.Split(strings.TrimSpace(string(b)), "\n")
	return strings.Join(all[max(0, len(all)-lines):], "\n")
}

// needs states what every lab needs.
func needs(t *testing.T) {
	t.Helper()
	need.Extra(t, "Patroni")
	need.Root(t) // each node is a process namespace, with PostgreSQL as user postgres
	need.Programs(t, patroni.program, "unshare", "setpriv", filepath.Join(binDir, "postgres"))
}

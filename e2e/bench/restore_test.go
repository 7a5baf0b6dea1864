package bench

import (
	"context"
	"encoding/json"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"

	"github.com/requorum/requorum/internal/etcdtest"
)

// compareRestores compares restores to three members on this machine, until all of them answer a linearizable read.
// What requorum proves after that is not included. The three members first get the database of a backup in the store
// filled, and are backed up themselves: so a backup of this cluster is restored.
func compareRestores(b *testing.B, s settings, filled backupStore, holds contents, id string) *comparison {
	b.Helper()
	dir, from := workDir(b), newBackupStore(b)
	servers := etcdtest.StartCluster(b, etcdtest.Options{Members: 3, Dir: filepath.Join(dir, "cluster"),
		QuotaBytes: quota, NotStarted: true})
	config := from.configure(b, servers, dir)
	new(stageTimes).restore(b, servers, filled, id, filepath.Join(dir, "snapshot"))
	id = from.backup(b, servers.Endpoints()[0]).run(b).taken(b).ID
	c := &comparison{what: "restore, until three members serve", of: holds, oursIs: "requorum restore",
		baseIs: "age, zstd, 3 × etcdutl", unit: "s", target: 0.33}
	var whole series
	stages := map[string]series{}
	var order []string
	var manual stageTimes
	c.compareRuns(s.pairs, func() execution {
		loseMembers(b, servers)
		healthy, e := restore(b, servers, config, id)
		whole = append(whole, e.seconds)
		for _, stage := range e.restored(b).Stages {
			if stages[stage.Name] == nil {
				order = append(order, stage.Name)
			}
			stages[stage.Name] = append(stages[stage.Name], stage.Seconds)
		}
		e.seconds = healthy
		return e
	}, func() execution {
		loseMembers(b, servers)
		return manual.restore(b, servers, from, id, filepath.Join(dir, "snapshot"))
	})
	loseMembers(b, servers)
	for _, stage := range order {
		c.remark("  %-24s %s", stage, stages[stage].text("s"))
	}
	c.remark("%-26s %s", "the whole command", whole.text("s"))
	for i, stage := range manual.names {
		c.remark("  by hand: %-15s %s", stage, manual.seconds[i].text("s"))
	}
	return c
}

// loseMembers ends the servers and removes everything that they had.
func loseMembers(b *testing.B, servers *etcdtest.Cluster) {
	b.Helper()
	servers.Kill(b)
	for _, m := range servers.Members {
		leftovers, err := filepath.Glob(m.DataDir + "*")
		if err != nil {
			b.Fatal(err)
		}
		for _, path := range leftovers {
			if err := os.RemoveAll(path); err != nil {
				b.Fatal(err)
			}
		}
	}
	settle(b)
}

// store backs the database up and returns the id of the backup.
func (d database) store(b *testing.B, to backupStore) (holds contents, id string) {
	b.Helper()
	servers, holds := d.start(b)
	defer servers.Kill(b)
	return holds, to.backup(b, servers.Endpoints()[0]).run(b).taken(b).ID
}

// configure writes the configuration of a restore.
func (to backupStore) configure(b *testing.B, servers *etcdtest.Cluster, dir string) string {
	b.Helper()
	var text strings.Builder
	fmt.Fprintf(&text, "clusters:\n  dcs:\n    endpoints: [%s]\n    stores: [main]\n    recipients: [%s]\n    "+
		"identity_file: %s\n    target_version: %s\n    members:\n",
		strings.Join(servers.Endpoints(), ", "), to.identity.Recipient(), to.identityFile, etcdtest.Latest)
	for _, m := range servers.Members {
		scripts := m.Commands(b)
		fmt.Fprintf(&text, "      - {name: %s, peer_url: %q, client_url: %q, data_dir: %s, service: {start: %s, stop: "+
			"%s, status: %s, inhibit: %s, allow: %s}}\n",
			m.Name, m.PeerURL, m.ClientURL, m.DataDir, scripts.Start, scripts.Stop, scripts.Status, scripts.Inhibit,
			scripts.Allow)
	}
	fmt.Fprintf(&text, "stores:\n  main: {file: {path: %s}}\nspool_dir: %s\n", to.dir, to.spool)
	path := filepath.Join(dir, "requorum.yaml")
	if err := os.WriteFile(path, []byte(text.String()), 0o600); err != nil {
		b.Fatal(err)
	}
	return path
}

// restore has requorum restore a backup and returns how long it took until the members were healthy. The newest one
// would be that of the cluster restored before, which has no history.
func restore(b *testing.B, servers *etcdtest.Cluster, config, id string) (seconds float64, e execution) {
	b.Helper()
	t := newTask(b, requorum(b), "-c", config, "-q", "-o", "json", "restore", "dcs", "--yes", "--at", id)
	begun := time.Now()
	healthy := make(chan error, 1)
	go func() { healthy <- untilHealthy(b.Context(), servers) }()
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		if err := <-healthy; err != nil {
			b.Error(err)
		}
		seconds = time.Since(begun).Seconds()
	}()
	e = t.run(b)
	<-ended
	return seconds, e
}

// restored is the output of requorum restore.
type restored struct {
	OK     bool
	Stages []struct {
		Name    string
		Seconds float64
	}
}

func (e execution) restored(b *testing.B) (r restored) {
	b.Helper()
	if err := json.Unmarshal(e.stdout, &r); err != nil {
		b.Fatalf("read what requorum restore printed: %v\n%s", err, e.stdout)
	}
	if !r.OK {
		b.Fatalf("the restore is not proven:\n%s", e.stdout)
	}
	return r
}

// stageTimes are how long the stages of the manual way took.
type stageTimes struct {
	names   []string
	seconds []series
}

// restore follows the manual of etcd. The processor time of the result is that of the tools, without the
// members.
func (t *stageTimes) restore(b *testing.B, servers *etcdtest.Cluster, from backupStore, id, snapshot string) execution {
	b.Helper()
	begun := time.Now()
	last := begun
	n := 0
	var whole execution
	stage := func(name string, e execution) {
		if n == len(t.names) {
			t.names, t.seconds = append(t.names, name), append(t.seconds, nil)
		}
		t.seconds[n] = append(t.seconds[n], time.Since(last).Seconds())
		last = time.Now()
		n++
		whole.cpu += e.cpu
	}
	stage("age, zstd", from.decrypt(b, id, snapshot))
	token := fmt.Sprintf("by-hand-%d", begun.UnixNano())
	for _, m := range servers.Members {
		stage("etcdutl "+m.Name, run(b, etcdutl(b), "snapshot", "restore", snapshot, "--name="+m.Name,
			"--data-dir="+m.DataDir, "--initial-cluster="+servers.InitialCluster(), "--initial-cluster-token="+token,
			"--initial-advertise-peer-urls="+m.PeerURL))
	}
	for _, m := range servers.Members {
		m.Start(b)
	}
	if err := untilHealthy(b.Context(), servers); err != nil {
		b.Fatal(err)
	}
	stage("start", execution{})
	whole.seconds = time.Since(begun).Seconds()
	remove(b, snapshot)
	return whole
}

// untilHealthy waits until every member answers a linearizable read.
func untilHealthy(ctx context.Context, servers *etcdtest.Cluster) error {
	ctx, cancel := context.WithTimeout(ctx, 10*time.Minute)
	defer cancel()
	for _, m := range servers.Members {
		for !answers(ctx, m) {
			select {
			case <-ctx.Done():
				return fmt.Errorf("%s is not healthy: %w", m.Name, ctx.Err())
			case <-time.After(50 * time.Millisecond):
			}
		}
	}
	return nil
}

func answers(ctx context.Context, m *etcdtest.Member) bool {
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	conn, err := new(net.Dialer).DialContext(ctx, "tcp", m.Addr()) // a client would wait a second after a refusal
	if err != nil {
		return false
	}
	conn.Close()
	client, err := clientv3.New(clientv3.Config{Endpoints: []string{m.ClientURL}, DialTimeout: time.Second,
		Logger: zap.NewNop()})
	if err != nil {
		return false
	}
	defer client.Close()
	_, err = client.Get(ctx, "health")
	return err == nil
}

package local

import (
	"encoding/binary"
	"hash/crc32"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"testing"
	"time"
)

// controlFile returns a pg_control with a system identifier.
func controlFile(id uint64) []byte {
	data := make([]byte, 8192)
	binary.NativeEndian.PutUint64(data, id)
	copy(data[8:], "PostgreSQL's other fields")
	const fields = 288 // of PostgreSQL 15
	binary.NativeEndian.PutUint32(data[fields:], crc32.Checksum(data[:fields], crc32.MakeTable(crc32.Castagnoli)))
	return data
}

// A Patroni without etcd answers no one. What it has on its disk must be found, or the operator must look for it during
// an outage; and of a damaged file nothing is used, because with a wrong identifier every node would stop PostgreSQL.
func TestPatroniNodes(t *testing.T) {
	if runtime.GOOS != "linux" {
		t.Skip("processes are found on Linux only")
	}
	dir := t.TempDir()
	write := func(name string, text []byte) {
		t.Helper()
		path := filepath.Join(dir, name)
		if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(path, text, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	write("patroni", []byte("while :; do sleep 0.1; done"))
	write("patroni.yml", []byte("scope: "+filepath.Base(dir)+"\nnamespace: /db\n"+
		"restapi: {listen: '*:8008', connect_address: '10.0.0.1:8008'}\npostgresql:\n  data_dir: pg\n"))
	write("pg/patroni.dynamic.json", []byte(`{"ttl": 30}`))
	write("pg/global/pg_control", controlFile(7434512345678901234))
	// As `python3 /usr/bin/patroni FILE`.
	cmd := exec.CommandContext(t.Context(), "sh", filepath.Join(dir, "patroni"), "patroni.yml")
	cmd.Dir = dir
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	defer func() {
		_ = cmd.Process.Kill()
		_ = cmd.Wait()
	}()
	find := func() PatroniNode {
		t.Helper()
		deadline := time.Now().Add(20 * time.Second)
		for ; time.Now().Before(deadline); time.Sleep(10 * time.Millisecond) {
			nodes, err := PatroniNodes(t.Context())
			if err != nil {
				t.Fatal(err)
			}
			i := slices.IndexFunc(nodes, func(n PatroniNode) bool { return n.Scope == filepath.Base(dir) })
			if i >= 0 { // else the shell has not begun yet
				return nodes[i]
			}
		}
		t.Fatal("the node is not found")
		return PatroniNode{}
	}
	written := time.Date(2026, 1, 2, 3, 4, 5, 0, time.UTC)
	for name, age := range map[string]time.Duration{
		"000000010000000000000001": 0, "000000010000000000000002": time.Hour, "00000002.history": -time.Hour,
	} {
		write("pg/pg_wal/"+name, []byte("1\tA/15374F8\tno recovery target specified\n"))
		if err := os.Chtimes(filepath.Join(dir, "pg/pg_wal", name), written, written.Add(-age)); err != nil {
			t.Fatal(err)
		}
	}
	n := find()
	if n.Namespace != "/db" || n.REST != "10.0.0.1:8008" || string(n.Config) != `{"ttl": 30}` || n.Written != written ||
		n.Promoted != written.Add(time.Hour) || n.Forks[2] != 0xA015374F8 || n.Timeline != 1 || n.Standby ||
		time.Since(n.Saved) > time.Hour || n.SystemID != "7434512345678901234" || n.Problem != "" {
		t.Errorf("the node is %+v", n)
	}

	write("pg/pg_replslot/feed/state", nil)
	n = find()
	if _, isListed := n.Slots["feed"]; n.Slotless || !isListed {
		t.Error("the slot is not seen")
	}
	if err := os.RemoveAll(filepath.Join(dir, "pg/pg_replslot/feed")); err != nil || !find().Slotless {
		t.Errorf("an empty pg_replslot counts as a slot: %v", err)
	}

	write("pg/standby.signal", nil)
	if n = find(); n.Timeline != 1 || !n.Standby {
		t.Errorf("the standby is %+v", n)
	}

	damaged := controlFile(7434512345678901234)
	damaged[3]++
	write("pg/global/pg_control", damaged)
	write("pg/patroni.dynamic.json", []byte(`root:*:19000:`))
	n = find()
	if n.Config != nil || n.SystemID != "" || !strings.Contains(n.Problem, "pg_control is damaged") ||
		!strings.Contains(n.Problem, "is not JSON") || strings.Contains(n.Problem, "root:") {
		t.Errorf("the damaged node is %+v", n)
	}
}

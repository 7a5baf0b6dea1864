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

// A node that is not recognized cannot supply its settings to a restore.
func TestPatroniArguments(t *testing.T) {
	for line, want := range map[string]bool{
		"/usr/bin/python3 /usr/bin/patroni p.yml":  true,
		"python3 /opt/patroni/patroni.py p.yml":    true,
		"./patroni.py p.yml":                       true,
		"python3 -m patroni p.yml":                 true,
		"python3.12 -u -W ignore -m patroni p.yml": true,
		"python3 -mpatroni p.yml":                  true,
		"python3 /opt/patroni/__main__.py p.yml":   true,
		"python3 -u other.py patroni p.yml":        false,
		"python3 /usr/bin/patronictl p.yml":        false,
		"grep -r -l patroni p.yml":                 false,
	} {
		if got, ok := patroniArguments(strings.Fields(line)); ok != want || ok && !slices.Equal(got, []string{"p.yml"}) {
			t.Errorf("%s: %q, %v", line, got, ok)
		}
	}
}

// A node must be reported under the directory that it has in etcd, however it is configured.
func TestPatroniSettings(t *testing.T) {
	const base = "{scope: main, restapi: {listen: '*:8008'}, postgresql: {data_dir: /pg}}"
	for _, c := range []struct {
		name      string
		files     map[string]string
		env, want string
	}{
		{"a directory", map[string]string{"1.yml": base, "2.yaml": "{scope: b, restapi: {connect_address: 'h:1'}}",
			"3.yml": "{scope: c, postgresql: {listen: x}}", "4.yml.old": "scope: d", "5.yml/": ""}, "", " c h:1"},
		{"null removes", map[string]string{"1.yml": base, "2.yml": "{namespace: /db, citus: {group: 1, database: d}}",
			"3.yml": "{namespace: null, citus: null}"}, "", " main *:8008"},
		{"a coordinator", map[string]string{"1.yml": base, "2.yml": "citus: {group: 0}",
			"3.yml": "citus: {database: d}"}, "", "/service/main 0 *:8008"},
		{"a group in the environment", map[string]string{"1.yml": base},
			"PATRONI_CITUS_GROUP=2 PATRONI_CITUS_DATABASE=d PATRONI_NAMESPACE=db/", "/db/main 2 *:8008"},
		{"no Citus without a database", map[string]string{"1.yml": base, "2.yml": "citus: {group: 1}"}, "",
			" main *:8008"},
	} {
		dir := t.TempDir()
		for name, text := range c.files {
			var err error
			if strings.HasSuffix(name, "/") {
				err = os.Mkdir(filepath.Join(dir, name), 0o700)
			} else {
				err = os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600)
			}
			if err != nil {
				t.Fatal(err)
			}
		}
		found := []patroniSettings{patroniProcess(process{argv: []string{"patroni", dir}, env: strings.Fields(c.env)})}
		if c.env == "" { // the same is found while Patroni does not run
			if found = append(found, readInstalled(dir)...); len(found) != 2 {
				t.Errorf("%s: %d nodes are installed", c.name, len(found)-1)
			}
		}
		for _, s := range found {
			if n := s.node(); n.Namespace+" "+n.Scope+" "+n.REST != c.want || s.PostgreSQL.DataDir != "/pg" {
				t.Errorf("%s: %+v in %s, want %s", c.name, n, s.PostgreSQL.DataDir, c.want)
			}
		}
	}
}

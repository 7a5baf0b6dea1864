package machine

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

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
		{"several databases", map[string]string{"1.yml": base, "2.yml": "citus: {group: 1, databases: [d, e]}"}, "",
			"/service/main 1 *:8008"},
		{"several databases in the environment", map[string]string{"1.yml": base, "2.yml": "citus: {group: 1}"},
			"PATRONI_CITUS_DATABASES=d,e", "/service/main 1 *:8008"},
		{"no Citus with an empty list", map[string]string{"1.yml": base, "2.yml": "citus: {group: 1, databases: [d]}",
			"3.yml": "citus: {databases: []}"}, "", " main *:8008"},
		{"no Citus without a list", map[string]string{"1.yml": base, "2.yml": "citus: {group: 1, databases: d}"}, "",
			" main *:8008"},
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
		found := []settings{settingsOf(Process{Argv: []string{"patroni", dir}, Env: strings.Fields(c.env)})}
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

// Patroni accepts a repeated key, and takes its last value as a whole. Its node must be found all the same.
func TestPatroniFileWithRepeatedKeys(t *testing.T) {
	dir := t.TempDir()
	for name, text := range map[string]string{"a.yml": `
scope: old
restapi: {listen: "old:1", connect_address: "old:1"}
postgresql:
  data_dir: /old
  parameters: {port: 1, port: 2}
  data_dir: /pg
restapi: {listen: "db:8008"}
scope: main
`, "b.yml": "# empty\n"} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	found := readInstalled(dir)
	if len(found) != 1 || found[0].Scope != "main" || found[0].PostgreSQL.DataDir != "/pg" ||
		found[0].node().REST != "db:8008" {
		t.Errorf("found %+v", found)
	}
}

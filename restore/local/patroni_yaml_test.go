package local

import (
	"os"
	"path/filepath"
	"testing"
)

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

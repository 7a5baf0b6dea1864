package machine

import (
	"os"
	"path/filepath"
	"testing"
)

// The advice to change a setting names the file that has it, or else the one with etcd's other settings.
func TestFileWithSetting(t *testing.T) {
	unit, defaults := filepath.Join(t.TempDir(), "etcd.service"), filepath.Join(t.TempDir(), "etcd")
	for file, text := range map[string]string{
		unit:     "ExecStart=/usr/bin/etcd --name a\n",
		defaults: "# ETCD_NAME=a\nETCD_INITIAL_CLUSTER_STATE=new\n",
	} {
		if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	o := Launch{files: []string{unit, defaults}}
	for first, want := range map[string]string{"ETCD_INITIAL_CLUSTER_STATE": defaults, "ETCD_NAME": unit} {
		if got := o.FindFileWith(first, "--name"); got != want {
			t.Errorf("%s: %q, want %q", first, got, want)
		}
	}
}

package machine

import (
	"os"
	"path/filepath"
	"reflect"
	"testing"

	"github.com/requorum/requorum/restore/hostapi"
)

// What etcd would really do is read from arguments, environment and configuration file, in etcd's own order of
// precedence.
func TestSettings(t *testing.T) {
	dir := t.TempDir()
	file := filepath.Join(dir, "etcd.yaml")
	if err := os.WriteFile(file, []byte(`# comment
name: "from-file"
data-dir: /var/lib/file   # a comment
listen-peer-urls: https://10.0.0.1:2380,https://127.0.0.1:2380
quota-backend-bytes: 8589934592
client-transport-security:
  cert-file: /etc/etcd/server.pem
peer-transport-security:
  cert-file: /etc/etcd/peer.pem
`), 0o600); err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct {
		name string
		args []string
		env  []string
		want hostapi.Flags
	}{
		{"both forms", []string{"--name=a", "-data-dir", "/d", "--force-new-cluster", "--wal-dir", "/w"}, nil,
			hostapi.Flags{Name: "a", DataDir: "/d", WALDir: "/w", ForceNewCluster: true}},
		{"relative", []string{"--data-dir", "d"}, nil, hostapi.Flags{DataDir: "/cwd/d"}},
		{"flags and environment", []string{"--name", "flag"}, []string{"ETCD_DATA_DIR=/env", "HOME=/root"},
			hostapi.Flags{Name: "flag", DataDir: "/env"}},
		{"the file wins over all", []string{"--name", "flag", "--config-file", file}, []string{"ETCD_DATA_DIR=/env"},
			hostapi.Flags{From: "x, config file " + file, File: file, Name: "from-file", DataDir: "/var/lib/file",
				QuotaBytes: 8 << 30,
				ListenPeer: []string{"https://10.0.0.1:2380", "https://127.0.0.1:2380"},
				TLSFiles:   []string{"/etc/etcd/server.pem", "/etc/etcd/peer.pem"}}},
	} {
		c.want.Complete, c.want.WithoutV2 = true, true
		if c.want.From == "" {
			c.want.From = "x"
		}
		var o Launch
		o.addCommand(c.args, c.env, SettingsOrigin{From: "x", Cwd: "/cwd", Complete: true}, AsFound)
		if got := o.Flags; !reflect.DeepEqual(*got, c.want) || o.Problems != nil {
			t.Errorf("%s: %+v, want %+v", c.name, *got, c.want)
		}
	}
}

func TestEnabledV2(t *testing.T) {
	file := filepath.Join(t.TempDir(), "etcd.yaml")
	if err := os.WriteFile(file, []byte("enable-v2: true\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct {
		args, env             []string
		isComplete, withoutV2 bool
	}{
		{isComplete: true, withoutV2: true},
		{args: []string{"--enable-v2=false"}, isComplete: true, withoutV2: true},
		{args: []string{"--enable-v2"}, isComplete: true},
		{args: []string{"--enable-v2=1"}, isComplete: true},
		{args: []string{"--config-file", file}, isComplete: true},
		{env: []string{"ETCD_ENABLE_V2=True"}, isComplete: true},
		{isComplete: false},
	} {
		var o Launch
		o.addCommand(c.args, c.env, SettingsOrigin{From: "x", Complete: c.isComplete}, AsFound)
		if o.Flags.WithoutV2 != c.withoutV2 {
			t.Errorf("%+v gives %+v", c, o.Flags)
		}
	}
}

package wiring

import (
	"fmt"
	"net/http/httptest"
	"os"
	"slices"
	"testing"

	"github.com/requorum/requorum/cmd/requorum/internal/cli"
)

// Stores and endpoints work as people type them for other programs.
func TestCompleteURLs(t *testing.T) {
	plain, secure := httptest.NewServer(nil), httptest.NewTLSServer(nil)
	defer plain.Close()
	defer secure.Close()
	here, err := os.Getwd()
	if err != nil {
		t.Fatal(err)
	}
	f := SourceFlags{
		Stores: []string{"/mnt/my backups", "./bk", "s3://bucket/prefix", "file:///srv"},
		Endpoints: []string{plain.Listener.Addr().String(), secure.Listener.Addr().String(), "http://127.0.0.1:2379",
			"nonsense"},
	}
	if err := f.CompleteURLs(); err != nil {
		t.Fatal(err)
	}
	if want := []string{"file:///mnt/my%20backups", "file://" + here + "/bk", "s3://bucket/prefix",
		"file:///srv"}; !slices.Equal(f.Stores, want) {
		t.Errorf("stores %q, want %q", f.Stores, want)
	}
	if want := []string{plain.URL, secure.URL, "http://127.0.0.1:2379", "nonsense"}; !slices.Equal(f.Endpoints, want) {
		t.Errorf("endpoints %q, want %q", f.Endpoints, want)
	}
}

// Nothing is dialed here.
func TestDefaultEndpoint(t *testing.T) {
	t.Chdir(t.TempDir())
	for _, c := range []struct {
		flags          SourceFlags
		variable, want string
		isDefault      bool
	}{
		{want: "[http://127.0.0.1:2379]", isDefault: true},
		{flags: SourceFlags{ServerName: "etcd"}, want: "[https://127.0.0.1:2379]", isDefault: true},
		{flags: SourceFlags{NeedsNoEtcd: true}, want: "[]"},
		{variable: "http://127.0.0.1:1", want: "[http://127.0.0.1:1]"},
	} {
		t.Setenv("ETCDCTL_ENDPOINTS", c.variable)
		c.flags.Stores, c.flags.connects = []string{"bk"}, true
		target, err := NewEnv(&cli.App{Quiet: true}, Build{}).ClusterFromFlags(&c.flags, "")
		if err != nil {
			t.Fatal(err)
		}
		if got := fmt.Sprint(target.Settings.Endpoints); got != c.want || target.HasDefaultEndpoint != c.isDefault {
			t.Errorf("%+v: got %s, default %t", c, got, target.HasDefaultEndpoint)
		}
	}
}

package setup

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/requorum/requorum/config"
	"github.com/requorum/requorum/internal/etcd"
	"github.com/requorum/requorum/restore/hostapi"
	"github.com/requorum/requorum/restore/local"
)

func TestSocketIsNoClientURL(t *testing.T) {
	s := local.Server{Flags: &hostapi.Flags{AdvertiseClient: []string{"unix://etcd.sock:0", "http://10.0.0.1:2379"}}}
	if got := clientURLs(s); !slices.Equal(got, []string{"http://10.0.0.1:2379"}) {
		t.Errorf("the client URLs are %v", got)
	}
}

func TestSilentServerIsAskedOnce(t *testing.T) {
	urls := []string{"https://127.0.0.1:1"}
	flags := &hostapi.Flags{AdvertiseClient: urls}
	for range 2 {
		file := filepath.Join(t.TempDir(), "etcd.pem")
		if err := os.WriteFile(file, nil, 0o600); err != nil {
			t.Fatal(err)
		}
		flags.KeyPairs = append(flags.KeyPairs, hostapi.KeyPair{Cert: file, Key: file})
	}
	for failure, wantOnce := range map[error]bool{etcd.ErrSilent: true, etcd.ErrTLS: false} {
		asked := 0
		o := inspectOptions{dial: func(*config.Config) (*etcd.Client, error) {
			asked++
			return nil, failure
		}}
		_, _, err := connect(t.Context(), config.Flags{Endpoints: urls}, hostServers{servers: []local.Server{{Flags: flags}}},
			nil, o)
		if !errors.Is(err, failure) || (asked == 1) != wantOnce {
			t.Errorf("%v: asked %d times: %v", failure, asked, err)
		}
	}
}

package setup

import (
	"slices"
	"testing"

	"github.com/requorum/requorum/restore"
	"github.com/requorum/requorum/restore/local"
)

func TestSocketIsNoClientURL(t *testing.T) {
	s := local.Server{Flags: &restore.Flags{AdvertiseClient: []string{"unix://etcd.sock:0", "http://10.0.0.1:2379"}}}
	if got := clientURLs(s); !slices.Equal(got, []string{"http://10.0.0.1:2379"}) {
		t.Errorf("the client URLs are %v", got)
	}
}

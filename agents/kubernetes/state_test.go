package kubernetes

import (
	"strings"
	"testing"

	"go.etcd.io/etcd/api/v3/mvccpb"
)

func TestOneServerIsSingular(t *testing.T) {
	s := state{servers: map[string]*mvccpb.KeyValue{"10.0.0.1": {}}}
	if got := s.describe(); !strings.Contains(got, " 1 API server, ") {
		t.Errorf("got %q", got)
	}
}

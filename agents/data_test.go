package agents_test

import (
	"testing"

	"github.com/requorum/requorum/agents"
	"github.com/requorum/requorum/agents/agentstest"
)

func TestWhichLeasedKeysAreData(t *testing.T) {
	const short, long, ended = 0xa, 0xb, 0xc
	kv := agentstest.NewBackup().Grant(short, 600).Grant(long, 601)
	owner := fake{edits: []agents.Edit{{Key: "/agent/removed"}, {Key: "/agent/kept", Keep: true}}}
	rule := agents.NewDataRule([]agents.Configured{{Name: "a", Agent: owner}},
		agents.Options{KeepLeased: []string{"/kept/"}, DropLeased: []string{"/dropped/"}}, kv)
	for _, c := range []struct {
		key    string
		lease  int64
		isData bool
	}{
		{"/session", long, true}, {"/session", short, false}, {"/session", ended, false},
		{"/kept/a", short, true}, {"/dropped/a", long, false},
		{"/agent/kept", long, true}, {"/agent/removed", long, false},
		{"/job/b", long, false}, {"/k8s/masterleases/10.0.0.1", long, false},
	} {
		if got := rule.IsData(c.key, c.lease, kv); got != c.isData {
			t.Errorf("%s under lease %x is data: %t", c.key, c.lease, got)
		}
	}
}

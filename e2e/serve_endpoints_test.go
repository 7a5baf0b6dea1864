package e2e

import (
	"fmt"
	"strings"
	"testing"

	"github.com/requorum/requorum/internal/etcdtest"
	"github.com/requorum/requorum/internal/etcdtest/command"
)

func TestServeTellsAWrongEndpointFromAnOutage(t *testing.T) {
	s := newSingleSite(t)
	s.backup()
	s.replace(s.endpoints[0], fmt.Sprintf("http://127.0.0.1:%d", etcdtest.FreePort(t)))
	port := etcdtest.FreePort(t)
	s.replace("spool_dir:", fmt.Sprintf("serve: {listen: '127.0.0.1:%d', watch: 1s}\nspool_dir:", port))

	serve := s.start("serve")
	serve.WaitStderr(t, "etcd serves at "+s.endpoints[0])
	if log := serve.Stderr.String(); strings.Contains(log, "problem=quorum") {
		t.Errorf("it reports an outage of a cluster that serves:\n%s", log)
	}
	until(t, "a margin that shows the quorum", func() bool {
		return strings.Contains(page(port, "/metrics"), `requorum_cluster_quorum_margin{cluster="dcs"} 0`)
	})

	s.Kill(t)
	serve.WaitStderr(t, "problem=quorum")
	serve.Kill(t)

	s.typed("rm -r store/dcs", command.ExitOK)
	s.start("serve").WaitStderr(t, "check the endpoints")
}

func TestCheckTellsAWrongEndpointFromAnOutage(t *testing.T) {
	s := newSingleSite(t)
	s.backup()
	right, wrong := s.endpoints[0], fmt.Sprintf("http://127.0.0.1:%d", etcdtest.FreePort(t))
	expect := func(line string, code int, want string) {
		t.Helper()
		out := s.typed(line, code)
		isOutage := strings.Contains(out, "requorum repair") || strings.Contains(out, "is stopped")
		if isOutage || !strings.Contains(out, "1 of 1 members healthy") || !strings.Contains(out, want) {
			t.Errorf("%s: want a healthy member, and %q:\n%s", line, want, out)
		}
	}

	expect("requorum check --store store --endpoints "+right+","+wrong, 1, "the endpoint "+wrong+" fails")
	expect("requorum check --store store --endpoints "+wrong, 2, "etcd serves at "+right)

	s.replace(right, wrong)
	expect("requorum check", 2, "etcd serves at "+right)
}

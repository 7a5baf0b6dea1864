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
	s.replace("spool_dir:", "serve: {listen: '127.0.0.1:0', watch: 1s}\nspool_dir:")

	serve := s.start("serve")
	serve.WaitStderr(t, "etcd serves at "+s.endpoints[0])
	if log := serve.Stderr.String(); strings.Contains(log, "problem=quorum") {
		t.Errorf("it reports an outage of a cluster that serves:\n%s", log)
	}

	s.Kill(t)
	serve.WaitStderr(t, "problem=quorum")
	serve.Kill(t)

	s.typed("rm -r store/dcs", command.ExitOK)
	s.start("serve").WaitStderr(t, "check the endpoints")
}

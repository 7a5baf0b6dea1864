package docker

import (
	"strings"
	"testing"
)

// A stop waits for no watcher. The killed members keep every acknowledged write, for a live drill and for a rollback.
func TestQuickStopKeepsWrites(t *testing.T) {
	s := newSite(t).up("three.yaml", "etcd1")
	s.sh(initCommand)
	s.copy("../ledger.sh", "ledger.sh")
	begun := s.sh("date +%s.%N")
	s.sh(`ETCDCTL_ENDPOINTS=$(docker inspect -f '{{range .NetworkSettings.Networks}}{{.IPAddress}}{{end}}:2379' \
		$(docker ps -q) | paste -sd ,) bash -e ledger.sh`, "the rollback has kept all")
	codes := s.sh("docker events --since " + begun + " --until 0s -f event=die --format '{{.Actor.Attributes.exitCode}}'")
	if !strings.HasPrefix(codes, strings.Repeat("137\n", 2*len(three))) {
		t.Errorf("the drill and the restore must kill each member, but the exit codes are %q", codes)
	}
}

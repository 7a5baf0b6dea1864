package hosts

import (
	"fmt"
	"strings"
	"testing"

	"github.com/requorum/requorum/internal/etcdtest/command"
)

// With the settings of installers, a stop waits for no watcher, and a start for no corruption check. The killed members
// keep every acknowledged write, for a live drill and for a rollback, and run no hook for failures.
func TestStopAndStartWithoutTimeouts(t *testing.T) {
	t.Parallel()
	s := newScene(t, incident{})
	s.shell(allowLiveDrills, s.all[0])
	for _, h := range s.all {
		h.file(t, "/etc/systemd/system/page.service", "[Service]\nExecStart=/bin/touch /var/log/paged\n", 0o644)
		h.file(t, "/etc/systemd/system/etcd.service.d/hooks.conf",
			"[Unit]\nOnFailure=page.service\n[Service]\nExecStopPost=+/bin/sh -c 'echo $$EXIT_STATUS >>/var/log/ends'\n",
			0o644)
		s.override(h, "ETCD_FEATURE_GATES=InitialCorruptCheck=true", "ETCD_ELECTION_TIMEOUT=5000")
		s.client(t, h.host).Watch(t.Context(), "/unchanged")
	}
	mustHaveLedger := func(after string) {
		if lost := s.countLost(); lost > 0 {
			t.Errorf("%d of %d acknowledged writes are lost after %s", lost, len(s.ledger), after)
		}
	}

	w := s.write(t, s.etcd, "/app/drill/")
	t.Log(s.requorum("drill", "dcs", "--live").Exits(t, command.ExitOK))
	s.ledger = append(s.ledger, w.end()...)
	mustHaveLedger("the live drill")

	for _, h := range s.all {
		s.client(t, h.host).Watch(t.Context(), "/unchanged")
	}
	last := s.writeUntilRestored("/app/last/")
	t.Log(s.requorum("restore", "dcs", "--at", "latest", "--replace-healthy", "dcs").Exits(t, command.ExitOK))
	s.ledger = append(s.ledger, <-last...)
	s.requorum("rollback", "dcs", "--discard-writes").Exits(t, command.ExitOK)
	mustHaveLedger("the rollback")

	for _, h := range s.all {
		journal := h.journal(t)
		kills := strings.Count(h.read(t, "/var/log/ends"), "KILL")
		if kills < 2 || !strings.Contains(journal, "initial corruption checking passed") {
			t.Errorf("the etcd of %s was not killed twice, or has not checked its data:\n%s", h.name, h.lastLog("etcd"))
		}
		if _, err := h.try(t, "test", "-e", "/var/log/paged"); err == nil {
			t.Errorf("the stop of etcd on %s has run its OnFailure=:\n%s", h.name, h.lastLog("etcd"))
		}
		for line := range strings.Lines(journal) {
			if strings.Contains(line, "failed hash kv request") &&
				(strings.Contains(line, "timeout") || strings.Contains(line, "deadline")) {
				t.Errorf("the check of %s has waited for a peer: %s", h.name, line)
			}
		}
	}
}

// writeUntilRestored writes keys until another cluster answers, and then sends those that the first has acknowledged.
func (s *scene) writeUntilRestored(prefix string) <-chan []string {
	first, err := s.etcd.Get(s.t.Context(), prefix)
	s.must(err)
	acknowledged := make(chan []string, 1)
	go func() {
		var keys []string
		for n := 0; s.t.Context().Err() == nil; n++ {
			key := fmt.Sprint(prefix, n)
			if put, err := s.etcd.Put(s.t.Context(), key, "x"); err != nil {
				continue
			} else if put.Header.ClusterId != first.Header.ClusterId {
				break
			}
			keys = append(keys, key)
		}
		acknowledged <- keys
	}()
	return acknowledged
}

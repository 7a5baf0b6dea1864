package hosts

import (
	"strings"
	"testing"

	"github.com/requorum/requorum/internal/etcdtest/command"
	"github.com/requorum/requorum/internal/etcdtest/need"
)

// This file has outages in which members can still return or answer, so that a hasty restore would lose writes.

// newUncapturedScene returns a cluster whose last writes are in no store, and whose members join an existing cluster.
func newUncapturedScene(t *testing.T) *scene {
	need.Tier(t, need.Nightly)
	t.Parallel()

	s := newScene(t, incident{})
	for _, h := range s.all {
		s.override(h, "ETCD_INITIAL_CLUSTER_STATE=existing")
	}
	s.shell("systemctl stop requorum", s.all[0])
	s.record("/app/last/")
	s.serves(t, s.etcd) // so each member has every write
	return s
}

func (s *scene) expectAllWrites() {
	s.t.Helper()
	s.serves(s.t, s.etcd)
	if lost := s.countLost(); lost > 0 {
		s.t.Errorf("%d of %d acknowledged writes are lost", lost, len(s.ledger))
	}
}

func TestReturnIsDelayed(t *testing.T) {
	s := newUncapturedScene(t)
	for _, h := range s.all {
		h.file(t, "/etc/systemd/system/etcd.service.d/slow.conf", "[Service]\nRestart=always\nRestartSec=1h\n", 0o644)
	}
	s.shell("systemctl daemon-reload; systemctl kill --kill-who=main -s KILL etcd", s.all...)

	if r := s.requorum("repair").Exits(t, command.ExitError); !says(r, "delays the restart") {
		t.Errorf("repair must name the delay: %s", r)
	}

	s.shell("systemctl stop etcd", s.all...)
	if r := s.requorum("repair").Exits(t, command.ExitOK); !says(r, "etcd is started") {
		t.Errorf("a start is enough: %s", r)
	}
	s.expectAllWrites()
}

func TestReturnDuringTheQuestion(t *testing.T) {
	s := newUncapturedScene(t)
	s.shell(wipeEtcd, s.all[:2]...)

	r := answerQuestions(t, s.all[0].login(t, s3Login...), func(name, _ string) string {
		s.shell(restartEtcd, s.all[:2]...)
		s.serves(t, s.etcd)
		return name
	}, "requorum", "repair")
	t.Log(r.Exits(t, command.ExitRefused, "has begun to serve meanwhile"))

	if r := s.requorum("repair"); strings.Contains(r.Stdout, "Repair: restore") {
		t.Errorf("a cluster that has healed needs no restore: %s", r)
	}
	s.expectAllWrites()
}

// Two members have lost only their logs, and wait for each other. The only whole disk lacks their last writes.
func TestReturnWithDeletedLogs(t *testing.T) {
	s := newSceneWithDeletedLogs(t)
	s.shell(restartEtcd, s.all[:2]...)
	s.expectRepairWithAllWrites()
}

// The stale member runs, so its revision is unknown. The others have lost their cluster id with their logs.
func TestReturnOfStaleMemberBesideDeletedLogs(t *testing.T) {
	s := newSceneWithDeletedLogs(t)
	s.shell(restartEtcd, s.all[2])
	s.expectRepairWithAllWrites()
}

// newSceneWithDeletedLogs returns a stopped cluster. Only its last member has a log, and lacks the last writes.
func newSceneWithDeletedLogs(t *testing.T) *scene {
	s := newUncapturedScene(t)
	s.shell("systemctl stop etcd", s.all[2])
	s.record("/app/newer/")
	s.serves(t, s.client(t, s.hosts[:2]...))
	s.shell("systemctl stop etcd; rm -r "+debianData+"/member/wal", s.all[:2]...)
	return s
}

func (s *scene) expectRepairWithAllWrites() {
	r := s.requorum("repair")
	if s.t.Log(r); r.Code != command.ExitOK {
		s.t.Fatal("one repair must find the newest database")
	}
	s.expectAllWrites()
}

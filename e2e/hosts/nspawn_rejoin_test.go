package hosts

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/requorum/requorum/internal/etcdtest"
	"github.com/requorum/requorum/internal/etcdtest/command"
	"github.com/requorum/requorum/internal/etcdtest/need"
)

// The etcd of a Patroni scope loses its quorum while a rollback starts a member. Neither this start nor a reboot may
// open it, because nothing holds the scope.
func TestSystemdStartIsWithdrawn(t *testing.T) {
	need.Tier(t, need.Nightly)
	t.Parallel()
	s, hosts := newDebians(t, 3)
	for _, h := range hosts {
		h.installUnit(t, hosts)
	}
	client := s.client(t, s.hosts...)
	s.serves(t, client)
	etcdtest.Put(t, client, "/service/main/config", `{"ttl": 30, "loop_wait": 1}`)
	d := s.debianDesk(t, "desk1", "{systemd: etcd}", debianData, hosts)
	config, err := os.ReadFile(filepath.Join(d.dir, "requorum.yaml"))
	if err != nil {
		t.Fatal(err)
	}
	d.file(t, "requorum.yaml", strings.Replace(string(config), "    members:",
		"    agents: [{patroni: {scope: main}}]\n    members:", 1))
	d.run(t, "backup", "dcs").Exits(t, command.ExitOK)
	d.killedAfter(t, "stage", "restore", "dcs", "--replace-healthy", "dcs", "--yes")

	slow := hosts[0]
	slow.exec(t, "systemctl", "stop", "etcd")
	slow.file(t, "/etc/systemd/system/etcd.service",
		strings.Replace(etcdUnit, "ExecStart=", "ExecStartPre=/bin/sleep 80\nExecStart=", 1), 0o644)
	slow.exec(t, "systemctl", "daemon-reload")
	rollback := d.start(t, "rollback", "dcs", "--yes")
	until(t, "the start to begin", func() bool { return slow.unit(t, "etcd", "SubState") == "start-pre" })
	hosts[1].exec(t, "systemctl", "stop", "etcd")
	rollback.Wait(t).Exits(t, command.ExitError, "the start of "+slow.name+" is withdrawn")
	if state := slow.unit(t, "etcd", "ActiveState"); state == "activating" || state == "active" {
		t.Fatalf("the unit is still %s", state)
	}
	d.run(t, "rollback", "dcs", "--yes").Exits(t, command.ExitPartly, "etcd is down", "etcd is NOT started")

	slow.cut(t)
	slow.file(t, "/etc/systemd/system/etcd.service", etcdUnit, 0o644)
	boot(t, slow)
	if out, err := slow.try(t, "systemctl", "start", "etcd"); err == nil {
		t.Errorf("etcd starts after a reboot: %s", out)
	}
	d.rebuild(t)
	for _, h := range hosts {
		h.settled(t)
	}
}

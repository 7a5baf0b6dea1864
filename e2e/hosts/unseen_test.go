package hosts

import (
	"regexp"
	"strings"
	"testing"

	"github.com/requorum/requorum/internal/etcdtest/command"
	"github.com/requorum/requorum/internal/etcdtest/halt"
	"github.com/requorum/requorum/internal/etcdtest/need"
)

// All units are stopped, and the configuration has only endpoints. The commands that repair prints lead out of that.
// Later a unit gets a wrong data dir, and the old one stays the source.
func TestRepairWithoutMembersAndWithAWrongDataDir(t *testing.T) {
	t.Parallel()
	need.Tier(t, need.Nightly)
	s := newScene(t, incident{})
	first := s.all[0]
	endpoints := regexp.MustCompile(`client_url: (\S+)`).FindAllStringSubmatch(first.read(t, packagedConfig), -1)
	text := regexp.MustCompile(`(?m)^    members:\n(      .*\n)+`).ReplaceAllLiteralString(first.read(t, packagedConfig),
		"    endpoints: ["+endpoints[0][1]+", "+endpoints[1][1]+", "+endpoints[2][1]+"]\n")
	first.file(t, packagedConfig, text, 0o644)
	s.shell(stopEtcd, s.all...)
	s.requorum("repair").Exits(t, command.ExitError, "requorum init dcs")
	s.requorum("init", "dcs").Exits(t, command.ExitOK, "dcs has its members now")
	s.requorum("repair").Exits(t, command.ExitOK, "starts etcd")

	s.record("/app/later/")
	for _, h := range s.all {
		s.shell(stopEtcd, h)
		s.override(h, "ETCD_DATA_DIR="+debianData+"-wrong")
	}
	s.requorum("repair").Exits(t, command.ExitError, "no longer uses")
	s.shell("rm /etc/systemd/system/etcd.service.d/more.conf; systemctl daemon-reload", s.all...)
	s.requorum("repair").Exits(t, command.ExitOK, "starts etcd")
	if lost := s.countLost(); lost > 0 {
		t.Errorf("%d writes are lost", lost)
	}
}

// The bucket cannot be read. Real nodes of Patroni know nothing that the stopped disks lack, so no one is asked.
func TestRepairComparesPatroniWithoutTheStore(t *testing.T) {
	t.Parallel()
	need.Tier(t, need.Nightly)
	s := newScene(t, incident{primary: "h2"})
	s.shell("systemctl stop requorum; sed -i 's/bucket: /&missing-/' "+packagedConfig, s.all[0])
	s.shell(stopEtcd, s.all...)
	r := s.requorum("repair").Exits(t, command.ExitPartly, "Not compared: store main")
	if strings.Contains(r.Stdout, "the nodes of") || strings.Contains(r.Stderr, "Is it true") {
		t.Errorf("Patroni was not compared, or seems to know a later state:\n%s", r)
	}
}

// A machine dies in the middle of a restore. One repair undoes that run, and restores the others.
func TestRepairAfterAMachineDiedDuringARestore(t *testing.T) {
	need.Tier(t, need.Nightly)
	t.Parallel()
	s := newScene(t, incident{})
	s.loseAll()
	point := halt.AfterStep(t, s.states(), "exchange")
	run := command.Start(t, s.all[0].login(t, s3Login...), "sh", "-c",
		"echo $$ >/root/pid; exec requorum restore dcs --yes")
	point.Await(t, run.Ended(), run.Stderr.String)
	s.shell("kill -9 $(cat /root/pid)", s.all[0])
	point.Release()
	s.all[2].cut(t)

	s.requorum("repair").Exits(t, command.ExitPartly, "nothing answers on h3", "old data on 2 members",
		"data restored on 2 members")
	if lost := s.countLost(); lost > 0 {
		t.Errorf("%d acknowledged writes are lost", lost)
	}
}

package e2e

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/requorum/requorum/internal/etcdtest"
	"github.com/requorum/requorum/internal/etcdtest/command"
)

// A CORRUPT alarm that is left is ended, but only when every member has shown its hash.
func TestRepairEndsCorruptAlarm(t *testing.T) {
	t.Parallel()
	s := newSite(t, siteOptions{})
	s.putEach("/data/", 5)
	s.backup()
	stopped := s.Followers(t)[0]
	s.RaiseAlarm(t, stopped, pb.AlarmType_CORRUPT)
	stopped.Stop(t)
	advice, _ := s.critical("corrupt")
	r := s.paste(advice, "repair", "--yes")
	if _, afterStart, _ := strings.Cut(r.Stdout, "etcd is started"); !strings.Contains(afterStart, "the alarm is ended") {
		t.Errorf("the start must come first: %s", r)
	}
	etcdtest.Put(t, s.Client(t), "/data/new", "written")
	s.healthy()
}

// A lost machine is replaced by one with another name and address.
func TestNewMachineWithAnotherName(t *testing.T) {
	t.Parallel()
	s := newSite(t, siteOptions{})
	s.putEach("/data/", 5)
	s.backup()
	want, lost := s.rows(), s.Followers(t)[0]
	lost.Kill(t)
	added := s.NewMachine(t)
	s.Members = slices.DeleteFunc(s.Members, func(m *etcdtest.Member) bool { return m == lost })
	s.endpoints = s.Endpoints()
	s.configure()

	replace := "replace-member dcs " + added.Name + " --fenced " + lost.Name
	s.run("check", "dcs", "--wait", "0", "-v").Exits(t, checkWarning, replace, "the cluster has the right members")
	s.run("repair", "--yes").Exits(t, command.ExitRefused, replace)
	s.run("replace-member", "dcs", added.Name, "--yes").Exits(t, command.ExitRefused, "--fenced "+lost.Name)
	s.run("replace-member", "dcs", added.Name, "--yes", "--fenced", s.Members[0].Name).
		Exits(t, command.ExitUsage, "no such member")
	s.run(strings.Fields(replace+" --plan")...).Exits(t, command.ExitOK, "the place of "+lost.Name)
	s.run(strings.Fields(replace+" --yes")...).Exits(t, command.ExitOK)

	etcdtest.MustEqual(t, want, etcdtest.Rows(t, s.Client(t, added.ClientURL)))
	if list, err := s.Client(t).MemberList(t.Context()); err != nil || len(list.Members) != 3 {
		t.Errorf("the members are %v, %v", list, err)
	}
	s.run("check", "dcs", "--wait", "0").Exits(t, checkWarning, "lacks "+lost.Name, "requorum backup dcs")
	s.backup()
	s.healthy()
}

// Without a database, a backup and a program that can be asked, the raft log shows the version of etcd.
func TestRepairFindsTheVersionInTheLog(t *testing.T) {
	t.Parallel()
	for _, version := range etcdtest.Variations([]string{etcdtest.V35, etcdtest.V37}, etcdtest.V34, etcdtest.V36) {
		t.Run(version, func(t *testing.T) {
			s := newSite(t, siteOptions{etcd: etcdtest.Options{Members: 1, Version: version}})
			s.writeRows(1, 30, "one")
			want := s.rows()
			s.Kill(t)
			if err := os.Remove(filepath.Join(s.Members[0].DataDir, "member", "snap", "db")); err != nil {
				t.Fatal(err)
			}
			s.run("repair", "--plan").Exits(t, command.ExitOK, version[:4]+"0, as in the source")
			s.run("repair", "--yes").Exits(t, command.ExitPartly, "its complete raft log")
			etcdtest.MustEqual(t, want, s.rows())
		})
	}
}

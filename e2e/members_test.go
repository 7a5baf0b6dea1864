package e2e

import (
	"context"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/requorum/requorum/internal/etcdtest"
	"github.com/requorum/requorum/internal/etcdtest/command"
)

// swapMember adds a member and removes the third one, whose stopped disk stays.
func (s *site) swapMember() (added *etcdtest.Member) {
	s.t.Helper()
	gone := s.Members[2]
	id := gone.ID(s.t)
	added = s.AddMember(s.t)
	client := s.Client(s.t, s.Members[0].ClientURL)
	gone.Stop(s.t)
	err := etcdtest.Retry(s.t.Context(), func() error {
		ctx, cancel := context.WithTimeout(s.t.Context(), 10*time.Second)
		defer cancel()
		_, err := client.MemberRemove(ctx, id)
		return err
	})
	if err != nil {
		s.t.Fatal(err)
	}
	s.Members = slices.Delete(s.Members, 2, 3)
	s.WaitHealthy(s.t)
	return added
}

// After a swap, backups and health follow the cluster, a restore does not pass over the new disk, and one command
// corrects the configuration.
func TestSwappedMember(t *testing.T) {
	t.Parallel()
	s := newSite(t, siteOptions{cluster: "    # stays"})
	gone := s.Members[2]
	added := s.swapMember()
	s.put(1, 3)
	checked := s.run("backup", "dcs", "--dry-run").Exits(t, command.ExitOK, added.ClientURL)
	s.backup()
	if r := s.run("check", "dcs"); r.Code > 1 || !strings.Contains(r.Stdout, "3 of 3") ||
		strings.Contains(checked.Stderr+r.Stdout, gone.ClientURL) {
		t.Errorf("the removed member still counts:\n%s\n%s", checked, r)
	}

	s.Stop(t)
	s.run("restore", "dcs", "--yes").Exits(t, command.ExitRefused, "the configuration lacks "+added.Name,
		"--fenced "+added.Name)
	s.Start(t)
	s.WaitHealthy(t)

	file := filepath.Join(s.dir, "requorum.yaml")
	before := string(read(t, file))
	s.run("config", "update", "--dry-run").Exits(t, command.ExitOK, "- member "+gone.Name, "+ member "+added.Name)
	if string(read(t, file)) != before {
		t.Error("--dry-run has changed the file")
	}
	s.run("config", "update").Exits(t, command.ExitOK, "+ endpoint: "+added.ClientURL, "has the new configuration")
	after := string(read(t, file))
	if strings.Contains(after, gone.ClientURL) || !strings.Contains(after, added.DataDir) ||
		!strings.Contains(after, "# stays") || string(read(t, file+".before")) != before {
		t.Errorf("the configuration is\n%s", after)
	}
	s.run("config", "update").Exits(t, command.ExitOK, "nothing to change")
	s.run("check", "dcs").Exits(t, command.ExitOK)

	other := etcdtest.StartCluster(t, etcdtest.Options{Members: 1})
	s.run("config", "update", "--endpoints", other.Endpoints()[0]).Exits(t, command.ExitRefused, "--other-cluster")
}

// A restore needs neither the signing key nor the files and secrets of drills and messages.
func TestLostFiles(t *testing.T) {
	t.Parallel()
	s := newSite(t, siteOptions{etcd: etcdtest.Options{Members: 1}})
	s.run("config", "add-signer", "dcs").Exits(t, command.ExitOK)
	s.put(1, 3)
	s.backup()
	want := s.rows()
	s.lose()
	if err := os.Remove(filepath.Join(s.dir, "requorum-signing.key")); err != nil {
		t.Fatal(err)
	}
	s.replace("    members:", "    drill_signing_key_file: lost.key\n    members:")
	s.replace("spool_dir:", "notify: {to: [{webhook: {url_file: lost.url}}, {webhook: {content_type: text/plain}}, "+
		"{slack: {url: '${LOST}'}}]}\nspool_dir:")
	s.run("config", "check", "--offline").Exits(t, command.ExitUsage, "lost.url", "lost.key", "LOST")
	s.run("serve").Exits(t, command.ExitUsage, "lost.url")
	s.run("restore", "dcs", "--yes").Exits(t, command.ExitOK, "config add-signer dcs")
	etcdtest.MustEqual(t, want, s.rows())
	s.run("config", "add-signer", "dcs").Exits(t, command.ExitOK)
	s.run("export", "dcs", s.backup().ID, "-f", "signed.db").Exits(t, command.ExitOK)

	s.replace("    members:", "    username: root\n    password_file: lost.password\n    members:")
	s.run("list", "dcs").Exits(t, command.ExitOK)
	s.run("backup", "dcs").Exits(t, command.ExitUsage, "password_file: there is no file")
}

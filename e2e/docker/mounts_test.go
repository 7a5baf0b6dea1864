package docker

import (
	"strings"
	"testing"

	"github.com/requorum/requorum/internal/etcdtest/command"
	"github.com/requorum/requorum/internal/etcdtest/need"
)

// newChangedSite returns an etcd with a write after its backup. Its compose file now has a volume in the place of the
// bind mount, and is not applied yet. old.yaml is the earlier file.
func newChangedSite(t *testing.T) site {
	t.Helper()
	s := newSite(t).up("milvus.yaml", "etcd")
	s.sh(initCommand)
	s.put("etcd", "later")
	s.sh(`cp compose.yaml old.yaml; sed -i s,./volumes/etcd:,data:, compose.yaml
		echo 'volumes: {data: {}}' >>compose.yaml`)
	return s
}

func (s site) startEtcd() {
	s.Helper()
	s.sh("docker compose up -d")
	s.until("docker compose exec -T etcd etcdctl endpoint health")
}

// offersOldDir fails the test unless each command fails, and advises the old directory and no backup.
func (s site) offersOldDir(commands ...string) {
	s.Helper()
	for _, script := range commands {
		r := s.try(script)
		text := strings.Join(strings.Fields(r.Stdout+r.Stderr), " ")
		isOffered := strings.Contains(text, s.dir+"/volumes/etcd") && strings.Contains(text, "mount the old directory")
		if r.Code == command.ExitOK || !isOffered || strings.Contains(text, "--at ") {
			s.Errorf("want the old directory as the only source: %s", r)
		}
	}
}

// After a change from a bind mount to a volume, the first advice keeps the writes that only the old directory has.
func TestChangedMount(t *testing.T) {
	need.Tier(t, need.Nightly)
	const (
		repair     = "requorum repair dcs --yes"
		restore    = "requorum restore dcs --at latest --replace-healthy dcs --yes"
		update     = "requorum config update dcs"
		mountAgain = "cp old.yaml compose.yaml; docker compose up --no-start; " + repair
		volume     = "/var/lib/docker/volumes/app_data/_data"
	)
	t.Run("etcd starts empty", func(t *testing.T) {
		s := newChangedSite(t)
		s.startEtcd()
		s.offersOldDir("requorum check dcs", repair, "requorum restore dcs --yes", restore, update)
		s.sh(`sed 's,^\( *\)peer_url:,\1host: ssh://root@10.78.0.1\n&,' requorum.yaml >ssh.yaml`)
		s.offersOldDir("desk "+repair+" -c ssh.yaml", "desk "+update+" -c ssh.yaml")
		s.sh("grep 'data_dir: .*/volumes/etcd$' requorum.yaml")
		for range 5 { // the new raft log passes the old one
			s.put("etcd", "new")
		}
		s.offersOldDir(repair, update)
		s.sh("requorum backup dcs")
		s.sh(mountAgain, "etcd is started")
		s.has("later", "etcd")
	})
	t.Run("etcd has not started", func(t *testing.T) {
		s := newChangedSite(t)
		s.sh("docker compose up --no-start")
		s.offersOldDir("requorum check dcs", repair, restore)
		s.sh(mountAgain)
		s.has("later", "etcd")
	})
	t.Run("the old directory is given up", func(t *testing.T) {
		s := newChangedSite(t)
		s.startEtcd()
		s.sh("mv volumes/etcd volumes/old")
		s.try(repair).Exits(t, 1, "config update dcs")
		s.sh(update, volume)
		s.try(repair).Exits(t, command.ExitRefused, "was started empty")
		s.sh(restore)
		s.has("hello", "etcd")
	})
	t.Run("the data was copied", func(t *testing.T) {
		s := newChangedSite(t)
		s.sh("docker compose up --no-start; cp -a volumes/etcd/. " + volume)
		s.startEtcd()
		s.sh(update, volume)
		s.has("later", "etcd")
	})
}

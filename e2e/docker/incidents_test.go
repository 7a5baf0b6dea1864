package docker

import (
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/requorum/requorum/internal/etcdtest"
	"github.com/requorum/requorum/internal/etcdtest/command"
	"github.com/requorum/requorum/internal/etcdtest/halt"
)

var three = []string{"etcd1", "etcd2", "etcd3"}

// Ordinary outages end with requorum repair, and with one alert and one recovery. `make incidents` runs this, too.
func TestIncidents(t *testing.T) {
	t.Run("Docker, a lost volume", func(t *testing.T) {
		s := newSite(t).up("apisix.yaml", "etcd")
		service := s.startService(quorumAlert)
		s.sh("docker compose down -v")
		service.awaitOutage()
		s.try("requorum repair dcs --yes 2>&1 | tr -s '\n ' ' '").Exits(t, 0, "docker compose up --no-start")
		s.monitored("docker compose up --no-start; requorum repair dcs --yes")
		s.has("hello", "etcd")
		s.sh("stat -c %u /var/lib/docker/volumes/app_data/_data/data/{.,member/snap/db}", "1001\n1001\n")
		service.awaitRecovery()
	})
	t.Run("Docker, a lost bind mount with its parent", func(t *testing.T) {
		s := newSite(t).up("milvus.yaml", "etcd")
		service := s.startService(quorumAlert)
		s.sh("docker compose down; rm -r volumes; docker compose up --no-start")
		service.awaitOutage()
		s.monitored("requorum repair dcs --yes")
		s.has("hello", "etcd")
		service.awaitRecovery()
	})
	t.Run("Docker, a lost volume and an empty start", func(t *testing.T) {
		s := newSite(t).up("apisix.yaml", "etcd")
		service := s.startService(emptyAlert)
		s.sh("docker compose down -v; docker compose up -d")
		s.until("etcdctl endpoint health")
		service.awaitOutage()
		r := s.try("requorum repair dcs --yes").Exits(t, command.ExitRefused, "was started empty")
		s.monitored(regexp.MustCompile(`requorum restore .*`).FindString(r.Stdout+r.Stderr) + " --yes")
		s.has("hello", "etcd")
		service.awaitRecovery()
	})
	t.Run("Docker, one of three volumes", func(t *testing.T) {
		s := newSite(t).up("three.yaml", "etcd1")
		service := s.startService(noAlert)
		s.sh("docker compose rm -sf etcd2; docker volume rm app_data2; docker compose up -d")
		s.put("etcd1", "later")
		s.until("docker inspect -f '{{.RestartCount}}' app-etcd2-1 | grep -qv '^[0-4]$'")
		s.monitored("requorum repair dcs --yes", "replace-member")
		s.has("later", three...)
		service.awaitRecovery()
	})
	t.Run("Docker, a volume that was reverted", func(t *testing.T) {
		const member = "/var/lib/docker/volumes/app_data2/_data/member"
		s := newSite(t).up("three.yaml", "etcd1")
		service := s.startService(noAlert)
		s.sh("docker compose stop etcd2; cp -a " + member + " old; docker compose start etcd2")
		s.put("etcd1", "later")
		s.until("docker compose exec -T etcd2 etcdctl endpoint health")
		s.sh("docker compose stop etcd2; rm -r " + member + "; mv old " + member)
		s.monitored("requorum repair dcs --yes", "tocommit", "replace-member")
		s.has("later", three...)
		service.awaitRecovery()
	})
	t.Run("Docker, a lost quorum", func(t *testing.T) {
		s := newSite(t).up("three.yaml", "etcd1")
		service := s.startService(quorumAlert)
		s.put("etcd1", "later")
		s.sh("docker compose rm -sf etcd2 etcd3; docker volume rm app_data2 app_data3; docker compose up --no-start")
		service.awaitOutage()
		s.monitored("requorum repair dcs --yes", "etcd1")
		s.has("later", three...)
		service.awaitRecovery()
	})
	t.Run("Docker, a lost quorum with containers that keep restarting", func(t *testing.T) {
		s := newSite(t).up("three.yaml", "etcd1")
		service := s.startService(quorumAlert)
		s.put("etcd1", "later")
		// Such a container refuses connections or is silent, by turns. Only a refusal proves that it is down.
		service.pager.AllowWorsening(quorumAlert.Problem)
		s.sh("docker compose rm -sf etcd2 etcd3; docker volume rm app_data2 app_data3; docker compose up -d")
		s.until("docker inspect -f '{{.RestartCount}}' app-etcd2-1 | grep -qv '^[0-4]$'")
		if r := s.try("requorum check -v").Exits(t, 2, "quorum is lost"); strings.Contains(r.Stdout, "--replace-healthy") {
			t.Errorf("check does not know that the containers have ended: %s", r)
		}
		service.awaitOutage()
		s.monitored("requorum repair dcs --yes", "etcd1")
		s.has("later", three...)
		service.awaitRecovery()
	})
	t.Run("Docker, stopped containers without a configuration", func(t *testing.T) {
		s := newSite(t).up("three.yaml", "etcd1")
		s.sh("docker compose kill")
		s.monitored("requorum repair --yes")
		s.has("hello", three...)
	})
}

// monitored is sh with a loop of `check` beside the script.
func (s site) monitored(script string, words ...string) {
	s.Helper()
	defer command.Loop(s, command.Options{Dir: s.dir}, "bash", "-c", "requorum check")()
	s.sh(script, words...)
}

// In the middle of a restore, no start and no new container runs etcd. Afterwards the same command ends the restore.
func TestStartsAreForbidden(t *testing.T) {
	const restore = " restore dcs --at latest --replace-healthy dcs --yes"
	type interruption struct{ step, commit, then, value string } // the program of commit begins; "" is this one
	for _, c := range etcdtest.Variations([]interruption{
		{"stop", "", "requorum rollback dcs --yes", "later"},
		{"exchange", command.FourthRelease, "requorum" + restore, "hello"},
	}, interruption{"exchange", "", "requorum" + restore, "hello"},
		interruption{"exchange", command.FifthRelease, "requorum" + restore, "hello"}) {
		t.Run(strings.TrimSpace(c.step+" "+c.commit), func(t *testing.T) {
			s := newSite(t).up("three.yaml", "etcd1")
			first := "requorum"
			if c.commit != "" {
				first = command.AtCommit(t, c.commit)
			}
			s.sh(initCommand)
			s.put("etcd1", "later")
			var states []string
			for _, volume := range []string{"app_data1", "app_data2", "app_data3"} {
				states = append(states, filepath.Join("/var/lib/docker/volumes", volume, "_data.requorum"))
			}
			point := halt.AfterStep(t, states, c.step)
			run := s.start("exec " + first + restore)
			point.Await(t, run.Ended(), run.Stderr.String)
			run.Kill(t)
			point.Release()

			const files = "find /var/lib/docker/volumes/app_data?/_data -type f -printf '%p %s %T@\n' | sort"
			before := s.start(files).Wait(t).Stdout
			s.sh("docker compose up -d etcd1; docker compose up -d --force-recreate etcd2 etcd3")
			for _, name := range three {
				s.until("docker inspect -f '{{.RestartCount}}' app-" + name + "-1 | grep -qv '^[01]$'")
			}
			if after := s.start(files).Wait(t).Stdout; after != before || before == "" {
				t.Fatalf("a member has run on its data:\n%s\nbefore:\n%s", after, before)
			}
			s.sh(c.then)
			s.has(c.value, three...)
			s.sh("! ls /var/lib/docker/volumes/app_data?/_data/proxy")
		})
	}
}

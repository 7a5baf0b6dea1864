package hosts

import (
	"testing"

	"github.com/requorum/requorum/internal/etcdtest"
	"github.com/requorum/requorum/internal/etcdtest/command"
	"github.com/requorum/requorum/internal/etcdtest/need"
)

var (
	apisix = composeInstallation("APISIX", "apisix.yaml")
	milvus = composeInstallation("Milvus", "milvus.yaml")
)

// composeInstallation runs a Compose file of the Docker lab, on that lab's engine and images.
func composeInstallation(name, file string) installation {
	return installation{
		name: name, client: "a ledger of keys", hosts: 1,
		system:    func(t testing.TB) string { return debianWith(t, "debian-jq-1", "jq") },
		equipment: withDocker,
		install: func(l *life) layout {
			c := &composeLayout{keyLedger{life: l,
				through: []string{"env", "-C", "/root", "docker", "compose", "exec", "-T", "etcd"}}, file}
			c.layOut()
			c.shell("cd /root; docker compose up -d", c.all...)
			until(c.t, "etcd to serve", func() bool {
				_, err := c.all[0].try(c.t, append(c.through, "etcdctl", "endpoint", "health")...)
				return err == nil
			})
			return c
		},
		setUp:  instructions{"setup/serve.md", []string{installPackage, exportLogin, initAtAmazon}},
		repair: instructions{"setup/docker.md", []string{createContainers, "requorum repair"}},
	}
}

func withDocker(t testing.TB) equipment {
	return equipment{containers: true, binds: map[string]string{
		"/mnt/engine":  need.Provided(t, "REQUORUM_LAB_ENGINE"),
		"/mnt/etcd":    etcdtest.Binary(t, "etcd", etcdtest.V35),
		"/mnt/etcdctl": etcdtest.Binary(t, "etcdctl", etcdtest.Latest),

		"/usr/local/lib/docker/cli-plugins/docker-compose": need.Provided(t, "REQUORUM_LAB_COMPOSE"),
	}}
}

const (
	createContainers = "docker compose up --no-start"

	// startDocker is a script. The sysctls that become writable are those of the host's own network.
	startDocker = `. /srv/docker/engine.sh
engine=/mnt/engine etcd=/mnt/etcd etcdctl=/mnt/etcdctl dir=/srv
install_engine
mount --make-rshared /
mount --bind /proc/sys/net /proc/sys/net
mount -o remount,bind,rw /proc/sys/net
systemd-run --unit=containerd --service-type=notify -p Delegate=yes "${containerd[@]}"
systemd-run --unit=docker --service-type=notify -p Delegate=yes "${dockerd[@]}"
import_etcd_images
`
)

type composeLayout struct {
	keyLedger
	file string
}

// layOut starts the engine, and puts the Compose file into root's home.
func (c *composeLayout) layOut() {
	h := c.all[0]
	must(c.t, "cp", "-r", "../docker", h.disk("root", "/srv"))
	h.exec(c.t, "env", "-i", "PATH=/usr/local/bin:/usr/sbin:/usr/bin", "bash", "-euc", startDocker)
	h.file(c.t, "/root/compose.yaml", must(c.t, "cat", "../docker/testdata/"+c.file), 0o644)
	h.file(c.t, "/root/.env", "VERSION="+etcdtest.V35+"\n", 0o644)
}

func (c *composeLayout) loseData() {
	c.shell("cd /root; docker compose down --volumes; rm -rf volumes", c.all...)
}

func (c *composeLayout) comeBack() {
	c.layOut()
	c.shell("cd /root; "+createContainers, c.all...)
	c.rebuild().Exits(c.t, command.ExitOK, isRebuilt...)
}

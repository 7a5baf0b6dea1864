package docker

import (
	"testing"

	"github.com/requorum/requorum/internal/etcdtest/need"
)

// Bitnami's script chooses the data dir, and deletes that of a member which meets another cluster at its start. No
// restore and no replacement gives it a reason.
func TestScriptThatDeletesData(t *testing.T) {
	need.Tier(t, need.Nightly)
	s := newSite(t).up("bitnami.yaml", "etcd1")
	s.sh(initCommand)
	s.put("etcd1", "later")
	s.sh("docker compose kill; requorum restore dcs --at latest --yes")
	s.has("hello", three...)
	s.sh("requorum rollback dcs --yes")
	s.has("later", three...)
	s.sh("docker compose rm -sf etcd2; docker volume rm app_data2; docker compose up --no-start")
	s.sh("requorum repair dcs --yes", "replace-member")
	s.has("later", three...)
}

// A unit that starts a container is the service, because it would start the container again after a stop.
func TestUnitStartsContainer(t *testing.T) {
	s := newSite(t).up("host.yaml", "etcd")
	s.write("systemctl", `#!/bin/sh
case "$*" in
*list-unit-files*) echo etcd.service enabled enabled;;
*) printf '%s\n' Id=etcd.service LoadState=loaded ActiveState=active \
	'ExecStart={ path=/usr/bin/docker ; argv[]=/usr/bin/docker start -a app-etcd-1 ; ignore_errors=no }';;
esac
`)
	s.sh("chmod +x systemctl; PATH=$PWD:$PATH "+initCommand+"; cat requorum.yaml", "a restore would work",
		"service: {systemd: etcd}", "data_dir: /var/lib/docker/volumes/app_data/_data/etcd")
}

package hosts

import (
	"fmt"
	"testing"
)

// dockerStandIn shows root a container at one address, and refuses other users as Docker's socket does.
const dockerStandIn = `#!/bin/sh
if [ "$1" = context ]; then
	echo '"unix:///run/docker.sock"'
elif [ "$(id -u)" = 0 ]; then
	echo '[{"Name": "/store", "State": {"Running": true}, "NetworkSettings": {"Networks": {"a": {"IPAddress": "%s"}}}}]'
else
	echo permission denied while trying to connect to the Docker daemon socket >&2
	exit 1
fi
`

// The units of the package give the service the address of a container whose port is not published. They start and end
// with the service. e2e/docker has the same with a real engine, but without systemd.
func TestServiceFindsContainer(t *testing.T) {
	t.Parallel()
	s, hosts := newDebians(t, 1)
	h := hosts[0]
	h.installUnit(t, hosts)
	s.serves(t, s.client(t, s.hosts...))
	installWithoutCloud(t, h)
	h.file(t, "/usr/local/bin/docker", fmt.Sprintf(dockerStandIn, h.addr), 0o755)
	h.file(t, packagedConfig, `# Written by requorum init
clusters:
  dcs: {endpoints: ["http://store.docker:2379"], stores: [main], schedules: {snapshot: "@hourly"}}
stores:
  main: {file: {path: /srv/backups}}
`, 0o644)
	for range 2 { // after an edit, the second restarts the service
		h.typeIn(t, "touch "+packagedConfig+"; requorum init dcs", byService)
	}
	h.exec(t, "systemctl", "stop", "requorum")
	until(t, "the end of the resolver", func() bool {
		return h.unit(t, "requorum-docker.service", "ActiveState") == "inactive" &&
			h.unit(t, "requorum-docker.socket", "ActiveState") == "inactive"
	})
}

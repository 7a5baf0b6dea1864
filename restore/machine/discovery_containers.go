package machine

import (
	"cmp"
	"context"
	"time"

	"github.com/requorum/requorum/internal/docker"
	"github.com/requorum/requorum/restore/hostapi"
)

// listTimeout limits the search for containers. Most machines do not need it, so a hung engine must not hold it up.
const listTimeout = 20 * time.Second

// findContainers returns the containers that run etcd, and apart from them those that would. It returns nothing if
// Docker cannot be asked. Those of an engine on another machine have no paths.
func findContainers(ctx context.Context) (running, stopped []Server) {
	ctx, cancel := context.WithTimeout(ctx, listTimeout)
	defer cancel()
	engine := docker.Local()
	place, err := engine.Locate(ctx)
	if err != nil {
		return nil, nil
	}

	all, _ := engine.List(ctx)
	for _, c := range all {
		pid, runs, isHere := 0, c.State.Running && !c.State.Restarting, place.Elsewhere == ""
		if runs && isHere {
			pid = FindEtcdIn(c)
		}
		isServer := pid != 0 || mayStartEtcd(c)
		if c.IsOfKubernetes() || !isServer {
			continue
		}

		var volumes docker.Volumes
		if isHere {
			volumes, _ = engine.Volumes(ctx, c) // without them, its data dir is unknown
		}
		o, _ := LaunchOfContainer(c, volumes, pid, AsFound)
		s := Server{PID: pid, Flags: o.Flags, Service: hostapi.Service{Docker: c.Name()}}
		if s.Flags.DataDir != "" {
			s.Service = cmp.Or(findUnitOf(ctx, c, s.Flags.DataDir), s.Service)
		}

		switch {
		case runs:
			running = append(running, s)
		case isHere:
			stopped = append(stopped, s)
		}
	}
	return running, stopped
}

// findUnitOf returns the systemd unit that starts a container, or the zero value. That unit is the service, because it
// would start the container again after a stop. A container with its own network stays with Docker, which alone knows
// its addresses, unless the unit runs etcd on the same data dir.
func findUnitOf(ctx context.Context, c docker.Container, dataDir string) hostapi.Service {
	for _, unit := range listUnits(ctx) {
		o := readUnit(ctx, unit)
		isNamed := c.HostConfig.NetworkMode == "host" && startsContainer(o.Words, c.Name())
		// A unit whose settings are all known runs etcd itself, and was left over from the time before the container.
		isWrapper := o.Flags != nil && !o.Flags.Complete && IsEtcd(o.Flags.Program) && o.Flags.DataDir == dataDir
		if isNamed || isWrapper {
			return hostapi.Service{Systemd: unit}
		}
	}
	return hostapi.Service{}
}

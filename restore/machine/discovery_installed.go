package machine

import (
	"context"
	"slices"

	"github.com/requorum/requorum/restore/hostapi"
)

// InstalledServers returns the servers of [RunningServers], and with PID 0 those that a unit, a static pod or a
// container would start.
func InstalledServers(ctx context.Context) ([]Server, error) {
	running, stopped := findContainers(ctx)
	servers, err := serversBeside(ctx, running)
	if err != nil {
		return nil, err
	}

	for _, s := range findServices(ctx) {
		// A unit can have several names, and a process that is crashing may not show its unit.
		switch i := slices.IndexFunc(servers, s.isSameAs); {
		case i < 0:
			s.addControlPlane()
			servers = append(servers, s)
		case servers[i].Service == hostapi.Service{}:
			servers[i].Service = s.Service
		}
	}

	// A stopped container has been listed already if a unit starts it.
	isListed := func(s Server) bool {
		return s.Service.Kind() != hostapi.ServiceDocker && slices.ContainsFunc(servers, s.isSameAs)
	}
	return append(servers, slices.DeleteFunc(stopped, isListed)...), ctx.Err()
}

// isSameAs reports whether a server with a known service is another description of the same etcd.
func (s Server) isSameAs(other Server) bool {
	return s.Flags.DataDir == other.Flags.DataDir || s.Service == other.Service
}

// findServices returns the servers that units and static pods would start.
func findServices(ctx context.Context) (servers []Server) {
	for _, unit := range listUnits(ctx) {
		flags := readUnit(ctx, unit).Flags
		if flags != nil && IsEtcd(flags.Program) { // and not a script such as etcd-backup.sh
			servers = append(servers, Server{Service: hostapi.Service{Systemd: unit}, Flags: flags})
		}
	}

	for _, m := range listManifests() {
		servers = append(servers, m.server(0))
	}
	return servers
}

// listUnits returns the names of the units that may start etcd.
func listUnits(ctx context.Context) []string { return Systemctl{}.ListServices(ctx, "*etcd*") }

// readUnit returns how a unit would start etcd.
func readUnit(ctx context.Context, unit string) Launch {
	return LaunchOfUnit(ctx, Systemctl{}, UnitName(unit), AsFound)
}

package local

import (
	"context"
	"path/filepath"
	"slices"
	"strings"

	"github.com/requorum/requorum/restore"
)

// Installed returns the etcd servers of this machine: those of [Servers], and with PID 0 those that a static pod, a
// container or a systemd unit would start. A unit counts if it has "etcd" in its name, and its program is etcd.
// Installed only reads.
func Installed(ctx context.Context) ([]Server, error) {
	running, stopped := findContainers(ctx)
	servers, err := serversBeside(ctx, running)
	if err != nil {
		return nil, err
	}
	for _, service := range findServices(ctx) {
		dirs := &memberDirs{member: restore.Member{Name: "etcd", Service: service}}
		s := Server{Service: service, Flags: dirs.service().forecast(ctx).flags}
		if s.Flags == nil || service.Systemd != "" && !isEtcd(s.Flags.Program) { // such as etcd-backup.sh
			continue
		}
		// A unit can have several names, and a process that is crashing may not show its unit.
		switch i := slices.IndexFunc(servers, s.isSameAs); {
		case i < 0:
			s.addControlPlane()
			servers = append(servers, s)
		case servers[i].Service == restore.Service{}:
			servers[i].Service = service
		}
	}
	isListed := func(s Server) bool { return s.Service.Docker == "" && slices.ContainsFunc(servers, s.isSameAs) }
	return append(servers, slices.DeleteFunc(stopped, isListed)...), ctx.Err()
}

// isSameAs reports whether a server with a known service is another description of the same etcd.
func (s Server) isSameAs(other Server) bool {
	return s.Flags.DataDir == other.Flags.DataDir || s.Service == other.Service
}

// findServices returns the units and manifests that may start etcd.
func findServices(ctx context.Context) (services []restore.Service) {
	manager := systemd{memberDirs: &memberDirs{}}
	units, _ := manager.systemctl(ctx, manager.timeout(), "list-unit-files", "--no-legend", "*etcd*.service") // or none
	for line := range strings.Lines(units) {
		name, state, isUnit := strings.Cut(line, ".service ")
		if isUnit && !strings.HasPrefix(strings.TrimSpace(state), "alias") {
			services = append(services, restore.Service{Systemd: name})
		}
	}
	for _, pattern := range manifests {
		files, _ := filepath.Glob(pattern) // the patterns are well formed
		for _, file := range files {
			if p, err := readPod(file); err == nil && p.etcd() != nil {
				services = append(services, restore.Service{StaticPod: file})
			}
		}
	}
	return services
}

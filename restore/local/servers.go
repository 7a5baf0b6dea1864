package local

import (
	"context"

	"github.com/requorum/requorum/internal/kube"
	"github.com/requorum/requorum/restore/hostapi"
	"github.com/requorum/requorum/restore/machine"
)

// A Server is an etcd that runs on this machine.
type Server struct {
	PID int
	// With paths of this machine; DataDir is empty if it is unknown where the data dir of a container is.
	Flags *hostapi.Flags
	// Service is what runs it: a systemd unit, a static pod, a container or, for a process that this user has started
	// by hand, commands that repeat its command line. The zero value means unknown.
	Service hostapi.Service
	// Fleeting lists, for a person, the paths that a restore needs and that a reboot or the end of a process removes.
	Fleeting string
	// APIServer is the one beside a static pod, or nil.
	APIServer *kube.APIServer
}

// Servers returns the etcd servers that run on this machine. It only reads. Without root's rights it learns less about
// the servers of other users.
//
// The server of another user than root and the caller counts only if that user owns its data dir, and if it listens at
// the URLs that it advertises. A unit, a static pod or a container of root may advertise other addresses, except those
// at which another server listens. The containers of the user's Docker engine count, wherever that runs.
func Servers(ctx context.Context) ([]Server, error) {
	found, err := machine.RunningServers(ctx)
	return convertServers(found), err
}

// Installed returns the etcd servers of this machine: those of [Servers], and with PID 0 those that a static pod, a
// container or a systemd unit would start. A unit counts if it has "etcd" in its name, and its program is etcd.
// Installed only reads.
func Installed(ctx context.Context) ([]Server, error) {
	found, err := machine.InstalledServers(ctx)
	return convertServers(found), err
}

func convertServers(found []machine.Server) (servers []Server) {
	for _, s := range found {
		servers = append(servers, Server(s))
	}
	return servers
}

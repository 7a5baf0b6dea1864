package local

import (
	"context"
	"path/filepath"
	"time"

	"github.com/requorum/requorum/internal/disk"
	"github.com/requorum/requorum/restore/hostapi"
	"github.com/requorum/requorum/restore/machine"
)

// A service runs one member's etcd on this machine. Each kind has its own file.
type service interface {
	// status returns what the service manager reports. An error means that it is unknown whether etcd runs.
	status(ctx context.Context) (serviceStatus, error)

	// apply does [hostapi.ActInhibit], [hostapi.ActStop], [hostapi.ActAllow], [hostapi.ActStart] or
	// [hostapi.ActResume]. An action can be repeated, and completes an interrupted one. A start returns when etcd runs,
	// or will run without further help. It does not wait until etcd is ready, which can need a quorum.
	apply(ctx context.Context, a hostapi.Action) error

	// forecast returns how etcd would be started, and what would prevent that. It changes nothing.
	forecast(ctx context.Context) machine.Launch
}

// killGrace is how long etcd gets to end by itself in a stop with mayKill. It would wait for its clients' streams,
// although its raft log has each acknowledged write.
const killGrace = 500 * time.Millisecond

// A dirMaker is a service whose directories can be lost with all that is above them. Both methods leave what exists.
type dirMaker interface {
	// makeParents creates the directories above the data dir.
	makeParents(ctx context.Context) error

	// makeDataDir creates the data dir, for the user of etcd.
	makeDataDir(ctx context.Context) error
}

// An isolatedService can run etcd in a network of its own, whose addresses this machine does not have.
type isolatedService interface {
	// listeners returns etcd's settings with the URLs at which this machine reaches them, and the user who reads their
	// files. It returns an error if there is no such URL.
	listeners(ctx context.Context, running []hostapi.Process) (*hostapi.Flags, machine.Account, error)
}

// serviceStatus is what a service manager reports.
type serviceStatus struct {
	active bool   // etcd runs, or will without further asking
	output string // what a person would be shown
	exits  int    // how often etcd has ended by itself since it was started, where that is counted
	waits  bool   // etcd does not run, until the service manager starts it again
	// ended describes the wait for a person, if a kubelet or Docker reports it. That proves that no client is served.
	ended string
	// open is what would let a service start although its starts are forbidden. It is empty without such a setting, and
	// if that is unknown.
	open string
	// inactive is the time since the service manager saw etcd end, or 0 if that is unknown.
	inactive time.Duration
	// hasOwnPorts reports that etcd has a network of its own, so that the ports of this machine show nothing about it.
	hasOwnPorts bool
}

// service returns the member's service.
func (d *memberDirs) service() service {
	if d.child != nil {
		return child{d, d.child}
	}

	s := d.member.Service
	switch s.Kind() {
	case hostapi.ServiceStatefulSet:
		return sharedPod{d, s.Pod}
	case hostapi.ServiceSystemd:
		return systemd{d, machine.UnitName(s.Systemd)}
	case hostapi.ServiceStaticPod:
		return staticPod{d, filepath.Clean(s.StaticPod)}
	case hostapi.ServiceDocker:
		return dockerContainer{d, s.Docker}
	}
	if s.Start != "" && s.Stop == "" {
		return startOnly{commands{d}}
	}
	return commands{d}
}

// configuredPath returns the configured path of a directory in etcd's settings, if it is the same one seen through a
// link, or from a container whose file system is at root.
func (d *memberDirs) configuredPath(root, dir string) string {
	if dir == "" {
		return ""
	}
	for _, mine := range []string{d.member.DataDir, d.member.WALDir} {
		if mine == "" || mine == dir {
			continue
		}
		if real, err := resolveLinks(dir); root == "" && err == nil && (real == d.data || d.apart && real == d.wal) {
			if (real == d.data) == (mine == d.member.DataDir) {
				return mine
			}
		}
		if disk.IsSameFile(filepath.Join(root, dir), mine) {
			return mine
		}
	}
	return dir
}

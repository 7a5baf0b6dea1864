package local

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/requorum/requorum/restore/hostapi"
	"github.com/requorum/requorum/restore/machine"
)

// placeUse is who uses a member's directories and ports.
type placeUse struct {
	serviceStatus
	processes []hostapi.Process
	ports     []hostapi.Port
}

func (u placeUse) stopped() bool { return !u.active && len(u.processes) == 0 && len(u.ports) == 0 }

func (u placeUse) String() string {
	var parts []string
	if u.active {
		parts = append(parts, "the service says that it runs")
	}
	for _, p := range u.processes {
		parts = append(parts, fmt.Sprintf("process %d (%s) %s", p.PID, p.Command, p.How))
	}
	for _, p := range u.ports {
		if p.PID != 0 {
			parts = append(parts, fmt.Sprintf("%s is served by process %d (%s)", p.URL, p.PID, p.Owner))
		} else {
			parts = append(parts, fmt.Sprintf("something listens on %s", p.URL))
		}
	}
	if len(parts) == 0 {
		return "nothing runs"
	}
	return strings.Join(parts, ", ")
}

// findUse asks the service, the process table and the ports. It returns an error if the service does not answer,
// because then it is unknown whether etcd runs.
func (d *memberDirs) findUse(ctx context.Context) (placeUse, error) {
	s, err := d.service().status(ctx)
	if err != nil {
		return placeUse{}, err
	}
	return d.findProcesses(ctx, s)
}

// findProcesses adds what the process table and the ports show to the status of the service.
func (d *memberDirs) findProcesses(ctx context.Context, s serviceStatus) (u placeUse, err error) {
	u.serviceStatus = s
	if pod, ok := d.service().(sharedPod); ok {
		u.processes = pod.processes()
		return u, nil
	}
	if u.processes, err = d.processes(); err != nil {
		return u, fmt.Errorf("%s: look for processes: %w", d.member.Name, err)
	}
	if s.hasOwnPorts {
		return u, nil
	}
	if u.ports, err = machine.Listening(ctx, u.processes, d.member.PeerURL, d.member.ClientURL); err != nil {
		return u, fmt.Errorf("%s: look who listens on its ports: %w", d.member.Name, err)
	}
	isOfOther := func(port hostapi.Port) bool {
		isOwner := func(process hostapi.Process) bool { return process.PID == port.PID }
		return port.PID != 0 && !slices.ContainsFunc(u.processes, isOwner)
	}
	if !slices.ContainsFunc(u.ports, isOfOther) {
		return u, nil
	}
	// A service manager may have started etcd again since the search for processes, and that one may have ended too.
	if u.processes, err = d.processes(); err != nil {
		return u, fmt.Errorf("%s: look for processes: %w", d.member.Name, err)
	}
	u.ports = slices.DeleteFunc(u.ports, func(port hostapi.Port) bool {
		return isOfOther(port) && !machine.IsAlive(port.PID)
	})
	return u, nil
}

// readProcessFlags returns the settings of the member's running etcd and its account, or nil.
func (d *memberDirs) readProcessFlags(ctx context.Context,
	running []hostapi.Process) (*hostapi.Flags, machine.Account) {
	if d.member.ServiceProperties().SharesOnlyVolume { // its processes cannot be seen
		return nil, machine.Account{}
	}
	for _, found := range running {
		proc, ok := machine.ReadProcess(found.PID, func(proc machine.Process) bool { return d.isUserOf(ctx, proc) })
		if ok && machine.IsServerProcess(proc) {
			return machine.FlagsOfProcess(proc, d.configuredPath), proc.Account
		}
	}
	return nil, machine.Account{}
}

package local

import (
	"context"
	"fmt"
	"net"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/requorum/requorum/restore"
)

// placeUse is who uses a member's directories and ports.
type placeUse struct {
	serviceStatus
	processes []restore.Process
	ports     []restore.Port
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
func (p *memberDirs) findUse(ctx context.Context) (placeUse, error) {
	s, err := p.service().status(ctx)
	if err != nil {
		return placeUse{}, err
	}
	return p.findProcesses(ctx, s)
}

// findProcesses adds what the process table and the ports show to the status of the service.
func (p *memberDirs) findProcesses(ctx context.Context, s serviceStatus) (u placeUse, err error) {
	u.serviceStatus = s
	if pod, ok := p.service().(sharedPod); ok {
		u.processes = pod.processes()
		return u, nil
	}
	if u.processes, err = p.processes(); err != nil {
		return u, fmt.Errorf("%s: look for processes: %w", p.member.Name, err)
	}
	if s.hasOwnPorts {
		return u, nil
	}
	if u.ports, err = listening(ctx, u.processes, p.member.PeerURL, p.member.ClientURL); err != nil {
		return u, fmt.Errorf("%s: look who listens on its ports: %w", p.member.Name, err)
	}
	isOfOther := func(port restore.Port) bool {
		isOwner := func(process restore.Process) bool { return process.PID == port.PID }
		return port.PID != 0 && !slices.ContainsFunc(u.processes, isOwner)
	}
	if !slices.ContainsFunc(u.ports, isOfOther) {
		return u, nil
	}
	// A service manager may have started etcd again since the search for processes, and that one may have ended too.
	if u.processes, err = p.processes(); err != nil {
		return u, fmt.Errorf("%s: look for processes: %w", p.member.Name, err)
	}
	u.ports = slices.DeleteFunc(u.ports, func(port restore.Port) bool { return isOfOther(port) && !isAlive(port.PID) })
	return u, nil
}

// hostPort returns the addresses and the port on which a URL's server listens. No addresses means any.
func hostPort(ctx context.Context, raw string) (addrs []net.IP, port int, err error) {
	u, err := url.Parse(raw)
	if err != nil {
		return nil, 0, err
	}
	if port, err = strconv.Atoi(u.Port()); err != nil {
		return nil, 0, fmt.Errorf("%s has no port", raw)
	}
	return ownAddresses(lookUp(ctx, u.Hostname())), port, nil // none: known elsewhere only, or translated
}

// lookUp returns the addresses of a host, or none if they are unknown.
func lookUp(ctx context.Context, host string) []net.IP {
	ctx, cancel := context.WithTimeout(ctx, 2*time.Second)
	defer cancel()
	found, _ := net.DefaultResolver.LookupIP(ctx, "ip", host)
	return found
}

// ownAddresses returns those of the addresses that this machine has.
func ownAddresses(all []net.IP) (own []net.IP) {
	mine, _ := net.InterfaceAddrs()
	for _, a := range all {
		if a.IsLoopback() || slices.ContainsFunc(mine, func(m net.Addr) bool {
			n, ok := m.(*net.IPNet)
			return ok && n.IP.Equal(a)
		}) {
			own = append(own, a)
		}
	}
	return own
}

func listensOn(listener net.IP, addrs []net.IP) bool {
	if listener.IsUnspecified() || len(addrs) == 0 {
		return true
	}
	for _, a := range addrs {
		if a.Equal(listener) {
			return true
		}
	}
	return false
}

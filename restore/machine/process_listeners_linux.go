package machine

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"slices"

	"github.com/prometheus/procfs"
	"golang.org/x/sys/unix"

	"github.com/requorum/requorum/restore/hostapi"
)

// A listener is a TCP socket that connections can be made to.
type listener struct {
	ip     net.IP
	port   int
	socket string // as links in /proc/PID/fd name it
}

// listeners returns the listeners in the network namespace of this process.
func listeners() ([]listener, error) {
	proc, err := procfs.NewFS("/proc/self") // the service's ProcSubset=pid hides /proc/net
	if err != nil {
		return nil, err
	}
	v4, err := proc.NetTCP()
	if err != nil {
		return nil, err
	}
	v6, err := proc.NetTCP6()
	if err != nil && !errors.Is(err, fs.ErrNotExist) { // a kernel without IPv6 has no such table
		return nil, err
	}

	var all []listener
	for _, s := range slices.Concat(v4, v6) {
		if s.St == unix.BPF_TCP_LISTEN {
			all = append(all, listener{s.LocalAddr, int(s.LocalPort), fmt.Sprintf("socket:[%d]", s.Inode)})
		}
	}
	return all, nil
}

// Listening returns who listens on the ports of URLs, according to the kernel. It inspects the likely processes first,
// because a search through all of them takes long.
func Listening(ctx context.Context, likely []hostapi.Process, urls ...string) ([]hostapi.Port, error) {
	all, err := listeners()
	if err != nil {
		return nil, err
	}
	var ports []hostapi.Port
	for _, raw := range urls {
		addrs, port, err := hostPort(ctx, raw)
		if err != nil {
			return nil, err
		}
		var sockets []string
		for _, l := range all {
			if l.port == port && listensOn(l.ip, addrs) {
				sockets = append(sockets, l.socket)
			}
		}
		if len(sockets) == 0 {
			continue
		}
		owns := func(pid int) string {
			how := ""
			OpenFiles(pid, func(_, target string) bool {
				if slices.Contains(sockets, target) {
					how = "listens"
				}
				return how != ""
			})
			return how
		}
		owners := slices.DeleteFunc(slices.Clone(likely), func(p hostapi.Process) bool { return owns(p.PID) == "" })
		if len(owners) == 0 {
			if owners, err = scan(owns); err != nil {
				return nil, err
			}
		}
		found := hostapi.Port{URL: raw}
		if len(owners) > 0 {
			found.PID, found.Owner = owners[0].PID, owners[0].Command
		} else if areClosed(sockets) { // their process has ended during the search
			continue
		}
		ports = append(ports, found)
	}
	return ports, nil
}

func areClosed(sockets []string) bool {
	all, err := listeners()
	return err == nil && !slices.ContainsFunc(all, func(l listener) bool { return slices.Contains(sockets, l.socket) })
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

package machine

import (
	"bufio"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os"
	"slices"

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
	const tables = "/proc/self/net/" // the service's ProcSubset=pid hides /proc/net
	v4, err := readListeners(tables + "tcp")
	if err != nil {
		return nil, err
	}
	v6, err := readListeners(tables + "tcp6")
	if err != nil && !errors.Is(err, fs.ErrNotExist) { // a kernel without IPv6 has no such table
		return nil, err
	}
	return append(v4, v6...), nil
}

// readListeners reads a table of sockets up to its first connection, because Linux lists the listeners first (see
// Documentation/networking/proc_net_tcp.rst). procfs reads the whole table, which on a machine with thousands of
// connections costs more than the rest of a check. Netlink would be as fast, but a sandbox can forbid it.
func readListeners(table string) (all []listener, _ error) {
	f, err := os.Open(table)
	if err != nil {
		return nil, err
	}
	defer f.Close()

	lines := bufio.NewScanner(f)
	lines.Scan() // the header
	for lines.Scan() {
		var l listener
		var state int
		var address []byte
		var inode, other string
		if _, err := fmt.Sscanf(lines.Text(), "%s %x:%x %s %x %s %s %s %s %s %s",
			&other, &address, &l.port, &other, &state, &other, &other, &other, &other, &other, &inode); err != nil {
			return nil, fmt.Errorf("read %s: %w", table, err)
		}
		if state != unix.BPF_TCP_LISTEN {
			break
		}

		for word := range slices.Chunk(address, 4) { // each is printed as a number
			l.ip = binary.NativeEndian.AppendUint32(l.ip, binary.BigEndian.Uint32(word))
		}
		l.socket = "socket:[" + inode + "]"
		all = append(all, l)
	}
	return all, lines.Err()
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

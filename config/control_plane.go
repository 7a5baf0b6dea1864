package config

import (
	"net/url"
	"path/filepath"
	"slices"

	"github.com/requorum/requorum/internal/disk"
	"github.com/requorum/requorum/internal/network"
)

// ControlPlaneMachines returns the machines under control_plane. Each is the member that runs on it, or else has only
// a host, and its address as the name.
func (c *Cluster) ControlPlaneMachines() (machines []Member) {
	for _, host := range c.ControlPlane {
		machine := Member{Name: host.machine(), Host: host}
		if i := slices.IndexFunc(c.Members, func(m Member) bool { return m.Host.IsSameMachine(host) }); i >= 0 {
			machine = c.Members[i]
		}
		machines = append(machines, machine)
	}
	return machines
}

// FileMachines returns the machines on which files are read and written: those of the control plane, if they are
// listed, or else the members.
func (c *Cluster) FileMachines() []Member {
	if len(c.ControlPlane) > 0 {
		return c.ControlPlaneMachines()
	}
	return c.Members
}

// HasRemoteFiles reports whether the files of the cluster are on other machines.
func (c *Cluster) HasRemoteFiles() bool {
	machines := c.FileMachines()
	return len(machines) > 0 && !slices.ContainsFunc(machines, func(m Member) bool { return m.Host.Local() })
}

// FileCopies returns where the service has its copies of a cluster's files.
func (c *Config) FileCopies(cl *Cluster) disk.Copies {
	if cl.HasRemoteFiles() {
		return disk.FetchedCopies(filepath.Dir(c.File), cl.Name)
	}
	return disk.CopiesIn(filepath.Dir(c.File))
}

// localizeControlPlane makes this machine local in the control plane. It needs the members as they are written.
func (c *Cluster) localizeControlPlane() {
	for i, m := range c.ControlPlaneMachines() {
		if m.isLocalHere() || c.ControlPlane[i].hasOwnAddress() {
			c.ControlPlane[i] = hostLocal
		}
	}
}

// IsSameMachine reports whether two hosts differ at most in their users.
func (h Host) IsSameMachine(other Host) bool { return h.machine() == other.machine() }

// machine returns a host without its user.
func (h Host) machine() string {
	if u, err := url.Parse(string(h)); err == nil && u.Host != "" {
		return u.Host
	}
	return string(h)
}

// hasOwnAddress reports whether a host is an IP address of this machine. A port or loopback can lead elsewhere.
func (h Host) hasOwnAddress() bool {
	u, err := url.Parse(string(h))
	return err == nil && u.Port() == "" && !network.IsLoopbackHost(u.Hostname()) && network.IsOwnAddress(u.Hostname())
}

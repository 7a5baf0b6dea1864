package config

import (
	"slices"
	"strings"
)

// Needs returns, for the operator, what a restore of the cluster needs on a new machine besides the store and the key
// of the backups. Files that the backups contain are left out.
func (c *Cluster) Needs() []string {
	var needs []string
	if c.Distribution == "" { // else it makes new TLS files
		needs = c.needsOf("etcd", c.Access)
	}
	for _, a := range c.Agents {
		if a.Patroni != nil {
			needs = append(needs, c.needsOf("Patroni "+a.Name(), a.Patroni.Access)...)
		}
	}
	if c.StatefulSet != nil {
		return append(needs, "access to the Kubernetes cluster of the StatefulSet")
	}
	if slices.ContainsFunc(c.Members, func(m Member) bool { return !m.Host.Local() }) {
		needs = append(needs, "an SSH login on the members")
	}
	return needs
}

// needsOf returns what the access to a server needs.
func (c *Cluster) needsOf(server string, a Access) (needs []string) {
	if a.Username != "" {
		needs = append(needs, "the password of user "+a.Username+" of "+server)
	}
	if a.TLS == nil {
		return needs
	}
	paths := slices.DeleteFunc([]string{string(a.TLS.CA), string(a.TLS.Cert), string(a.TLS.Key)}, func(path string) bool {
		return path == "" || slices.Contains(c.Files, HostPath(path))
	})
	if len(paths) > 0 {
		needs = append(needs, "the TLS files for "+server+": "+strings.Join(paths, ", "))
	}
	return needs
}

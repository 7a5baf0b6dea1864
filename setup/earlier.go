package setup

import (
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"

	"github.com/requorum/requorum/config"
	"github.com/requorum/requorum/internal/disk"
	"github.com/requorum/requorum/internal/etcd"
	"github.com/requorum/requorum/internal/setting"
	"github.com/requorum/requorum/restore/local"
)

// This file reads what an earlier repair has found. The raft log of a cluster that it has restored names no members.

// RepairDir returns the directory in which repairs without a configuration keep theirs, and their backups.
func RepairDir(spoolDir string) string { return filepath.Join(filepath.Dir(spoolDir), "repair") }

// EarlierName returns the name under which an earlier repair keeps the backups and runs of this dead cluster, or "".
func (c *FoundCluster) EarlierName() string {
	if c.earlier == nil {
		return ""
	}
	return c.earlier.Name
}

// findEarlier returns the cluster in dir that has a server of this machine, with the same data dir, or nil. dir can
// be empty.
func findEarlier(dir string, own local.Server) *config.Cluster {
	isOwn := func(m config.Member) bool {
		isSameDir := string(m.DataDir) == own.Flags.DataDir || disk.IsSameFile(string(m.DataDir), own.Flags.DataDir)
		return m.Host.Local() && isSameDir && asFound(m).isRunBy(own)
	}
	entries, _ := os.ReadDir(dir) // without it, there was no repair
	for _, e := range entries {
		if filepath.Ext(e.Name()) != ".yaml" {
			continue
		}
		cfg, err := config.LoadTolerant(filepath.Join(dir, e.Name()), os.LookupEnv)
		if err != nil {
			continue
		}
		for _, cl := range cfg.Sorted() {
			if slices.ContainsFunc(cl.Members, isOwn) {
				return cl
			}
		}
	}
	return nil
}

// asFound returns a configured member whose machine is not inspected yet.
func asFound(m config.Member) foundMember {
	return foundMember{Member: etcd.Member{Name: m.Name, PeerURLs: []string{string(m.PeerURL)},
		ClientURLs: []string{string(m.ClientURL)}}}
}

// recallMembers takes the members of the earlier repair, and reports whether there was one.
func (c *FoundCluster) recallMembers() bool {
	if c.earlier == nil {
		return false
	}
	for _, m := range c.earlier.Members {
		c.members = append(c.members, asFound(m))
	}
	return true
}

// recallAgents adds the scopes, their nodes and the API servers of the earlier repair, if there was one.
func (c *FoundCluster) recallAgents() {
	if c.earlier == nil {
		return
	}
	for _, a := range c.earlier.Agents {
		if a.Kubernetes != nil && c.kubernetes == "" {
			c.kubernetes = strings.TrimSuffix(c.earlier.KubernetesPrefixes()[0], "/") + "/"
		}
		if a.Patroni == nil {
			continue
		}
		isSame := func(s foundScope) bool { return path.Join("/", s.namespace, s.name) == a.Patroni.Name() }
		if !slices.ContainsFunc(c.scopes, isSame) {
			c.scopes = append(c.scopes, foundScope{namespace: a.Patroni.Namespace, name: a.Patroni.Scope})
		}
		s := &c.scopes[slices.IndexFunc(c.scopes, isSame)]
		s.rest = append(s.rest, setting.Texts(a.Patroni.REST)...)
		slices.Sort(s.rest)
		s.rest = slices.Compact(s.rest)
		if s.ca == "" && a.Patroni.TLS != nil {
			s.ca = string(a.Patroni.TLS.CA)
		}
	}
}

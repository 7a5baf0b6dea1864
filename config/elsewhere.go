package config

import (
	"fmt"
	"io"
	"os"
	"path/filepath"

	"github.com/requorum/requorum/internal/disk"
)

// Elsewhere returns the cluster that a restore of the cluster of builds under another name. If the name is not
// configured, the result is a copy of that cluster with its own path, the members in file, and their client URLs as
// endpoints. It has no agents and files, because those stay with the old cluster. file contains only the key members.
// lookup is that of [Load].
func (c *Config) Elsewhere(of *Cluster, name, file string, lookup func(string) (string, bool)) (*Cluster, error) {
	if configured, ok := c.Clusters[name]; ok {
		switch {
		case name == of.Name:
			return nil, fmt.Errorf("--as %s: that is the cluster itself; without --as it is restored where it is "+
				"configured", name)
		case file != "":
			return nil, fmt.Errorf("--as %s: that cluster is configured, with members of its own: leave --members "+
				"away, or choose another name", name)
		case len(configured.Members) == 0 && configured.StatefulSet == nil:
			return nil, fmt.Errorf("--as %s: that cluster has no members in the configuration", name)
		}
		return configured, nil
	}
	if !nameForm.MatchString(name) {
		return nil, fmt.Errorf("--as %s is no name: %s", quote(name), nameAdvice)
	}
	if file == "" {
		return nil, fmt.Errorf("--as %s: no such cluster is configured: give its members with --members FILE", name)
	}
	for _, other := range c.Clusters {
		if disk.IsInside(other.Path, name) || disk.IsInside(name, other.Path) {
			return nil, fmt.Errorf("--as %s: its backups would be in that path of the stores, where those of cluster "+
				"%s are (%s): choose another name", name, other.Name, other.Path)
		}
	}
	members, err := loadMembers(file, lookup)
	if err != nil {
		return nil, err
	}
	to := *of
	to.Name, to.Path, to.Members, to.Agents, to.Endpoints, to.Files = name, name, members, nil, nil, nil
	to.FilesFrom, to.ControlPlane = "", nil
	to.StatefulSet, to.AfterRestore = nil, nil
	for _, m := range members {
		to.Endpoints = append(to.Endpoints, m.ClientURL)
	}
	return &to, nil
}

// loadMembers reads a file with members. A non-nil error is [Problems].
func loadMembers(file string, lookup func(string) (string, bool)) ([]Member, error) {
	f, err := os.Open(file)
	if err != nil {
		return nil, Problems{unreadable(file, err)}
	}
	defer f.Close()
	data, err := io.ReadAll(io.LimitReader(f, maxFile+1))
	if err != nil {
		return nil, Problems{unreadable(file, err)}
	}
	root, p := document(file, data)
	if p != nil {
		return nil, Problems{*p}
	}
	dir, err := filepath.Abs(filepath.Dir(file))
	if err != nil {
		return nil, Problems{unreadable(file, err)}
	}
	r := &reader{file: file, dir: dir, lookup: lookup}
	var list struct {
		Members []Member `yaml:"members" required:"true"`
	}
	r.decode(root, &list)
	ch := newChecker(&Config{File: file, at: r.at, bad: r.bad})
	ch.members("members", list.Members)
	problems := append(r.problems, ch.problems...)
	problems.Sort()
	return list.Members, problems.err()
}

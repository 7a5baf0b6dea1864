package cluster

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/requorum/requorum/config"
	"github.com/requorum/requorum/internal/message"
)

// A Role is what a call does with the backups. It decides which cluster the call means without a name.
type Role int

const (
	// Reader means default if the stores have that cluster or are empty, and otherwise their only one.
	Reader Role = iota
	// Restorer does not prefer default to other clusters, which may have newer backups of the same etcd.
	Restorer
	// Writer means default, and never another cluster that it finds in the stores.
	Writer
)

// ChooseName returns name, or the one that a call means without a name. "" stands for default. If the path of that
// cluster cannot be a name, it sets s.Path.
func (s *Source) ChooseName(ctx context.Context, session *Session, name string, role Role) (string, error) {
	if name != "" || s.Path != "" || role == Writer {
		return name, nil
	}

	paths, err := FindPaths(ctx, s.Stores)
	switch {
	case err != nil:
		return "", err
	case len(paths) == 0, slices.Contains(paths, config.DefaultCluster) && role == Reader:
		return "", nil
	case len(paths) > 1 && role == Restorer:
		return "", s.askWhichToRestore(ctx, session, paths)
	case len(paths) > 1:
		return "", message.Usage("CLUSTER is missing: %s has backups of %s: use one of these names, or --path",
			strings.Join(s.Stores, ", "), strings.Join(paths, ", "))
	case config.IsName(paths[0]):
		return paths[0], nil
	}

	s.Path = paths[0]
	return nameIn(s.Path), nil
}

// askWhichToRestore returns the error for a restore without a name, if the stores have several clusters.
func (s *Source) askWhichToRestore(ctx context.Context, session *Session, paths []string) error {
	stores := Source{Stores: slices.Clone(s.Stores)}
	if err := stores.CompleteURLs(); err != nil {
		return err
	}
	c, err := session.OpenSource(stores, config.DefaultCluster)
	if err != nil {
		return err
	}
	place, err := c.OpenPlace(ctx)
	if err != nil {
		return err
	}

	var rows []string
	for _, n := range place.ReadNames(ctx, paths) {
		arguments, flags := ArgumentsFor(n.Path)
		for _, flag := range flags {
			arguments += " " + flag.String()
		}
		rows = append(rows, arguments+": "+n.Describe(time.Now()))
	}
	return message.Usage("CLUSTER is missing: write one of these names after the command. If several are of your etcd, "+
		"take the one with the newest backup from before the outage:\n  %s", strings.Join(rows, "\n  "))
}

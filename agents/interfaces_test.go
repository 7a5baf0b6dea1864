package agents_test

import (
	"github.com/requorum/requorum/agents"
	"github.com/requorum/requorum/internal/etcd/cluster"
	"github.com/requorum/requorum/internal/etcd/dbfile"
)

// The command passes these types, so they must implement the interfaces or be convertible.
var (
	_ agents.Reader = (*dbfile.Index)(nil)
	_ agents.Live   = (*cluster.Client)(nil)
	_               = dbfile.Select(agents.Select{})
)

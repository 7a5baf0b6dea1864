package service

import (
	"slices"
	"sync"
	"time"

	"github.com/requorum/requorum/internal/diagnosis"
	"github.com/requorum/requorum/storage/catalog"
)

// momentLog contains when the watched clusters had which revision. The next backup stores it.
type momentLog struct {
	mu     sync.Mutex
	byName map[string]clusterMoments
}

type clusterMoments struct {
	clusterID string
	moments   catalog.Moments
}

// observed adds the revision that an observation found at a time. Other members can be behind the leader, so its answer
// is necessary. Another cluster ID begins another history.
func (l *momentLog) observed(name string, o diagnosis.Survey, at time.Time) {
	led := slices.ContainsFunc(o.Members, func(m diagnosis.ObservedMember) bool { return m.Leader && m.Answered })
	if !led || len(o.ClusterIDs) != 1 {
		return
	}
	clusterID := o.ClusterIDs[0]
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.byName == nil {
		l.byName = make(map[string]clusterMoments)
	}
	c := l.byName[name]
	if c.clusterID != clusterID {
		c = clusterMoments{clusterID: clusterID}
	}
	c.moments = c.moments.Add(at, o.Revision)
	l.byName[name] = c
}

// of returns a copy of what is known about a cluster.
func (l *momentLog) of(name, clusterID string) catalog.Moments {
	l.mu.Lock()
	defer l.mu.Unlock()
	if c := l.byName[name]; c.clusterID == clusterID {
		return slices.Clone(c.moments)
	}
	return nil
}

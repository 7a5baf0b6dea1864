package service

import (
	"slices"
	"strings"
	"time"

	"github.com/requorum/requorum/internal/message"
)

// removedFor is how long it is reported that the configuration no longer has a cluster: long enough to notice a
// mistake.
const removedFor = 24 * time.Hour

// removedClusters are the clusters that this replica backed up until a reload took them out of the configuration. The
// service's mutex guards them.
type removedClusters struct {
	clusters []string // sorted
	last     time.Time
}

// reportRemoved reports that a cluster is no longer backed up, unless the configuration has it again.
func (s *service) reportRemoved(cluster string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.runners[cluster] != nil || slices.Contains(s.removed.clusters, cluster) {
		return
	}
	s.removed.clusters = append(s.removed.clusters, cluster)
	slices.Sort(s.removed.clusters)
	s.removed.last = s.options.Now()
	s.raiseRemoved()
}

// restoreRemoved ends the report about the clusters that the configuration has again. The caller has locked the mutex.
func (s *service) restoreRemoved(clusters []clusterJobs) {
	before := len(s.removed.clusters)
	s.removed.clusters = slices.DeleteFunc(s.removed.clusters, func(name string) bool {
		return slices.ContainsFunc(clusters, func(c clusterJobs) bool { return c.Name == name })
	})
	switch left := len(s.removed.clusters); {
	case left == before:
	case left == 0:
		s.Clear(ClusterRemoved)
	default:
		s.raiseRemoved()
	}
}

func (s *service) raiseRemoved() {
	s.Raise(ClusterRemoved, message.Finding{Name: ClusterRemoved, Severity: message.Warning,
		What: "no more backups of " + strings.Join(s.removed.clusters, ", ") +
			": removed from the configuration of this replica",
		Advice: "if that is a mistake, add it again and reload; stored backups are kept"})
}

// forgetRemoved ends old reports without a recovery message, because the clusters are not backed up again. The caller
// has locked the mutex.
func (s *service) forgetRemoved() {
	if len(s.removed.clusters) > 0 && s.options.Now().Sub(s.removed.last) >= removedFor {
		s.removed.clusters = nil
		s.problems.drop("", ClusterRemoved)
	}
}

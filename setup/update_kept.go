package setup

import (
	"context"
	"fmt"
	"slices"
	"sync"

	"github.com/requorum/requorum/cluster"
	"github.com/requorum/requorum/config"
	"github.com/requorum/requorum/internal/etcd"
	"github.com/requorum/requorum/internal/timeout"
	"github.com/requorum/requorum/restore/hostapi"
)

// A keptMember is configured, and no voter. An update keeps it, because only the file has its host and its data dir.
type keptMember struct {
	config.Member
	why string
}

// findKept returns the configured members without a vote that are learners, or that an unfinished run works on.
func (o updateOptions) findKept(ctx context.Context, listed []etcd.Member) []keptMember {
	kept := make([]keptMember, len(o.members()))
	var asking sync.WaitGroup
	for i, m := range o.members() {
		kept[i].Member = m
		at := slices.IndexFunc(listed, func(l etcd.Member) bool {
			return foundMember{Member: l}.configuredIn(o.members()) == i
		})
		switch {
		case at < 0:
			asking.Go(func() {
				if run := o.findUnfinishedRun(ctx, m); run != "" {
					kept[i].why = "run " + run + " is unfinished there"
				}
			})
		case listed[at].IsLearner:
			kept[i].why = "it is a learner"
		}
	}
	asking.Wait()
	return slices.DeleteFunc(kept, func(k keptMember) bool { return k.why == "" })
}

// findUnfinishedRun returns a run on a member that has not ended, by the stores or by its host; or "". The host of a
// member that has left is often gone, so no answer is no reason to keep it.
func (o updateOptions) findUnfinishedRun(ctx context.Context, m config.Member) string {
	for _, h := range o.Holds {
		if h.Member == m.Name {
			return h.Run
		}
	}
	ctx, cancel := timeout.Limit(ctx, cluster.HostTimeout, fmt.Errorf("no answer for %s", cluster.HostTimeout))
	defer cancel()
	host, err := o.connectHost(m.Host)
	if err != nil {
		return ""
	}
	s, err := host.Inspect(ctx, hostapi.InspectRequest{Member: m.Restored()})
	if err != nil || s.Journal == nil || !s.Journal.Ended.IsZero() {
		return ""
	}
	return s.Journal.Run
}

package setup

import (
	"context"
	"fmt"
	"sync"

	"github.com/requorum/requorum/check"
	"github.com/requorum/requorum/config"
	"github.com/requorum/requorum/internal/timeout"
	"github.com/requorum/requorum/restore/hostapi"
	"github.com/requorum/requorum/restore/ssh"
)

// probeHosts logs in to every machine that members live on, and inspects the members there.
func (c clusterProbe) probeHosts(ctx context.Context) (problems []config.Problem) {
	ctx, cancel := timeout.Limit(ctx, check.HostsTimeout, nil)
	defer cancel()
	members := map[config.Host][]int{}
	for i, m := range c.settings.Members {
		if m.Host != "" {
			members[m.Host] = append(members[m.Host], i)
		}
	}
	var mu sync.Mutex
	var hosts sync.WaitGroup
	for _, on := range members {
		hosts.Go(func() {
			found := c.probeHost(ctx, on)
			mu.Lock()
			defer mu.Unlock()
			problems = append(problems, found...)
		})
	}
	hosts.Wait()
	return problems
}

// probeHost asks the machine of some members whether a restore could work there. members are their indexes.
func (c clusterProbe) probeHost(ctx context.Context, members []int) (problems []config.Problem) {
	h, err := c.cluster.Host(c.settings.Members[members[0]], nil)
	if remote, ok := h.(*ssh.Host); ok && err == nil {
		err = remote.Check(ctx)
	}
	if err != nil {
		p := c.problem(fmt.Sprintf(".members[%d].host", members[0]), err.Error(), "")
		p.IsOfOneMember = true
		return []config.Problem{p}
	}
	for _, i := range members {
		m := c.settings.Members[i].Restored()
		s, err := h.Inspect(ctx, hostapi.InspectRequest{Member: m, Deep: true})
		if err != nil {
			c.warn("cluster %s: data_dir was not checked: %v", c.Name, err)
			continue
		}
		what, advice := wrongDataDir(m, s)
		switch p := c.problem(fmt.Sprintf(".members[%d].data_dir", i), what, advice); {
		case p.What == "": // readiness has all other obstacles
		case s.Stopped(): // it may have lost its disk
			c.warn("%v", p)
		default:
			problems = append(problems, p)
		}
	}
	return problems
}

// wrongDataDir returns what is wrong with the data_dir of an inspected member, and what to try. It returns "" if
// nothing is, or if this user may not know.
func wrongDataDir(m hostapi.Member, s hostapi.State) (what, advice string) {
	if s.OtherDir != "" {
		return fmt.Sprintf("etcd runs on %s, not on %s", s.OtherDir, m.DataDir), "correct data_dir"
	}
	for _, p := range s.Problems {
		switch p.Check {
		case hostapi.PermissionsCheck:
			return "", ""
		case hostapi.DataDirCheck:
			return p.Detail, ""
		}
	}
	if !s.Exists {
		return "there is no data of etcd in " + m.DataDir, "correct data_dir, unless its disk was lost"
	}
	return "", ""
}

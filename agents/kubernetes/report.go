package kubernetes

import (
	"iter"
	"path"
	"slices"
	"strings"
	"time"

	"go.etcd.io/etcd/api/v3/mvccpb"

	"github.com/requorum/requorum/agents"
)

var _ agents.Reporter = (*Agent)(nil)

// Report implements [agents.Reporter]. It judges API servers and controllers, not the nodes: these have many keys.
func (a *Agent) Report(keys func(prefix string) iter.Seq[*mvccpb.KeyValue]) agents.Report {
	var silent []string
	for k := range keys(a.leases + "kube-system/kube-") {
		if l := a.lease(k); slices.Contains(controllers, l.name) && l.err == nil && time.Since(l.Renewed) > recently {
			silent = append(silent, path.Base(l.name))
		}
	}
	r := agents.Report{Leaderless: len(silent) > 0}
	if len(slices.Collect(keys(a.servers))) == 0 {
		r.Problem = "no API server is registered"
	} else if r.Leaderless {
		r.Problem = "no " + strings.Join(silent, " and no ") + " leads"
	}
	return r
}

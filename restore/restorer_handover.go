package restore

import (
	"maps"
	"slices"
	"sync/atomic"
	"time"

	"github.com/requorum/requorum/internal/history"
	"github.com/requorum/requorum/restore/hostapi"
)

// handoverLife is how long the answers of the hosts and the stores count as present.
const handoverLife = 10 * time.Second

// A Handover passes what [Restorer.Survey] has found to the next [Restorer.Run] or [Restorer.Plan], so that a repair
// inspects the hosts, reads their raft logs, waits for an election and lists the backups once. The checks after the
// plan never use it. A nil Handover passes nothing.
type Handover struct{ last atomic.Pointer[diagnosed] }

// Forget must be called before a question, and before the cluster is changed.
func (h *Handover) Forget() { h.swap(nil) }

func (h *Handover) swap(next *diagnosed) *diagnosed {
	if h == nil {
		return nil
	}
	return h.last.Swap(next)
}

// diagnosed is what a diagnosis has found in a cluster without a quorum.
type diagnosed struct {
	members []hostapi.Member
	seen    *observation // as probeMembers has returned it, and with its logs
	at      time.Time
	stores  *history.History
	repo    Repository // of stores; only this one knows what the listing has shown of signatures and encryption
}

// handOver keeps an observation and the raft logs of all its hosts. It keeps nothing that may change by itself: a
// cluster that serves, an unfinished run, or the silence of a host.
func (r *restoration) handOver(o *observation, stores *history.History, logs []history.Disk) {
	last := latest(o.states)
	hasOpenRun := last != nil && !last.Ended
	if len(o.healthy) > 0 || len(o.errs) > 0 || hasOpenRun {
		return
	}

	seen := &observation{states: maps.Clone(o.states), errs: map[string]error{}, statuses: o.statuses,
		hidden: map[string][]string{}, pids: o.pids, logs: orEmpty(slices.Clone(logs))}
	r.handover.swap(&diagnosed{members: r.fleet.targetMembers(), seen: seen, at: time.Now(), stores: stores,
		repo: r.Repository})
}

// takeHandover uses the answers of a diagnosis that has just asked the same members. They are taken once.
func (r *restoration) takeHandover() {
	d := r.handover.swap(nil)
	if d == nil || time.Since(d.at) >= handoverLife || !slices.Equal(d.members, r.fleet.targetMembers()) {
		return
	}
	r.fleet.handed = d.seen
	if time.Since(d.stores.Began) >= handoverLife || d.stores.Unlisted() != nil || r.Elsewhere != nil {
		return
	}
	d.stores.ForgetChanges() // the service moves them from its queue to the store when etcd fails
	o := *r.Options
	o.Repository = d.repo
	r.Options, r.archive.given = &o, d.stores
}

func (fl *fleet) targetMembers() (members []hostapi.Member) {
	for _, m := range fl.targets() {
		members = append(members, m.Member)
	}
	return members
}

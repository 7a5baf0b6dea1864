package restore

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/requorum/requorum/agents"
	"github.com/requorum/requorum/internal/etcd/dbfile"
	"github.com/requorum/requorum/internal/k8s/locks"
	"github.com/requorum/requorum/internal/text/safetext"
	"github.com/requorum/requorum/storage/catalog"
)

// This file is about the locks that clients hold in etcd, not about the lock of a run on its hosts.

// A keyDecision is what a restore does with the keys of its source. The kept locks are not among its edits.
type keyDecision struct {
	agents.Decision
	locks locks.Kept
}

// planLocks makes a new plan keep locks, and fixes the downtime. No client relies on the locks of a sandbox or a copy.
func (pl *planner) planLocks(plan *Plan, o *observation) {
	if pl.Sandbox || pl.Elsewhere != nil {
		return
	}
	plan.Locks = &locks.Wait{DowntimeSeconds: o.provenDowntime(max(len(pl.Members), pl.fleet.listed))}
}

// provenDowntime returns for how many seconds no client can have renewed a lease.
func (o *observation) provenDowntime(voters int) int64 {
	if len(o.healthy)+len(o.hidden)+len(o.unnamed) > 0 {
		return 0
	}
	var stopped []int64
	for _, s := range o.states {
		if s.StoppedSeconds > 0 {
			stopped = append(stopped, s.StoppedSeconds)
		}
	}
	return locks.Downtime(voters, stopped, o.electionTimeout())
}

// decideLeased is [agents.Ghosts], except that locks stay if the plan keeps them. It completes Plan.Locks.
func (p *Plan) decideLeased(kv agents.Reader, configured []agents.Configured, opt agents.Options) (keyDecision, error) {
	all, err := agents.Ghosts(kv, configured, opt)
	if err != nil || p.Locks == nil && p.Live == nil { // a live drill adds writes, and so locks, after its plan
		return keyDecision{Decision: all}, err
	}
	var downtime int64
	if p.Locks != nil {
		downtime = p.Locks.DowntimeSeconds
		p.Notes = slices.DeleteFunc(p.Notes, func(note string) bool { return note == describeLocks(p.Locks) })
	}
	kept := locks.Keep(kv, all, opt.DropLeased, downtime)
	if p.Locks = kept.Wait(downtime); p.Locks == nil {
		return keyDecision{Decision: all}, nil
	}
	p.Format = max(p.Format, lockFormat)
	p.noteOnce(describeLocks(p.Locks))
	others, err := agents.Ghosts(kept.Hide(kv), configured, opt)
	others.DropLeases = all.DropLeases // holders learn from the end of their lease that they have lost the lock
	return keyDecision{others, kept}, err
}

func describeLocks(w *locks.Wait) string {
	names := strings.Join(w.Names, ", ")
	if more := w.Count - len(w.Names); more > 0 {
		names += fmt.Sprintf(" and %d more", more)
	}
	return fmt.Sprintf("etcd opens with %s taken for up to %d s, because holders may still run: %s; "+
		"if they have ended, --drop-leased PREFIX frees locks at once", catalog.Count(w.Count, "lock"), w.Seconds,
		safetext.Line(names))
}

// keepLocks adds the new leases of the kept locks to the changes of the database.
func (d keyDecision) keepLocks(o *dbfile.PrepareOptions) {
	o.NewLeases = map[string]dbfile.NewLease{}
	for key, k := range d.locks {
		if k.Lease != 0 {
			o.NewLeases[key] = dbfile.NewLease{ID: k.Lease, TTL: k.Seconds}
		}
	}
}

// leasesOf returns the IDs of the new leases, in ascending order.
func leasesOf(leases map[string]dbfile.NewLease) (ids []int64) {
	for _, l := range leases {
		ids = append(ids, l.ID)
	}
	slices.Sort(ids)
	return slices.Compact(ids)
}

// lockWait returns how long after the start of etcd the kept locks are free.
func (p *Plan) lockWait() time.Duration {
	if p.Locks == nil {
		return 0
	}
	return time.Duration(p.Locks.Seconds) * time.Second
}

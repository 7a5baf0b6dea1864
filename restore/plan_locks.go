package restore

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/requorum/requorum/agents"
	"github.com/requorum/requorum/internal/dbfile"
	"github.com/requorum/requorum/internal/history"
	"github.com/requorum/requorum/internal/message"
	"github.com/requorum/requorum/storage/catalog"
)

// This file is about the leases and locks that clients hold in etcd, not about the lock of a run on its hosts.

// planLeases fixes the age of a new plan's source, and the downtime.
func (pl *planner) planLeases(plan *Plan, g *planInputs) {
	plan.Leases = &leasePlan{}
	if plan.Live == nil { // a live drill restores the state at the stop, not that of its backup
		plan.Leases.Timing = pl.measureTiming(g)
	}
}

// measureTiming returns the timing of a restore that begins now.
func (pl *planner) measureTiming(g *planInputs) agents.Timing {
	written, checkpointed := g.src.writtenAt(), g.src.writtenAt()
	if g.src.Past {
		checkpointed = g.src.from.Backup.Time
	}
	timing := agents.TimingAt(pl.Now(), written, checkpointed)
	timing.DowntimeSeconds = g.o.provenDowntime(max(len(pl.Members), pl.fleet.listed))
	timing.IsEarlier, timing.IsCopy = pl.At != "" && pl.At != "latest", pl.Sandbox || pl.Elsewhere != nil
	return timing
}

// writtenAt returns the time of the state. If that is unknown, it returns when the backup or the file was written,
// because only a proven age is a reason to remove a key. It is zero for a running cluster.
func (s *databaseSource) writtenAt() time.Time {
	if s.Kind == history.KindFile {
		if _, modified, err := (dbfile.UserFile{Path: s.ID}).Stat(); err == nil {
			return modified
		}
	}
	if s.Time.IsZero() {
		return s.from.Backup.Time
	}
	return s.Time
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
	return agents.ProvenDowntime(voters, stopped, o.electionTimeout())
}

// leaseTiming returns the timing of a plan, also of one that an earlier program has made.
func (p *Plan) leaseTiming() agents.Timing {
	switch {
	case p.Leases != nil:
		return p.Leases.Timing
	case p.Locks != nil:
		return agents.Timing{IsLegacy: true, DowntimeSeconds: p.Locks.DowntimeSeconds}
	}
	return agents.Timing{IsLegacy: true, IsCopy: p.Live == nil} // a live drill adds writes, and so locks, after its plan
}

// decideLeased is [agents.Ghosts] with the timing of the plan. It updates Plan.Locks and the notes.
func (p *Plan) decideLeased(kv agents.Reader, configured []agents.Configured, opt agents.Options) (
	agents.Decision, error) {
	opt.Timing, opt.Run = p.leaseTiming(), p.Run
	d, err := agents.Ghosts(kv, configured, opt)
	if err != nil {
		return d, err
	}

	p.Notes = slices.DeleteFunc(p.Notes, func(note string) bool {
		return p.Locks != nil && note == describeLocks(p.Locks) || p.Leases != nil && note == p.Leases.LongNote
	})
	if p.Locks = d.Locks.Wait(opt.Timing.DowntimeSeconds); p.Locks != nil {
		p.noteOnce(describeLocks(p.Locks))
	}
	if p.Leases == nil {
		return d, nil
	}
	if p.Leases.LongNote = d.LongNote; d.LongNote != "" {
		p.noteOnce(d.LongNote)
	}
	return d, nil
}

func describeLocks(w *agents.LockWait) string {
	names := strings.Join(w.Names, ", ")
	if more := w.Count - len(w.Names); more > 0 {
		names += fmt.Sprintf(" and %d more", more)
	}
	return fmt.Sprintf("etcd opens with %s taken for up to %d s, because holders may still run: %s; "+
		"if they have ended, --drop-leased PREFIX frees locks at once", catalog.Count(w.Count, "lock"), w.Seconds,
		message.SafeLine(names))
}

// leasesOf returns the IDs of the new leases, in ascending order.
func leasesOf(leases map[string]dbfile.NewLease) (ids []int64) {
	for _, l := range leases {
		ids = append(ids, l.ID)
	}
	slices.Sort(ids)
	return slices.Compact(ids)
}

// maxLockWait limits by how much locks extend the deadline of agents. A lock with a longer TTL must not keep a restore
// waiting for an agent that will never return.
const maxLockWait = 3600

// lockWait returns how long after the start of etcd the kept locks are free, up to maxLockWait seconds.
func (p *Plan) lockWait() time.Duration {
	if p.Locks == nil {
		return 0
	}
	return time.Duration(min(p.Locks.Seconds, maxLockWait)) * time.Second
}

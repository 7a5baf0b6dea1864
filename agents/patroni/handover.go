package patroni

import (
	"cmp"
	"context"
	"slices"
	"time"
)

// noticeHandovers withdraws the proof of a primary that only looks as if the loss of etcd had demoted it: it had
// stopped before, as in a switchover, so a silent node may have succeeded it.
func (r *release) noticeHandovers(ctx context.Context, s *sample, h hold) {
	if !slices.ContainsFunc(s.answers, func(w answer) bool {
		return w.err != nil && !r.base.excludes(w.base) && cmp.Or(r.base.Names[w.base], w.base) != h.Replaced
	}) {
		return
	}
	for _, w := range s.answers {
		i := slices.IndexFunc(r.base.Agents, func(n nodeState) bool { return n.URL == w.base })
		if i < 0 || r.examined[w.base] || !w.endsOwnWAL() {
			continue
		}
		gate := &r.base.Agents[i]
		if gate.Seen == 0 || (status{Role: gate.Role}).wasPrimary() {
			continue
		}
		r.examined[w.base] = true
		// Patroni demotes a primary no earlier than retry_timeout after it has seen etcd, and even a stop writes WAL.
		seen := time.Unix(gate.Seen+1, 0) // by the same clock
		if written := r.findLastWrite(ctx, s, w, seen); !written.IsZero() && written.Before(seen) {
			gate.Led, gate.HandedOver, r.evidence[w.base] = "", true, primaryData
		}
	}
}

// findLastWrite returns when a former primary last wrote WAL, or the zero time if that is unknown. Without its disk,
// the last commit of a replica with the same WAL stands for that, unless the database was idle for a ttl before seen.
func (r *release) findLastWrite(ctx context.Context, s *sample, former answer, seen time.Time) time.Time {
	if r.done.PatroniNodes != nil {
		ctx, cancel := context.WithTimeout(ctx, diskTime)
		defer cancel()
		if written := readDisk(ctx, r.done.PatroniNodes, r.dir, former.endpoint).node.Written; !written.IsZero() {
			return written
		}
	}
	for _, w := range s.answers {
		if commit := parseTime(w.Xlog.LastCommit); w.lsn() == former.lsn() && seen.Sub(commit) < r.base.TTL {
			return commit
		}
	}
	return time.Time{}
}

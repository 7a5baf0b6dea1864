package patroni

import (
	"cmp"
	"context"
	"slices"
	"time"
)

// noticeHandovers withdraws the proof of a primary that only looks as if the loss of etcd had demoted it: it had
// stopped before, as in a switchover, so another node may have succeeded it.
func (r *release) noticeHandovers(ctx context.Context, s *sample, h hold) {
	for _, w := range s.answers {
		i := slices.IndexFunc(r.base.Agents, func(n nodeState) bool { return n.URL == w.base })
		if _, examined := r.handedOver[w.base]; i < 0 || examined || w.wasPrimary() {
			continue
		}
		gate := &r.base.Agents[i]
		if gate.Seen == 0 || (status{Role: gate.Role}).wasPrimary() || w.whyPrimary(gate.Seen) == "" {
			continue
		}
		// Patroni demotes a primary no earlier than retry_timeout after it has seen etcd, and even a stop writes WAL.
		seen := time.Unix(gate.Seen+1, 0) // by the same clock
		written, exact := r.findLastWrite(ctx, s, w, seen)
		// Commits that end just before count only while a node is missing: else every quiet database would need a flag.
		likely := seen.Sub(written) < r.base.TTL && slices.ContainsFunc(s.answers, func(w answer) bool {
			return w.err != nil && !r.base.excludes(w.base) && cmp.Or(r.base.Names[w.base], w.base) != h.Replaced
		})
		if r.handedOver[w.base] = 0; written.Before(seen) && (exact || likely) {
			gate.Led, gate.HandedOver, r.evidence[w.base] = "", true, primaryData
		}
		if written.Before(seen) && exact {
			r.handedOver[w.base] = w.Timeline
		}
	}
}

// findLastWrite returns when a former primary last wrote WAL, by its disk. If a replica with the same WAL has a commit
// after seen, or the disk cannot be read, it returns the last commit of such a replica, or the zero time.
func (r *release) findLastWrite(ctx context.Context, s *sample, former answer, seen time.Time) (
	last time.Time, exact bool,
) {
	for _, w := range s.answers {
		if commit := parseTime(w.Xlog.LastCommit); w.lsn() == former.lsn() && commit.After(last) {
			last = commit
		}
	}
	if last.Before(seen) && r.done.PatroniNodes != nil {
		ctx, cancel := context.WithTimeout(ctx, diskTime/2)
		defer cancel()
		if written := readDisk(ctx, r.done.PatroniNodes, r.dir, former.endpoint).node.Written; !written.IsZero() {
			return written, true
		}
	}
	return last, false
}

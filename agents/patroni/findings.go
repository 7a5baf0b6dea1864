package patroni

import (
	"cmp"
	"context"
	"slices"
)

// A finding is what a node has shown since etcd opened, and what the plan does not know. The hold stores it, because
// the next process may get no answer from this node, or have no login there.
type finding struct {
	Position   position `json:"position,omitzero"`     // the first one on a timeline that the plan does not know
	Fork       position `json:"fork,omitzero"`         // where its timeline has begun; see noticeForks
	Promoted   bool     `json:"promoted,omitempty"`    // see noticePromotion
	HandedOver bool     `json:"handed_over,omitempty"` // see noticeHandovers
	Wrote      bool     `json:"wrote,omitempty"`       // see noticeWriters
	Volume     volume   `json:"volume,omitempty"`      // see noticeVolumes
}

// record adds to the findings about a node, and withdraws a proof that they contradict.
func (r *release) record(url string, f finding) {
	old := r.findings[url]
	r.findings[url] = finding{cmp.Or(f.Position, old.Position), cmp.Or(f.Fork, old.Fork), f.Promoted || old.Promoted,
		f.HandedOver || old.HandedOver, f.Wrote || old.Wrote, cmp.Or(f.Volume, old.Volume)}
	r.about(url).see(f.Position)
	i := slices.IndexFunc(r.base.Agents, func(n nodeState) bool { return n.URL == url })
	if i < 0 || !f.Promoted && !f.HandedOver {
		return
	}
	gate := &r.base.Agents[i]
	gate.Led, gate.HandedOver, r.about(url).evidence = "", gate.HandedOver || f.HandedOver, primaryData
	if f.Promoted {
		gate.Seen = 0
	}
}

// recordPosition records a position if its timeline is new. A disk shows no LSN, so the first answer adds it.
func (r *release) recordPosition(url string, at position) {
	old := r.findings[url].Position
	if at.Timeline > max(r.base.Furthest.Timeline, r.base.Then.Timeline, old.Timeline) ||
		at.Timeline == old.Timeline && at.isKnown() && !old.isKnown() {
		r.record(url, finding{Position: at})
	}
}

// examine takes over the findings of earlier processes, and returns the hold with those of a sample.
func (r *release) examine(ctx context.Context, s *sample, h hold) hold {
	for url, f := range h.Findings {
		if _, known := r.findings[url]; !known {
			r.record(url, f)
		}
	}
	for _, w := range s.answers {
		h.addNodes(map[string]string{w.base: w.knownName()}, s.size)
		if at := w.nodeState("").Position; at.isKnown() {
			r.recordPosition(w.base, at)
		}
	}
	r.noticeOtherLeader(s.scope, &h)
	r.noticePromotion(ctx, s, h)
	r.noticeHandovers(ctx, s, h)
	r.noticeWriters(ctx, s)
	r.noticeForks(ctx, s, h)
	r.noticeStandbys(ctx, s)
	r.noticeVolumes(s, h)
	r.examined = true
	for _, w := range s.answers {
		if w.err == nil {
			r.notice(w, h)
		}
	}
	for _, n := range r.contenders(s, h, false) {
		if n.evidence >= primaryData && !r.about(n.URL).stopped { // the next process examines it again
			h.addPrimary(n.URL)
		}
	}
	h.Findings, h.Stopped, h.Lost = r.findings, r.handedOver, new(r.base.lostAt())
	return h
}

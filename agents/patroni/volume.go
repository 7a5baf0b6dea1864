package patroni

import "slices"

// This file is about a node that answers without data. Its rows may be on a volume that is not mounted, so it counts as
// missing until it reports a position of its own data, whatever it answers meanwhile.

// A volume is what is known of the data of a node that has been empty during the hold.
type volume string

const (
	volumeGone volume = "gone" // the node is empty, or Patroni may have filled it from another one
	volumeBack volume = "back" // it has its own data again
	volumeTold volume = "told" // and has reported its position
)

// mountVolume is the advice for a node without data. A paused Patroni does not notice data that appears.
const mountVolume = "If a volume is not mounted, stop Patroni there, mount it, and start Patroni"

const copyVolume = " (if you give it up and its volume returns, copy that before Patroni sees it)"

// isEmpty reports whether the node shows no database.
func (n nodeState) isEmpty() bool { return n.Role == "uninitialized" }

func (c contender) isGone() bool { return c.volume == volumeGone }

// hasVanished reports whether the node has been empty, and its own position is still unknown.
func (c contender) hasVanished() bool { return c.isGone() || c.volume == volumeBack }

// mayClone reports whether Patroni could fill a missing node without the pause. A silent one may return empty while no
// process watches.
func (s *sample) mayClone(missing []contender) bool {
	hasSource := slices.ContainsFunc(s.answers, func(w answer) bool { return w.Tags.isOn("clonefrom") })
	return slices.ContainsFunc(missing, func(n contender) bool { return n.isGone() || n.err != nil && hasSource })
}

// noticeVolumes follows the nodes that have been empty. Patroni clones no node in a pause, and a clone neither has the
// data directory of a primary nor is ahead of its source.
func (r *release) noticeVolumes(s *sample, h hold) {
	alwaysPaused := s.scope.config.isPaused() && h.Mode == nil && !h.Undecided
	for _, w := range s.answers {
		n := w.nodeState("")
		mayBeSource := func(o answer) bool {
			at := o.nodeState("").Position
			return o.base != w.base && (!at.isKnown() || !at.less(n.Position))
		}
		switch v := r.findings[w.base].Volume; {
		case w.err != nil:
		case n.isEmpty():
			r.record(w.base, finding{Volume: volumeGone})
		case v == volumeGone && (alwaysPaused || w.hasPrimaryData() || !slices.ContainsFunc(s.answers, mayBeSource)):
			r.record(w.base, finding{Volume: volumeBack})
		case v == volumeBack && n.Position.isKnown():
			r.record(w.base, finding{Volume: volumeTold})
		}
	}
}

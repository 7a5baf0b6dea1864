package patroni

import (
	"fmt"
	"slices"
	"strings"

	"github.com/requorum/requorum/agents"
	"github.com/requorum/requorum/storage/catalog"
)

// In synchronous mode, only nodes that the key sync names may be promoted, or with "synchronous_mode: quorum" those
// that enough of the named nodes agree to. The key of a backup may be outdated. So the operator decides whether it
// stays, and is shown what each answer loses.

// decideSync refuses until --patroni-sync decides. If an answer loses rows, or if no node could be promoted after it,
// --accept-unverified is needed too.
func (t *scopeEdits) decideSync(value []byte) {
	s, shaped := parseSync(value)
	known := t.config != nil && shaped
	if shaped && s.Leader == "" {
		t.remove("sync", "it names nobody")
		return
	}
	if known && !t.config.isSynchronous() {
		t.remove("sync", "synchronous mode is off; it named %s", s)
		return
	}
	mode := "is on"
	if t.config.synchronousMode() == "quorum" {
		mode = "quorum is on"
	}
	what := fmt.Sprintf("synchronous mode %s, and sync names %s as of the backup", mode, s)
	if !known {
		what = "there is a sync key, and it cannot be told whether synchronous mode is on"
	}
	if at := t.base.positions(); at != "" {
		what += " (" + at + ")"
	}
	removed, kept := t.base.withoutSync(), t.base.withSync(s, t.config.synchronousMode() == "quorum")
	accept := " --accept-unverified " + t.name()
	const remove, keep = "--patroni-sync " + agents.PatroniSyncRemove, "--patroni-sync " + agents.PatroniSyncKeep
	switch {
	case t.opt.PatroniSync == agents.PatroniSyncRemove && (removed.harm != yes || t.isAccepted()):
		t.remove("sync", "%s: any agent may be promoted, whoever comes first with the most WAL; it named %s", remove, s)
	case t.opt.PatroniSync == agents.PatroniSyncKeep && (kept.harm != yes || t.isAccepted()):
		t.keep("sync", "%s: only %s may be promoted", keep, s)
	case t.opt.PatroniSync == agents.PatroniSyncRemove:
		t.refuse(what, remove+": "+removed.detail, keep+kept.flag(accept)+" or"+accept)
	case t.opt.PatroniSync == agents.PatroniSyncKeep:
		t.refuse(what, keep+": "+kept.detail, remove+removed.flag(accept)+" or"+accept)
	default:
		t.refuse(what, "kept, "+kept.detail+"; removed, "+removed.detail,
			remove+removed.flag(accept)+" or "+keep+kept.flag(accept))
	}
}

// outcome is the consequence of an answer.
type outcome struct {
	harm   decision // whether rows are lost, or no one can be promoted
	detail string
}

// flag returns the flag that confirms a harmful answer, and "" for others.
func (o outcome) flag(accept string) string {
	if o.harm == yes {
		return accept
	}
	return ""
}

// withoutSync returns the outcome of an election in which every node may be promoted: the most advanced node wins.
func (b *baseline) withoutSync() outcome {
	best, ok := b.leastAdvanced(func(one nodeState) bool {
		return !slices.ContainsFunc(b.Agents, func(other nodeState) bool {
			return !other.NoFailover && one.Position.less(other.Position)
		})
	})
	if !b.knowsAll() || !ok {
		return outcome{detail: "any node may be promoted: right only if the one that has the newest rows can be reached"}
	}
	return b.describeLoss(best, "any node may be promoted")
}

// withSync returns the outcome of an election under the key sync. It follows Patroni's is_healthiest_node: a node that
// is named may win. With quorum, a node may win if enough of the named nodes are not ahead of it, and no node except
// the old leader is ahead.
func (b *baseline) withSync(s syncState, quorum bool) outcome {
	who := "only the nodes it names may be promoted"
	if quorum {
		who = "only nodes to which enough of those that it names agree may be promoted"
	}
	if !b.knowsAll() {
		return outcome{detail: who + ", although others may have been synchronous since: their rows can be lost"}
	}
	worst, ok := b.leastAdvanced(func(one nodeState) bool {
		votes, ahead := 0, false
		if !s.names(one.Name) {
			votes--
		}
		for _, other := range b.Agents {
			switch {
			case other.Name == one.Name || !s.names(other.Name) || other.NoFailover:
			case !b.positionOf(one).less(b.positionOf(other)):
				votes++
			case strings.EqualFold(other.Name, s.Leader):
				ahead = true
			default:
				return false
			}
		}
		if !quorum {
			return s.names(one.Name)
		}
		return votes >= s.Quorum || !ahead && strings.EqualFold(one.Name, s.Leader)
	})
	if !ok {
		return outcome{yes, who + ": nobody, as long as they are away"}
	}
	return b.describeLoss(worst, who)
}

// knowsAll reports whether all positions are known, and the last leader's is among them.
func (b *baseline) knowsAll() bool {
	return b.Complete && b.Leader.Found == yes && !slices.ContainsFunc(b.Agents,
		func(a nodeState) bool { return a.Name == "" })
}

// leastAdvanced returns the node with the lowest position of those that may be promoted. ok is false if there is none.
func (b *baseline) leastAdvanced(may func(nodeState) bool) (worst nodeState, ok bool) {
	for _, one := range b.Agents {
		if !one.NoFailover && may(one) && (!ok || b.positionOf(one).less(b.positionOf(worst))) {
			worst, ok = one, true
		}
	}
	return worst, ok
}

// positionOf returns the position of a node. A node that streams from a running primary counts as equal to it, because
// the two were asked one after the other.
func (b *baseline) positionOf(one nodeState) position {
	at := one.Position
	for _, other := range b.Agents {
		primary := status{Role: other.Role, State: other.State}.isPrimary()
		if primary && slices.Contains(other.Streams, one.Name) && at.less(other.Position) {
			at = other.Position
		}
	}
	return at
}

// describeLoss returns what is lost if a node is promoted.
func (b *baseline) describeLoss(promoted nodeState, who string) outcome {
	at := b.positionOf(promoted)
	if !at.less(b.Furthest) {
		return outcome{no, who + ", and nothing is lost"}
	}
	i := slices.IndexFunc(b.Agents, func(a nodeState) bool { return a.Position == b.Furthest })
	lost := "all that was written since timeline " + fmt.Sprint(b.Furthest.Timeline) + " began"
	if at.Timeline == b.Furthest.Timeline {
		lost = catalog.Size(int64(b.Furthest.LSN-at.LSN)) + " of WAL"
	}
	return outcome{yes, fmt.Sprintf("%s: %s is lost, which %s has and %s has not", who, lost, b.Agents[i].label(),
		promoted.label())}
}

// positions returns the position of every agent for a person, or "" if no agent answered.
func (b *baseline) positions() string {
	var all []string
	for _, a := range b.Agents {
		at := "does not say how far it is"
		if a.Position.isKnown() {
			at = "at " + a.Position.String()
		}
		all = append(all, a.label()+" "+at)
	}
	return strings.Join(all, "; ")
}

// names reports whether the key names a node. Case does not matter, as in PostgreSQL.
func (s syncState) names(name string) bool {
	return name != "" && slices.ContainsFunc(append(s.standbys(), s.Leader),
		func(one string) bool { return strings.EqualFold(one, name) })
}

func (s syncState) String() string {
	names := s.standbys()
	if s.Leader != "" {
		names = slices.Insert(names, 0, s.Leader)
	}
	if len(names) == 0 {
		return "nobody"
	}
	return strings.Join(names, ", ")
}

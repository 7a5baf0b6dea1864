package restore

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/requorum/requorum/agents"
)

// Why a survivor comes after the others, whatever its raft log shows.
const (
	outvoted = "its data differs from that of the majority at the same raft index"
	lacking  = "another member's database has later revisions"
)

// rankSurvivors puts the most advanced first: by term and index of their last log entry, as in raft's elections. A
// log proves nothing about a database, so those come last that are damaged, outvoted, or lack what another one has.
func rankSurvivors(found []survivor) {
	for i := range found {
		s := &found[i]
		s.passed = s.log.DBDamage
		if agree, differ := s.votes(found); s.passed == "" && differ > agree {
			s.passed = outvoted
		}
	}
	sound := slices.DeleteFunc(slices.Clone(found), func(s survivor) bool { return s.passed != "" })
	for i, s := range found {
		if s.passed == "" && slices.ContainsFunc(sound, func(o survivor) bool {
			return s.sharesHistory(o) && o.revision > s.maxRevision()
		}) {
			found[i].passed = lacking
		}
	}
	slices.SortStableFunc(found, func(a, b survivor) int {
		emptyFirst := func(a, b string) int { return cmp.Compare(min(1, len(a)), min(1, len(b))) }
		return cmp.Or(emptyFirst(a.passed, b.passed), b.log.compare(a.log), emptyFirst(a.log.Problem, b.log.Problem))
	})
}

// sharesHistory reports whether two survivors can be of one cluster. Only a readable log has the cluster id.
func (s survivor) sharesHistory(o survivor) bool {
	return s.log.ClusterID == o.log.ClusterID || s.log.ClusterID == "" || o.log.ClusterID == ""
}

// isPeer reports whether two databases have applied the same log, so that they must have the same contents. That of a
// member which restarted empty has not.
func (s survivor) isPeer(o survivor) bool {
	return s.log.DBIndex > 0 && s.log.DBIndex == o.log.DBIndex && s.sharesHistory(o) && min(s.revision, o.revision) > 1 &&
		s.log.DBDamage+o.log.DBDamage == "" && !s.hasOtherLog(o)
}

// hasHashOf reports whether the hashes of two peers prove that they have the same keys, users and roles.
func (s survivor) hasHashOf(o survivor) bool {
	return s.isPeer(o) && s.log.DBHash != "" && s.log.DBHash == o.log.DBHash && s.log.DBAccess == o.log.DBAccess
}

// hasOtherLog reports whether two members have reached one raft index by different changes.
func (s survivor) hasOtherLog(o survivor) bool {
	a, b := s.log, o.log
	shared := min(a.DBIndex, b.DBIndex) // up to here, the logs of one history are equal
	if a.Term == b.Term {
		shared = min(a.Index, b.Index)
	}
	return min(a.Change, b.Change) > 0 && max(a.Change, b.Change) <= shared && a.Damage+b.Damage == "" &&
		a.ChangeSum != b.ChangeSum
}

// votes counts the peers of a survivor that have its contents, with itself, and those that have other contents.
func (s survivor) votes(all []survivor) (agree, differ int) {
	isOther := func(a, b string) bool { return a != "" && b != "" && a != b }
	for _, o := range all {
		switch {
		case !s.isPeer(o):
		case s.revision != o.revision, isOther(s.log.DBAccess, o.log.DBAccess),
			max(0, s.log.DBCompacted) == max(0, o.log.DBCompacted) && isOther(s.log.DBHash, o.log.DBHash):
			differ++
		default:
			agree++
		}
	}
	return agree, differ
}

// comparedSurvivors is [restoration.survivors] for the choice of a source. Peers also hash their databases.
func (r *restoration) comparedSurvivors(ctx context.Context, o *observation, run string) ([]survivor, []error, error) {
	found, unreadable, err := r.survivors(ctx, o.statuses, run)
	if err != nil {
		return nil, nil, err
	}
	var peers []Placed
	for i, s := range found {
		switch agree, differ := s.votes(found); {
		case agree+differ <= 1:
		case !s.running:
			peers = append(peers, s.Placed)
		case s.status != nil && len(o.healthy) == 0: // without a quorum, the hash stalls no write
			r.askHash(ctx, &found[i])
		}
	}
	states, _, err := inspectMembers(ctx, peers, InspectRequest{Run: run, Log: true, Hash: true}) // no answer is unknown
	for i := range found {
		if l := states[found[i].Name].Log; l != nil && l.DBIndex == found[i].log.DBIndex {
			found[i].log.DBHash, found[i].log.DBCompacted, found[i].log.DBDamage = l.DBHash, l.DBCompacted, l.DBDamage
		}
	}
	rankSurvivors(found)
	return found, unreadable, err
}

// askHash adds the hash of a member that runs, if it answers.
func (r *restoration) askHash(ctx context.Context, s *survivor) {
	c, err := r.Connect([]string{s.ClientURL})
	if err != nil {
		return
	}
	defer func() { _ = c.Close() }() // only reads
	ctx, cancel := context.WithTimeout(ctx, 10*time.Second)
	defer cancel()
	if hash, err := c.HashKV(ctx, s.ClientURL, 0); err == nil {
		s.log.DBHash, s.log.DBCompacted = fmt.Sprintf("%08x", hash.Hash), hash.CompactRevision
	}
}

// disks returns the survivors in the present data dirs. It reads them once, so that every part of a plan sees the same.
func (r *restoration) disks(ctx context.Context, o *observation) (found []survivor, unreadable []error, err error) {
	if o.disks == nil {
		if found, o.unreadable, err = r.comparedSurvivors(ctx, o, ""); err != nil {
			return nil, nil, err
		}
		o.disks = orEmpty(found)
	}
	return o.disks, o.unreadable, nil
}

// mostAgreedFirst returns the survivors as they are ranked or, if they disagree, first those whose data most have.
func mostAgreedFirst(found []survivor) (_ []survivor, isSplit bool) {
	if len(found) == 0 || refuseDisagreement(found) == nil {
		return found, false
	}
	agreeing := func(s survivor) int { agree, _ := s.votes(found); return agree }
	return slices.SortedStableFunc(slices.Values(found), func(a, b survivor) int {
		return cmp.Compare(agreeing(b), agreeing(a))
	}), true
}

// refuseDisagreement refuses to choose the best survivor if as many members have other contents at its raft index as
// the same. Members with another log cannot outvote it, because they may be the ones that went back.
func refuseDisagreement(found []survivor) error {
	agree, differ := found[0].votes(found)
	var flags []string
	for _, s := range found {
		forked := !s.isDamaged() && found[0].sharesHistory(s) && found[0].hasOtherLog(s)
		if forked {
			differ++
		}
		if forked || found[0].isPeer(s) {
			flags = append(flags, survivorFlag(s.Name))
		}
	}
	if differ == 0 || agree > differ {
		return nil
	}
	return agents.Refusal{
		What: "members have other data at the same raft index, and no majority agrees with " + found[0].Name + ":" +
			survivorTable(found),
		Risk: "what only the others have is lost, apart from their data dirs, which are kept",
		Flag: strings.Join(flags, " or "),
	}
}

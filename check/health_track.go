package check

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/requorum/requorum/internal/diagnosis"
	"github.com/requorum/requorum/internal/history"
	"github.com/requorum/requorum/internal/message"
	"github.com/requorum/requorum/storage/catalog"
)

// window is the time for which a Tracker counts events, such as changes of the leader.
const window = time.Hour

// doubtTime is how long a Tracker waits for the stores to show whether a new cluster id is that of a restore.
const doubtTime = 2 * time.Minute

// askAgainTime is how often a Tracker that reports a new cluster id asks whether a restore was recorded meanwhile.
const askAgainTime = 30 * time.Second

// sudden are the problems that a single observation raises or ends, because they do not begin or end by chance.
var sudden = []message.Code{ProblemNoSpace, ProblemCorrupt, ProblemMixed, ProblemCertificate, ProblemLeaders,
	ProblemRebuilt,
	ProblemUnasked}

// judgedWithoutAnswer are the problems that can be judged if no member answers. The others remain as they are.
var judgedWithoutAnswer = []message.Code{ProblemQuorum, ProblemAccess, ProblemMemberDown, ProblemLeaders,
	ProblemRebuilt,
	ProblemCertificate}

// A Tracker finds problems in a series of observations. [NewTracker] returns one. It is not safe for concurrent use.
type Tracker struct {
	name  string
	t     Thresholds
	known map[subject]*state
	order []subject // of known

	leader      string      // the last known
	changes     []time.Time // of the leader, within window
	clusterID   string
	doubted     time.Time // since when the origin of another cluster id is unknown, or zero
	rebuiltAt   time.Time
	rebuiltWhat string
	isNewID     bool      // rebuiltWhat is about the cluster id
	askedAt     time.Time // when the origin of a cluster id was last asked for
	isRestored  bool      // a restore has ended all that the tracker knew, or had missed, of the cluster before
	revision    int64
	term        uint64
	below       int // observations in a row below these

	began        time.Time // of the first observation
	observations int
	last         time.Time // of the last one

	maintenance time.Time // when it ends; zero: there is none
}

type subject struct {
	name message.Code
	of   string
}

type state struct {
	message.Finding
	raised bool
	since  time.Time // of the first observation in a row that shows it
	streak int       // successive observations that contradict raised, without those that may be a reboot
	better int       // successive observations that show a lower degree than Finding, or other members
}

// NewTracker returns a tracker for a cluster.
func NewTracker(name string, t Thresholds) *Tracker {
	t.Streak = max(t.Streak, 1)
	return &Tracker{name: name, t: t, known: map[subject]*state{}}
}

// Maintain announces maintenance until a time. Until then, the tracker does not report single members that are down
// while the cluster serves. The zero time ends the maintenance.
func (k *Tracker) Maintain(until time.Time) { k.maintenance = until }

// Replace makes a new cluster id in o no problem if isRestored reports that requorum has given it to the cluster.
// If that is unknown because of an error, the new id is judged by a later observation, at the latest after doubtTime.
//
// A restore without hosts is recorded only after etcd has started, so Replace also ends a problem that has begun.
func (k *Tracker) Replace(o diagnosis.Survey, isRestored func(clusterID string) (bool, error)) {
	if len(o.ClusterIDs) != 1 {
		return
	}
	doubted := k.doubted
	k.doubted = time.Time{}

	hasChanged := k.clusterID != "" && k.clusterID != o.ClusterIDs[0]
	isReported := k.rebuiltWhat != "" && k.isNewID
	asksAgain := isReported && o.Time.Sub(k.askedAt) >= askAgainTime
	if !hasChanged && !asksAgain {
		return
	}

	k.askedAt = o.Time
	switch restored, err := isRestored(o.ClusterIDs[0]); {
	case restored:
		k.clusterID, k.leader, k.revision, k.term, k.below = "", "", 0, 0, 0
		k.changes, k.rebuiltWhat, k.isRestored = nil, "", true
	case !hasChanged: // the problem stays
	case err != nil && doubted.IsZero():
		k.doubted = o.Time
	case err != nil && o.Time.Sub(doubted) < doubtTime:
		k.doubted = doubted
	}
}

// Undecided reports whether a problem with this name may exist although the last call of Add did not return it, because
// it needs more observations.
func (k *Tracker) Undecided(name message.Code) bool {
	knowsWindow := k.isRestored || k.last.Sub(k.began) >= window
	if k.observations < k.t.Streak || (name == ProblemLeaders || name == ProblemRebuilt) && !knowsWindow {
		return true
	}
	return slices.Contains(k.Pending(), name)
}

// Pending returns the problems that the last observation shows, but that need more observations to be raised.
func (k *Tracker) Pending() (names []message.Code) {
	for _, s := range k.order {
		if !k.known[s].raised {
			names = append(names, s.name)
		}
	}
	return names
}

// Add adds an observation with its diagnosis, and returns the open problems, the oldest first. The text of an open
// problem changes only with its degree, because values change all the time.
func (k *Tracker) Add(o diagnosis.Survey, d diagnosis.Diagnosis) []message.Finding {
	if k.observations++; k.observations == 1 {
		k.began = o.Time
	}
	k.last = o.Time
	k.remember(o)
	found := judge(d, o, k.t, func(name message.Code, of string) message.Severity {
		if s := k.known[subject{name, of}]; s != nil && s.raised {
			return s.Severity
		}
		return ""
	})
	found = append(found, k.past()...)
	seen := map[subject]bool{}
	for _, p := range found {
		key := subject{p.Name, p.Subject}
		seen[key] = true
		k.present(key, p)
	}
	answered := o.Answered()
	var open []message.Finding
	k.order = slices.DeleteFunc(k.order, func(key subject) bool {
		if !seen[key] && (answered || slices.Contains(judgedWithoutAnswer, key.name)) {
			k.absent(key)
		}
		s := k.known[key]
		if s != nil && s.raised {
			open = append(open, s.Finding)
		}
		return s == nil
	})
	return open
}

func (k *Tracker) present(key subject, p message.Finding) {
	s := k.known[key]
	if s == nil {
		s = &state{since: k.last}
		k.known[key] = s
		k.order = append(k.order, key)
	}
	if s.raised {
		s.streak, s.Fading = 0, p.IsTolerated && !s.IsTolerated
		switch change := cmp.Or(p.Severity.Rank()-s.Severity.Rank(), p.Degree-s.Degree); {
		case change == 0 && slices.Equal(p.Members, s.Members):
			s.better, s.Fading = 0, false
		case change <= 0 && s.better+1 < k.t.Streak && !slices.Contains(sudden, key.name):
			s.better++
		default:
			s.Finding, s.better = p, 0
		}
		return
	}
	stillMissing := func(name string) bool { return slices.Contains(p.Members, name) }
	if len(s.Members) > 0 && !slices.ContainsFunc(s.Members, stillMissing) { // other members reboot
		s.since = k.last
	}
	s.Finding = p
	if p.IsTolerated && k.t.Reboot > 0 {
		s.raised, s.streak = k.last.Sub(s.since) >= k.t.Reboot && !k.last.Before(k.maintenance), 0
		return
	}
	if s.streak++; s.streak >= k.t.Streak || slices.Contains(sudden, key.name) {
		s.raised, s.streak = true, 0
	}
}

func (k *Tracker) absent(key subject) {
	s := k.known[key]
	if s.raised {
		s.streak, s.Fading = s.streak+1, true
	}
	if !s.raised || s.streak >= k.t.Streak || slices.Contains(sudden, key.name) {
		delete(k.known, key)
	}
}

// remember records changes of the leader, and whether another cluster or an older state answers than before.
func (k *Tracker) remember(o diagnosis.Survey) {
	if o.LeaderID != "" {
		if k.leader != "" && k.leader != o.LeaderID {
			k.changes = append(k.changes, o.Time)
		}
		k.leader = o.LeaderID
	}
	k.changes = slices.DeleteFunc(k.changes, func(t time.Time) bool { return o.Time.Sub(t) >= window })
	if o.Time.Sub(k.rebuiltAt) >= window {
		k.rebuiltWhat = ""
	}
	if len(o.ClusterIDs) != 1 || !k.doubted.IsZero() {
		return
	}
	id, what := o.ClusterIDs[0], ""
	now := history.CopyOfSeen(catalog.Seen{ClusterID: id, Revision: o.Revision, RaftTerm: o.RaftTerm})
	before := history.CopyOfSeen(catalog.Seen{ClusterID: k.clusterID, Revision: k.revision, RaftTerm: k.term})
	switch r := history.RelateByNumbers(now, before); {
	case k.clusterID == "":
	case r.Kind == history.OtherCluster:
		what = fmt.Sprintf("the cluster id changed from %s to %s", k.clusterID, id)
	case o.Healthy == 0: // a member alone may be behind
		return
	case !r.WentBack():
		k.below = 0
	case k.below == 0: // perhaps the member that was ahead did not answer this time
		k.below++
		return
	case r.Evidence == history.LowerRevision:
		what = fmt.Sprintf("the revision has fallen from %d to %d", k.revision, o.Revision)
	default:
		what = fmt.Sprintf("the raft term has fallen from %d to %d", k.term, o.RaftTerm)
	}
	if what != "" {
		k.rebuiltAt, k.rebuiltWhat, k.isNewID = o.Time, what, k.clusterID != id
		k.revision, k.term, k.below = 0, 0, 0
	}
	k.clusterID, k.revision, k.term = id, max(k.revision, o.Revision), max(k.term, o.RaftTerm)
}

// past returns the problems that remember found within the last hour.
func (k *Tracker) past() []message.Finding {
	var out []message.Finding
	if n := len(k.changes); k.t.LeaderChanges > 0 && n >= k.t.LeaderChanges {
		out = append(out, NewFinding(message.Warning, ProblemLeaders,
			fmt.Sprintf("the leader changed %d times within an hour", n),
			"look for slow disks, a slow network or starved machines in the members' logs"))
	}
	if k.rebuiltWhat != "" {
		what := k.rebuiltWhat + ": etcd was restored or rebuilt, or a different cluster answers"
		if k.isNewID {
			what += ". If you have restored it, this warning ends a minute after restore --finish"
		}
		out = append(out, NewFinding(message.Warning, ProblemRebuilt, what, "").
			Offering(message.Run("repair", k.name).OnlyIf("no one has restored it").Noting("compares it with the backups")))
	}
	return out
}

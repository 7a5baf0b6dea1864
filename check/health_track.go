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

// originTimeout is how long a Tracker waits for the stores to show whether a new cluster id is that of a restore.
const originTimeout = 2 * time.Minute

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
	name       string
	thresholds Thresholds
	known      map[problemKey]*trackedProblem
	order      []problemKey // of known

	leader       string      // the last known
	changes      []time.Time // of the leader, within window
	clusterID    string
	unknownSince time.Time // since when the origin of another cluster id is unknown, or zero
	rebuiltAt    time.Time
	rebuiltWhat  string
	isNewID      bool      // rebuiltWhat is about the cluster id
	askedAt      time.Time // when the origin of a cluster id was last asked for
	isRestored   bool      // a restore has ended all that the tracker knew, or had missed, of the cluster before
	revision     int64
	term         uint64
	below        int // observations in a row below these

	began        time.Time // of the first observation
	observations int
	last         time.Time // of the last one

	maintenance time.Time // when it ends; zero: there is none
}

type problemKey struct {
	name message.Code
	of   string
}

type trackedProblem struct {
	message.Finding
	raised bool
	since  time.Time // of the first observation in a row that shows it
	streak int       // successive observations that contradict raised, without those that may be a reboot
	better int       // successive observations that show a lower degree than Finding, or other members
}

// NewTracker returns a tracker for a cluster.
func NewTracker(name string, t Thresholds) *Tracker {
	t.Streak = max(t.Streak, 1)
	return &Tracker{name: name, thresholds: t, known: map[problemKey]*trackedProblem{}}
}

// Maintain announces maintenance until a time. Until then, the tracker does not report single members that are down
// while the cluster serves. The zero time ends the maintenance.
func (t *Tracker) Maintain(until time.Time) { t.maintenance = until }

// Replace makes a new cluster id in o no problem if isRestored reports that requorum has given it to the cluster.
// If that is unknown because of an error, the new id is judged by a later observation, at the latest after
// originTimeout.
//
// A restore without hosts is recorded only after etcd has started, so Replace also ends a problem that has begun.
func (t *Tracker) Replace(o diagnosis.Survey, isRestored func(clusterID string) (bool, error)) {
	if len(o.ClusterIDs) != 1 {
		return
	}
	unknownSince := t.unknownSince
	t.unknownSince = time.Time{}

	hasChanged := t.clusterID != "" && t.clusterID != o.ClusterIDs[0]
	isReported := t.rebuiltWhat != "" && t.isNewID
	asksAgain := isReported && o.Time.Sub(t.askedAt) >= askAgainTime
	if !hasChanged && !asksAgain {
		return
	}

	t.askedAt = o.Time
	switch restored, err := isRestored(o.ClusterIDs[0]); {
	case restored:
		t.clusterID, t.leader, t.revision, t.term, t.below = "", "", 0, 0, 0
		t.changes, t.rebuiltWhat, t.isRestored = nil, "", true
	case !hasChanged: // the problem stays
	case err != nil && unknownSince.IsZero():
		t.unknownSince = o.Time
	case err != nil && o.Time.Sub(unknownSince) < originTimeout:
		t.unknownSince = unknownSince
	}
}

// Undecided reports whether a problem with this name may exist although the last call of Add did not return it, because
// it needs more observations.
func (t *Tracker) Undecided(name message.Code) bool {
	knowsWindow := t.isRestored || t.last.Sub(t.began) >= window
	if t.observations < t.thresholds.Streak || (name == ProblemLeaders || name == ProblemRebuilt) && !knowsWindow {
		return true
	}
	return slices.Contains(t.Pending(), name)
}

// Pending returns the problems that the last observation shows, but that need more observations to be raised.
func (t *Tracker) Pending() (names []message.Code) {
	for _, s := range t.order {
		if !t.known[s].raised {
			names = append(names, s.name)
		}
	}
	return names
}

// Add adds an observation with its diagnosis, and returns the open problems, the oldest first. The text of an open
// problem changes only with its degree, because values change all the time.
func (t *Tracker) Add(o diagnosis.Survey, d diagnosis.Diagnosis) []message.Finding {
	if t.observations++; t.observations == 1 {
		t.began = o.Time
	}
	t.last = o.Time
	t.remember(o)
	found := judge(d, o, t.thresholds, func(name message.Code, of string) message.Severity {
		if s := t.known[problemKey{name, of}]; s != nil && s.raised {
			return s.Severity
		}
		return ""
	})
	found = append(found, t.past()...)
	seen := map[problemKey]bool{}
	for _, p := range found {
		key := problemKey{p.Name, p.Subject}
		seen[key] = true
		t.present(key, p)
	}
	answered := o.Answered()
	var open []message.Finding
	t.order = slices.DeleteFunc(t.order, func(key problemKey) bool {
		if !seen[key] && (answered || slices.Contains(judgedWithoutAnswer, key.name)) {
			t.absent(key)
		}
		s := t.known[key]
		if s != nil && s.raised {
			open = append(open, s.Finding)
		}
		return s == nil
	})
	return open
}

func (t *Tracker) present(key problemKey, p message.Finding) {
	s := t.known[key]
	if s == nil {
		s = &trackedProblem{since: t.last}
		t.known[key] = s
		t.order = append(t.order, key)
	}
	if s.raised {
		s.streak, s.Fading = 0, p.IsTolerated && !s.IsTolerated
		switch change := cmp.Or(p.Severity.Rank()-s.Severity.Rank(), p.Degree-s.Degree); {
		case change == 0 && slices.Equal(p.Members, s.Members):
			s.better, s.Fading = 0, false
		case change <= 0 && s.better+1 < t.thresholds.Streak && !slices.Contains(sudden, key.name):
			s.better++
		default:
			s.Finding, s.better = p, 0
		}
		return
	}
	stillMissing := func(name string) bool { return slices.Contains(p.Members, name) }
	if len(s.Members) > 0 && !slices.ContainsFunc(s.Members, stillMissing) { // other members reboot
		s.since = t.last
	}
	s.Finding = p
	if p.IsTolerated && t.thresholds.Reboot > 0 {
		s.raised, s.streak = t.last.Sub(s.since) >= t.thresholds.Reboot && !t.last.Before(t.maintenance), 0
		return
	}
	if s.streak++; s.streak >= t.thresholds.Streak || slices.Contains(sudden, key.name) {
		s.raised, s.streak = true, 0
	}
}

func (t *Tracker) absent(key problemKey) {
	s := t.known[key]
	if s.raised {
		s.streak, s.Fading = s.streak+1, true
	}
	if !s.raised || s.streak >= t.thresholds.Streak || slices.Contains(sudden, key.name) {
		delete(t.known, key)
	}
}

// remember records changes of the leader, and whether another cluster or an older state answers than before.
func (tr *Tracker) remember(o diagnosis.Survey) {
	if o.LeaderID != "" {
		if tr.leader != "" && tr.leader != o.LeaderID {
			tr.changes = append(tr.changes, o.Time)
		}
		tr.leader = o.LeaderID
	}
	tr.changes = slices.DeleteFunc(tr.changes, func(t time.Time) bool { return o.Time.Sub(t) >= window })
	if o.Time.Sub(tr.rebuiltAt) >= window {
		tr.rebuiltWhat = ""
	}
	if len(o.ClusterIDs) != 1 || !tr.unknownSince.IsZero() {
		return
	}
	id, what := o.ClusterIDs[0], ""
	now := history.CopyOfSeen(catalog.Seen{ClusterID: id, Revision: o.Revision, RaftTerm: o.RaftTerm})
	before := history.CopyOfSeen(catalog.Seen{ClusterID: tr.clusterID, Revision: tr.revision, RaftTerm: tr.term})
	switch r := history.RelateByNumbers(now, before); {
	case tr.clusterID == "":
	case r.Kind == history.OtherCluster:
		what = fmt.Sprintf("the cluster id changed from %s to %s", tr.clusterID, id)
	case o.Healthy == 0: // a member alone may be behind
		return
	case !r.WentBack():
		tr.below = 0
	case tr.below == 0: // perhaps the member that was ahead did not answer this time
		tr.below++
		return
	case r.Evidence == history.LowerRevision:
		what = fmt.Sprintf("the revision has fallen from %d to %d", tr.revision, o.Revision)
	default:
		what = fmt.Sprintf("the raft term has fallen from %d to %d", tr.term, o.RaftTerm)
	}
	if what != "" {
		tr.rebuiltAt, tr.rebuiltWhat, tr.isNewID = o.Time, what, tr.clusterID != id
		tr.revision, tr.term, tr.below = 0, 0, 0
	}
	tr.clusterID, tr.revision, tr.term = id, max(tr.revision, o.Revision), max(tr.term, o.RaftTerm)
}

// past returns the problems that remember found within the last hour.
func (t *Tracker) past() []message.Finding {
	var out []message.Finding
	if n := len(t.changes); t.thresholds.LeaderChanges > 0 && n >= t.thresholds.LeaderChanges {
		out = append(out, NewFinding(message.Warning, ProblemLeaders,
			fmt.Sprintf("the leader changed %d times within an hour", n),
			"look for slow disks, a slow network or starved machines in the members' logs"))
	}
	if t.rebuiltWhat != "" {
		what := t.rebuiltWhat + ": etcd was restored or rebuilt, or a different cluster answers"
		if t.isNewID {
			what += ". If you have restored it, this warning ends a minute after restore --finish"
		}
		out = append(out, NewFinding(message.Warning, ProblemRebuilt, what, "").
			Offering(message.Run("repair", t.name).OnlyIf("no one has restored it").Noting("compares it with the backups")))
	}
	return out
}

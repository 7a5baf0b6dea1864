package check

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/requorum/requorum/internal/diagnosis"
	"github.com/requorum/requorum/internal/message"
)

// window is the time for which a Tracker counts events, such as changes of the leader.
const window = time.Hour

// escalationTime is how long a cluster can be without redundancy, outside of maintenance, before that is critical.
const escalationTime = time.Hour

// unsettledTime is how long a restored or rebuilt cluster can be without a backup before that is reported.
const unsettledTime = 15 * time.Minute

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

// A Tracker adds time to [Round.Judge]: it decides when the problems of a series of rounds begin, escalate and end.
// [NewTracker] returns one. It is not safe for concurrent use.
type Tracker struct {
	name       string
	thresholds Thresholds
	known      map[problemKey]*trackedProblem
	order      []problemKey // of known

	leader       string      // the last known
	ledAt        time.Time   // when a round has last shown it
	changes      []time.Time // of the leader, within window
	clusterID    string
	unknownSince time.Time // since when the origin of another cluster id is unknown, or zero
	rebuiltAt    time.Time
	rebuiltWhat  string
	isNewID      bool      // rebuiltWhat is about the cluster id
	askedAt      time.Time // when the origin of a cluster id was last asked for
	isRestored   bool      // a restore has ended all that the tracker knew, or had missed, of the cluster before

	unsettled      []message.Finding // as first found
	unsettledSince time.Time

	began        time.Time // of the first observation
	observations int
	last         time.Time // of the last one

	present []message.Finding // see [Tracker.Present]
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

	exposedSince time.Time // since when no redundancy is left outside of maintenance, or zero
}

// alert returns the finding with the severity that it has at a time.
func (s *trackedProblem) alert(f message.Finding, now time.Time) message.Finding {
	if f.Escalates && !s.exposedSince.IsZero() && now.Sub(s.exposedSince) >= escalationTime {
		f.Severity, f.What = message.Critical, f.What+"; this has lasted for an hour"
	}
	return f
}

// NewTracker returns a tracker for a cluster.
func NewTracker(name string, t Thresholds) *Tracker {
	t.Streak = max(t.Streak, 1)
	return &Tracker{name: name, thresholds: t, known: map[problemKey]*trackedProblem{}}
}

// ExposedSince returns since when no more members may fail outside of maintenance, or zero.
func (t *Tracker) ExposedSince() time.Time {
	if s := t.known[problemKey{name: ProblemQuorum}]; s != nil {
		return s.exposedSince
	}
	return time.Time{}
}

// Resume makes a new tracker count from the [Tracker.ExposedSince] of the tracker that it replaces, unless its first
// round shows that the redundancy is back.
func (t *Tracker) Resume(exposedSince time.Time) {
	if key := (problemKey{name: ProblemQuorum}); !exposedSince.IsZero() {
		t.known[key], t.order = &trackedProblem{since: exposedSince, exposedSince: exposedSince}, []problemKey{key}
	}
}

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
		t.clusterID, t.leader = "", ""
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

// Add judges a round, and returns the open problems. The text of an observed problem changes only with its degree,
// because values change all the time.
func (t *Tracker) Add(r Round) []message.Finding {
	o := r.Survey
	if t.observations++; t.observations == 1 {
		t.began = o.Time
	}
	t.remember(r)
	t.last = o.Time
	j := r.judge(t.thresholds, func(name message.Code, of string) message.Severity {
		if s := t.known[problemKey{name, of}]; s != nil && s.raised {
			return s.Severity
		}
		return ""
	})

	seen := map[problemKey]message.Finding{}
	for _, p := range slices.Concat(j.Observed, t.past()) {
		seen[keyOf(p)] = p
		t.observe(p, false)
	}
	for _, p := range j.Excused { // one that was raised before has not recovered
		seen[keyOf(p)] = p
		t.observe(p, true)
	}

	open, answered := j.Proven, o.Answered()
	t.present = nil
	t.order = slices.DeleteFunc(t.order, func(key problemKey) bool {
		now, isSeen := seen[key]
		if !isSeen && (answered || slices.Contains(judgedWithoutAnswer, key.name)) {
			t.absent(key)
		}
		s := t.known[key]
		if s != nil && s.raised {
			open = append(open, s.alert(s.Finding, o.Time))
		}
		if isSeen && s.raised {
			t.present = append(t.present, s.alert(now, o.Time))
		}
		return s == nil
	})
	return append(open, t.trackUnsettled(r, j.Unsettled)...)
}

// Present returns the open problems that the last round has observed, in the words of that round.
func (t *Tracker) Present() []message.Finding { return t.present }

// trackUnsettled returns the unsettled findings once a comparison shows that they have lasted.
func (t *Tracker) trackUnsettled(r Round, found []message.Finding) []message.Finding {
	if len(found) == 0 || len(t.unsettled) == 0 {
		t.unsettled, t.unsettledSince = found, r.Comparison.At
	}
	if r.Comparison.At.Sub(t.unsettledSince) < unsettledTime {
		return nil
	}
	return t.unsettled
}

func keyOf(p message.Finding) problemKey { return problemKey{p.Name, p.Subject} }

// observe counts a finding of the last round. An excused one is neither raised nor escalated.
func (t *Tracker) observe(p message.Finding, isExcused bool) {
	key := keyOf(p)
	s := t.known[key]
	if s == nil {
		s = &trackedProblem{since: t.last}
		t.known[key] = s
		t.order = append(t.order, key)
	}
	switch {
	case isExcused, p.IsTolerated && !p.Escalates:
		s.exposedSince = time.Time{}
	case p.Escalates && s.exposedSince.IsZero():
		s.exposedSince = t.last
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
	if isExcused || p.IsTolerated && t.thresholds.Reboot > 0 {
		s.raised, s.streak = !isExcused && t.last.Sub(s.since) >= t.thresholds.Reboot, 0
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

// remember records changes of the leader, and whether another cluster or an older state answers than before. A change
// since a round in maintenance does not count.
func (t *Tracker) remember(r Round) {
	o := r.Survey
	if o.LeaderID != "" {
		if t.leader != "" && t.leader != o.LeaderID && !t.ledAt.Before(r.Maintenance) {
			t.changes = append(t.changes, o.Time)
		}
		t.leader, t.ledAt = o.LeaderID, o.Time
	}
	t.changes = slices.DeleteFunc(t.changes, func(at time.Time) bool { return o.Time.Sub(at) >= window })
	if o.Time.Sub(t.rebuiltAt) >= window {
		t.rebuiltWhat = ""
	}
	if len(o.ClusterIDs) != 1 || !t.unknownSince.IsZero() {
		return
	}

	switch id := o.ClusterIDs[0]; {
	case t.clusterID != "" && t.clusterID != id:
		t.rebuiltAt, t.isNewID = o.Time, true
		t.rebuiltWhat = fmt.Sprintf("the cluster id changed from %s to %s", t.clusterID, id)
	case r.FellFrom > 0:
		t.rebuiltAt, t.isNewID = o.Time, false
		t.rebuiltWhat = fmt.Sprintf("the revision has fallen from %d to %d", r.FellFrom, o.Revision)
	}
	t.clusterID = o.ClusterIDs[0]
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

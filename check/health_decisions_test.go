package check

import (
	"errors"
	"net"
	"slices"
	"syscall"
	"testing"
	"time"

	"github.com/requorum/requorum/internal/decide"
	"github.com/requorum/requorum/internal/diagnosis"
	"github.com/requorum/requorum/internal/etcd"
	"github.com/requorum/requorum/internal/message"
	"github.com/requorum/requorum/storage/catalog"
)

// unreachable are ways in which a member does not answer, and what each proves.
var unreachable = map[string]struct {
	proves etcd.Answer
	err    error
}{
	"stopped":   {etcd.AnswerNothingListens, errors.Join(etcd.ErrUnreachable, syscall.ECONNREFUSED)},
	"alone":     {etcd.AnswerNoLeader, errors.Join(etcd.ErrUnreachable)},
	"untrusted": {etcd.AnswerUnknown, errors.Join(etcd.ErrUnreachable, etcd.ErrTLS)},
	"unnamed": {etcd.AnswerUnknown, errors.Join(etcd.ErrUnreachable,
		&net.OpError{Op: "dial", Err: &net.DNSError{Err: "no such host", Name: "m"}})},
	"destroyed": {etcd.AnswerUnknown, errors.Join(etcd.ErrUnreachable,
		&net.OpError{Op: "dial", Err: syscall.EHOSTUNREACH})},
	"hung":   {etcd.AnswerUnknown, errors.Join(etcd.ErrUnreachable)},
	"locked": {etcd.AnswerQuorum, errors.Join(etcd.ErrAuth)},
}

// members is an observation of three members, each of which serves or does not answer in one of these ways.
func members(how ...string) diagnosis.Survey {
	return three(func(o *diagnosis.Survey) {
		for i, way := range how {
			if u, ok := unreachable[way]; ok {
				m := &o.Members[i]
				m.Healthy, m.Answered, m.Proves = false, way == "alone", u.proves
				m.Err = &etcd.Error{Op: "status", Endpoint: m.Endpoint, What: way, Advice: "repair " +
					way, Err: u.err}
				o.Healthy--
			}
		}
		if !o.Answered() {
			o.ClusterIDs, o.LeaderID = nil, ""
		}
	})
}

// What the members' answers prove about the quorum. Only members that answer so, or that are surely stopped, prove that
// it is lost.
func TestServing(t *testing.T) {
	const (
		serves    = "serves"
		noMargin  = "2 of 3 voting members are healthy: no more may fail"
		stopped   = "quorum lost: etcd is stopped on "
		readDisks = "before you start any member: requorum repair dcs"
	)
	for _, tc := range []struct {
		how      []string
		serving  decide.Quorum
		severity message.Severity // of the problem with the quorum, or with the access to the cluster
		what     string
		advice   string
	}{
		{[]string{serves, serves, serves}, decide.QuorumYes, "", "", ""},
		{[]string{serves, serves, "stopped"}, decide.QuorumYes, message.Warning, noMargin, readDisks},
		{[]string{serves, serves, "destroyed"}, decide.QuorumYes, message.Warning, noMargin, readDisks},
		{[]string{serves, serves, "untrusted"}, decide.QuorumYes, message.UnknownSeverity, "whether more may fail is unknown",
			"requorum config check"},
		{[]string{"locked", "locked", "locked"}, decide.QuorumYes, message.UnknownSeverity, "no member lets requorum in",
			"repair locked"},
		{[]string{"locked", "untrusted", "stopped"}, decide.QuorumYes, message.UnknownSeverity, "the cluster has a quorum",
			"repair locked"},

		{[]string{"alone", "stopped", "stopped"}, decide.QuorumNo, message.Critical, stopped + "etcd2 and etcd3", readDisks},
		{[]string{"alone", "stopped", "destroyed"}, decide.QuorumNo, message.Critical, stopped + "etcd2", readDisks},
		{[]string{"stopped", "stopped", "stopped"}, decide.QuorumNo, message.Critical, stopped + "etcd1, etcd2 and etcd3",
			readDisks},
		{[]string{"hung", "stopped", "stopped"}, decide.QuorumNo, message.Critical, stopped + "etcd2 and etcd3", readDisks},
		{[]string{"stopped", "stopped", "untrusted"}, decide.QuorumNo, message.Critical, stopped + "etcd1 and etcd2",
			readDisks},
		{[]string{"alone", "alone", "stopped"}, decide.QuorumNo, message.Critical, "no leader on etcd1 and etcd2", readDisks},
		{[]string{"alone", "alone", "destroyed"}, decide.QuorumNo, message.Critical, "quorum lost: no leader on etcd1",
			readDisks},

		{[]string{"untrusted", "untrusted", "untrusted"}, decide.QuorumUnknown, message.UnknownSeverity,
			"unknown whether the cluster serves: etcd1, etcd2 and etcd3 could not be asked", "repair untrusted"},
		{[]string{"unnamed", "unnamed", "unnamed"}, decide.QuorumUnknown, message.UnknownSeverity, "could not be asked",
			readDisks},
		{[]string{"hung", "hung", "stopped"}, decide.QuorumUnknown, message.UnknownSeverity,
			"etcd1 and etcd2 could not be asked",
			readDisks},
		{[]string{"destroyed", "destroyed", "destroyed"}, decide.QuorumUnknown, message.UnknownSeverity, "could not be asked",
			readDisks},
		{[]string{"alone", "destroyed", "destroyed"}, decide.QuorumUnknown, message.Critical,
			"it is unknown whether the cluster serves: no leader on etcd1", readDisks},
		{[]string{"alone", "untrusted", "hung"}, decide.QuorumUnknown, message.Critical, "etcd2 and etcd3 could not be asked",
			readDisks},
	} {
		o := members(tc.how...)
		if got := o.Serving(); got != tc.serving {
			t.Errorf("%v: serving %q, want %q", tc.how, got, tc.serving)
		}
		var found message.Finding
		for _, p := range judged(o, usual) {
			if text := p.What + p.Advice; contains(text, "start etcd") || contains(text, "start the") {
				t.Errorf("%v: no disk was read, but a start is advised: %s", tc.how, text)
			}
			if p.Name == ProblemQuorum || p.Name == ProblemAccess && p.Subject == "" {
				found = p
			}
		}
		if found.Severity != tc.severity || !contains(found.What, tc.what) || !contains(found.Advice, tc.advice) {
			t.Errorf("%v: %s: %s (%s)\nwant %s: %s (%s)", tc.how, found.Severity, found.What, found.Advice, tc.severity,
				tc.what, tc.advice)
		}
		if tc.serving == decide.QuorumUnknown && contains(found.What, "quorum lost") {
			t.Errorf("%v: a cluster that could not be asked is called lost: %s", tc.how, found.What)
		}
	}

	// One endpoint of three members reveals nothing about the others.
	o := members("alone")
	o.Members, o.Healthy, o.Unasked = o.Members[:1], 0, 2
	if p := judged(o, usual); o.Serving() != decide.QuorumUnknown ||
		!contains(p[len(p)-1].What, "it is unknown whether the cluster serves: no leader on etcd1; 2 of 3") {
		t.Errorf("one endpoint of three: %q, %+v", o.Serving(), p)
	}
	o = members("alone", "destroyed")
	o.Members, o.Healthy, o.Voters = o.Members[:2], 0, 2
	if p := judged(o, usual); !contains(p[len(p)-1].What, "quorum lost: no leader on etcd1") {
		t.Errorf("one of two members is destroyed: %+v", p)
	}
	o = members("stopped")
	o.Members, o.Healthy, o.Voters = o.Members[:1], 0, 1
	if o.Recall(3); o.Serving() != decide.QuorumUnknown || o.Unasked != 2 {
		t.Errorf("the only endpoint of a cluster that had three members is stopped: serving %q, %d not asked",
			o.Serving(), o.Unasked)
	}
}

// Every decision has three results: what is asked is so, is not so, or cannot be told. The last is never taken for one
// of the others.
func TestDecisions(t *testing.T) {
	const day = 24 * time.Hour
	seconds := func(s float64) *float64 { return &s }
	silent := func(change func(*diagnosis.Survey)) diagnosis.Survey { // no member's status is known
		o := members("hung", "hung", "hung")
		for i := range o.Members {
			o.Members[i] = diagnosis.ObservedMember{Name: o.Members[i].Name, Endpoint: o.Members[i].Endpoint,
				Proves: etcd.AnswerUnknown, Err: o.Members[i].Err}
		}
		if change != nil {
			change(&o)
		}
		return o
	}
	observed := func(o diagnosis.Survey) []message.Finding { return judged(o, usual) }
	tracked := func(after ...diagnosis.Survey) (problems []message.Finding) {
		k := NewTracker("dcs", usual)
		for _, o := range append([]diagnosis.Survey{three(nil)}, after...) {
			problems = track(k, o)
		}
		return problems
	}
	led := func(by string) diagnosis.Survey { return three(func(o *diagnosis.Survey) { o.LeaderID = by }) }
	if worst := WorstSeverity(observed(silent(nil))); worst != message.UnknownSeverity {
		t.Errorf("a cluster of which nothing is known is %q", worst)
	}
	asked := Objectives{RPO: time.Hour, DrillAge: 100 * day, VerificationAge: 7 * day}
	stored := func(s Stored) []message.Finding { return s.Judge("dcs", start, asked) }
	fresh := catalog.Snapshot{ID: "b1", Time: start.Add(-time.Minute)}
	old := catalog.Snapshot{ID: "b0", Time: start.Add(-30 * day)}
	proven := Stored{Snaps: []catalog.Snapshot{fresh}, LastDrill: start}
	with := func(change func(*Stored)) []message.Finding {
		s := proven
		change(&s)
		return stored(s)
	}
	away := errors.New("gone")
	for name, tc := range map[string]struct {
		problem          message.Code
		yes, no, unknown []message.Finding
		severity         message.Severity // while it is unknown; "" if other problems report that nothing is known
	}{
		"does the cluster serve": {ProblemQuorum, observed(members("stopped", "stopped", "stopped")), observed(three(nil)),
			observed(members("untrusted", "untrusted", "untrusted")), message.UnknownSeverity},
		"may no more fail": {ProblemQuorum, observed(members("serves", "serves", "stopped")), observed(three(nil)),
			observed(members("serves", "serves", "untrusted")), message.UnknownSeverity},
		"is a member down": {ProblemMemberDown, observed(members("serves", "serves", "stopped")), observed(three(nil)),
			observed(members("serves", "serves", "untrusted")), message.UnknownSeverity},
		"is requorum let in": {ProblemAccess, observed(members("locked", "locked", "locked")), observed(three(nil)),
			observed(silent(nil)), ""},
		"is a member not asked": {ProblemUnasked, observed(three(func(o *diagnosis.Survey) { o.Voters, o.Unasked = 5, 2 })),
			observed(three(nil)), observed(silent(nil)), ""},
		"are clusters mixed": {ProblemMixed, observed(three(func(o *diagnosis.Survey) { o.ClusterIDs = []string{"a", "b"} })),
			observed(three(nil)), observed(silent(nil)), ""},
		"is there no space": {ProblemNoSpace,
			observed(three(func(o *diagnosis.Survey) { o.Alarms = []diagnosis.Alarm{{Type: "NOSPACE"}} })), observed(three(nil)),
			observed(silent(nil)), ""},
		"is data corrupt": {ProblemCorrupt,
			observed(three(func(o *diagnosis.Survey) { o.Alarms = []diagnosis.Alarm{{Type: "CORRUPT"}} })), observed(three(nil)),
			observed(silent(nil)), ""},
		"is the database full": {ProblemDatabase,
			observed(three(func(o *diagnosis.Survey) { o.Members[0].DBBytes = 8 << 30 })),
			observed(three(nil)),
			observed(three(func(o *diagnosis.Survey) { o.Members[0].DBBytes, o.Members[0].QuotaBytes = 8<<30, 0 })), ""},
		"is it fragmented": {ProblemFragmentation, observed(three(func(o *diagnosis.Survey) { o.Members[0].InUseBytes = 1 })),
			observed(three(nil)), observed(silent(nil)), ""},
		"does a member lag": {ProblemLag, observed(three(func(o *diagnosis.Survey) { o.Members[0].Lag = 9000 })),
			observed(three(nil)), observed(silent(nil)), ""},
		"is a clock wrong": {ProblemClock,
			observed(three(func(o *diagnosis.Survey) { o.Members[0].SkewSeconds = seconds(9) })),
			observed(three(func(o *diagnosis.Survey) { o.Members[0].SkewSeconds = seconds(0) })), observed(three(nil)), ""},
		"ends a certificate": {ProblemCertificate, observed(three(func(o *diagnosis.Survey) { o.ClientCertificate = start })),
			observed(three(func(o *diagnosis.Survey) { o.ClientCertificate = start.Add(90 * day) })),
			observed(three(nil)), ""},
		"does the leader change": {ProblemLeaders, tracked(led("a"), led("b"), led("c")), tracked(three(nil)),
			tracked(silent(nil), silent(nil), silent(nil)), ""},
		"was it rebuilt": {ProblemRebuilt, tracked(three(func(o *diagnosis.Survey) { o.ClusterIDs = []string{"b"} })),
			tracked(three(nil)), tracked(silent(nil), three(nil)), ""},
		"is a backup missing": {ProblemRPO, with(func(s *Stored) { s.Snaps = nil }), stored(proven),
			with(func(s *Stored) { s.Snaps, s.SnapsErr = nil, away }), ""},
		"is the backup too old": {ProblemRPO, with(func(s *Stored) { s.Snaps = []catalog.Snapshot{old} }), stored(proven),
			with(func(s *Stored) {
				s.Snaps, s.SnapsErr = []catalog.Snapshot{old}, away
			}), message.UnknownSeverity},
		"is none verified": {ProblemUnverified, with(func(s *Stored) { s.Snaps = []catalog.Snapshot{old, fresh} }),
			stored(proven),
			with(func(s *Stored) { s.Snaps, s.SnapsErr = []catalog.Snapshot{old, fresh}, away }), ""},
		"is none rehearsed": {ProblemDrillAge, with(func(s *Stored) { s.LastDrill = time.Time{} }), stored(proven),
			with(func(s *Stored) { s.LastDrill, s.LastDrillErr = time.Time{}, away }), message.UnknownSeverity},
		"is a restore under way": {ProblemHeld, with(func(s *Stored) { s.Holds = []catalog.Hold{{Run: "r1"}} }),
			stored(proven), with(func(s *Stored) { s.HoldsErr = away }), ""},
		"is a restore unconfirmed": {ProblemUnproven, with(func(s *Stored) { s.Verdicts = []Verdict{{Run: "r1"}} }),
			stored(proven), with(func(s *Stored) { s.VerdictsErr = away }), ""},
	} {
		t.Run(name, func(t *testing.T) {
			find := func(problems []message.Finding) message.Severity {
				if i := slices.IndexFunc(problems, func(p message.Finding) bool { return p.Name == tc.problem }); i >= 0 {
					return problems[i].Severity
				}
				return ""
			}
			if s := find(tc.yes); s == "" {
				t.Errorf("yes: no problem %s among %s", tc.problem, said(tc.yes))
			}
			if s := find(tc.no); s != "" {
				t.Errorf("no: a problem of severity %s", s)
			}
			if s := find(tc.unknown); s != tc.severity {
				t.Errorf("unknown: severity %q, want %q", s, tc.severity)
			}
		})
	}
}

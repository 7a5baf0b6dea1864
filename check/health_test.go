package check

import (
	"errors"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/requorum/requorum/internal/diagnosis"
	"github.com/requorum/requorum/internal/etcd"
	"github.com/requorum/requorum/internal/message"
	"github.com/requorum/requorum/storage/catalog"
)

var start = time.Date(2026, 11, 22, 5, 55, 0, 0, time.UTC)

var usual = Thresholds{
	Margin: 1, DatabaseWarning: 0.75, DatabaseCritical: 0.9, Fragmentation: 0.6, Lag: 5000, ClockSkew: 2 * time.Second,
	CertificateWarning: 21 * 24 * time.Hour, CertificateCritical: 3 * 24 * time.Hour, LeaderChanges: 3, Streak: 3,
}

// three is an observation of three good members, with one change.
func three(change func(o *diagnosis.Survey)) diagnosis.Survey {
	o := diagnosis.Survey{Time: start, Voters: 3, Healthy: 3, LeaderID: "0000000000000001", Leader: "etcd1",
		ClusterIDs: []string{"00000000000000aa"}, Revision: 100, RaftTerm: 2}
	for _, id := range []string{"1", "2", "3"} {
		o.Members = append(o.Members, diagnosis.ObservedMember{Name: "etcd" + id, Endpoint: "http://" + id,
			ID:      "000000000000000" + id,
			Healthy: true, Answered: true, Proves: etcd.AnswerQuorum,
			Leader: id == "1", DBBytes: 1 << 30, InUseBytes: 1 << 30, QuotaBytes: 8 << 30, Revision: 100})
	}
	if change != nil {
		change(&o)
	}
	return o
}

func down(members ...int) func(o *diagnosis.Survey) {
	return func(o *diagnosis.Survey) {
		for _, i := range members {
			m := &o.Members[i]
			m.Healthy, m.Answered, m.Proves = false, false, etcd.AnswerNothingListens
			m.Err = &etcd.Error{Op: "status", Endpoint: m.Endpoint, What: "connection refused", Advice: "start it",
				Err: etcd.ErrUnreachable}
			o.Healthy--
		}
	}
}

func judged(o diagnosis.Survey, t Thresholds) []message.Finding {
	return roundOf(o).Judge(t).Observed
}

func track(k *Tracker, o diagnosis.Survey) []message.Finding {
	return k.Add(roundOf(o))
}

func roundOf(o diagnosis.Survey) Round { return Round{Survey: o, Facts: o.Facts("dcs")} }

// said writes problems as "severity name subject".
func said(problems []message.Finding) string {
	var all []string
	for _, p := range problems {
		all = append(all, strings.TrimSpace(string(p.Severity)+" "+string(p.Name)+" "+p.Subject))
	}
	return strings.Join(all, ", ")
}

// contains is strings.Contains, for tables.
func contains(s, part string) bool { return strings.Contains(s, part) }

func TestJudge(t *testing.T) {
	skew := func(s float64) *float64 { return &s }
	for _, tc := range []struct {
		name string
		o    diagnosis.Survey
		want string
		text string // somewhere in what is said
	}{
		{"all is well", three(nil), "", ""},
		{"one of three down", three(down(2)), "warning member_down http://3, warning quorum", "no more may fail"},
		{"two of three down", three(down(1, 2)), "warning member_down http://2, warning member_down http://3, " +
			"warning quorum", "1 of 3 voting members are healthy: no more may fail"},
		{"all down", three(down(0, 1, 2)), "warning member_down http://1, warning member_down http://2, warning " +
			"member_down http://3, critical quorum", "quorum lost: etcd is stopped on etcd1, etcd2 and etcd3"},
		{"one member that is well", diagnosis.Survey{Time: start, Voters: 1, Healthy: 1,
			Members: []diagnosis.ObservedMember{{Endpoint: "http://1", Healthy: true, Answered: true}}}, "", ""},
		{"one of five down leaves one more", three(func(o *diagnosis.Survey) { o.Voters, o.Healthy = 5, 4 }), "", ""},
		{"members that no endpoint leads to", three(func(o *diagnosis.Survey) { o.Voters, o.Unasked = 7, 4 }),
			"warning unasked", "4 of 7"},
		{"two clusters", three(func(o *diagnosis.Survey) { o.ClusterIDs = append(o.ClusterIDs, "bb") }),
			"critical mixed_clusters", "2 different"},
		{"alarms", three(func(o *diagnosis.Survey) {
			o.Alarms = []diagnosis.Alarm{{Type: "NOSPACE", Member: "etcd1"}, {Type: "CORRUPT"}}
		}), "critical no_space etcd1, critical corrupt", "alarm NOSPACE is raised by etcd1"},
		{"below the quota", three(func(o *diagnosis.Survey) {
			o.Members[1].DBBytes, o.Members[1].InUseBytes = 5<<30, 5<<30
		}), "", ""},
		{"near the quota", three(func(o *diagnosis.Survey) {
			o.Members[1].DBBytes, o.Members[1].InUseBytes = 6<<30, 6<<30
		}), "warning database_size", "75 %"},
		{"at the quota", three(func(o *diagnosis.Survey) {
			o.Members[1].DBBytes, o.Members[1].InUseBytes = 8<<30, 8<<30
		}), "critical database_size", "etcd2"},
		{"an unknown quota", three(func(o *diagnosis.Survey) { o.Members[1].DBBytes, o.Members[1].QuotaBytes = 1<<30, 0 }),
			"", ""},
		{"fragmented", three(func(o *diagnosis.Survey) { o.Members[2].InUseBytes = 100 << 20 }),
			"warning fragmentation", "90 %"},
		{"fragmented and small", three(func(o *diagnosis.Survey) {
			o.Members[2].DBBytes, o.Members[2].InUseBytes = 100<<20, 1<<20
		}), "", ""},
		{"lagging", three(func(o *diagnosis.Survey) { o.Members[2].Lag = 5000 }), "warning lag http://3", "5000"},
		{"a learner may lag", three(func(o *diagnosis.Survey) { o.Members[2].Lag, o.Members[2].Learner = 5000, true }),
			"", ""},
		{"a clock behind", three(func(o *diagnosis.Survey) { o.Members[0].SkewSeconds = skew(-2.5) }),
			"warning clock_skew http://1", "2.5 s behind"},
		{"a clock a little ahead", three(func(o *diagnosis.Survey) { o.Members[0].SkewSeconds = skew(1.5) }), "", ""},
		{"certificates", three(func(o *diagnosis.Survey) {
			o.Members[0].Certificate, o.Members[1].Certificate = start.Add(20*24*time.Hour), start.Add(22*24*time.Hour)
			o.ClientCertificate = start.Add(-time.Hour)
		}), "warning certificate http://1, critical certificate", "the client certificate expired on " +
			"2026-11-22T04:55:00Z"},
	} {
		t.Run(tc.name, func(t *testing.T) {
			problems := judged(tc.o, usual)
			if got := said(problems); got != tc.want {
				t.Errorf("judged as\n%s\nwant\n%s", got, tc.want)
			}
			var text string
			for _, p := range problems {
				if !slices.Contains(ProblemNames, p.Name) {
					t.Errorf("%q is none of Names", p.Name)
				}
				text += p.What + p.Advice + "\n"
			}
			if !strings.Contains(text, tc.text) {
				t.Errorf("%q does not say %q", text, tc.text)
			}
			if none := judged(tc.o, Thresholds{}); len(none) > len(problems) {
				t.Errorf("without thresholds more is wrong: %s", said(none))
			}
		})
	}
}

func TestTracker(t *testing.T) {
	size := func(share float64) func(*diagnosis.Survey) {
		return func(o *diagnosis.Survey) {
			o.Members[0].DBBytes = int64(share * float64(8<<30))
			o.Members[0].InUseBytes = o.Members[0].DBBytes
		}
	}
	leader := func(id string) func(*diagnosis.Survey) { return func(o *diagnosis.Survey) { o.LeaderID = id } }
	alarm := func(o *diagnosis.Survey) { o.Alarms = []diagnosis.Alarm{{Type: "NOSPACE"}} }
	full := func(o *diagnosis.Survey) { size(0.95)(o); down(0, 1, 2)(o) }
	type step struct {
		change func(*diagnosis.Survey)
		want   string
	}
	well := step{nil, ""}
	oneDown := "warning member_down http://3, warning quorum"
	for _, tc := range []struct {
		name  string
		steps []step
	}{
		{"a member that flaps is never told", []step{{down(2), ""}, {down(2), ""}, well, {down(2), ""},
			{down(2), ""}, well}},
		{"one that stays away is, and is over when it stays", []step{{down(2), ""}, {down(2), ""}, {down(2), oneDown},
			{nil, oneDown}, {down(2), oneDown}, {nil, oneDown}, {nil, oneDown}, well}},
		{"alarms are told and over at once", []step{{alarm, "critical no_space"}, well}},
		{"a size about the threshold does not come and go", []step{{size(.76), ""}, {size(.76), ""},
			{size(.76), "warning database_size"}, {size(.7), "warning database_size"},
			{size(.68), "warning database_size"},
			{size(.92), "critical database_size"}, {size(.85), "critical database_size"},
			{size(.8), "critical database_size"}, {size(.8), "critical database_size"},
			{size(.8), "warning database_size"}, {size(.6), "warning database_size"},
			{size(.6), "warning database_size"}, {size(.6), ""}}},
		{"what cannot be seen any more stands", []step{{size(.95), ""}, {size(.95), ""},
			{size(.95), "critical database_size"}, {full, "critical database_size"}, {full, "critical database_size"},
			{full, "critical database_size, warning member_down http://1, warning member_down http://2, warning " +
				"member_down http://3, critical quorum"}}},
		{"leaders that keep changing", []step{{leader("a"), ""}, {leader("b"), ""}, {leader(""), ""}, {leader("b"), ""},
			{leader("a"), ""}, {leader("c"), "warning leader_changes"}}},
		{"another cluster answers", []step{well, {func(o *diagnosis.Survey) { o.ClusterIDs = []string{"bb"} },
			"warning rebuilt"}}},
	} {
		t.Run(tc.name, func(t *testing.T) {
			k := NewTracker("dcs", usual)
			var words string
			for i, s := range tc.steps {
				o := three(s.change)
				o.Time = start.Add(time.Duration(i) * 15 * time.Second)
				problems := track(k, o)
				if got := said(problems); got != s.want {
					t.Fatalf("observation %d: %q, want %q", i+1, got, s.want)
				}
				if strings.HasPrefix(s.want, "warning database_size") && i > 0 && tc.steps[i-1].want == s.want &&
					problems[0].What != words {
					t.Errorf("observation %d: the words of what stands changed to %q", i+1, problems[0].What)
				}
				if len(problems) > 0 {
					words = problems[0].What
				}
			}
		})
	}
}

// How many members may still fail is said anew as soon as it is fewer, and when it stays more.
func TestTrackerKeepsTheQuorumUpToDate(t *testing.T) {
	margin := usual
	margin.Margin = 2
	k := NewTracker("dcs", margin)
	for i, s := range []struct {
		healthy int
		want    string
	}{
		{4, ""}, {4, ""}, {4, "warning 4 of 5 voting members are healthy: 1 more may fail"},
		{3, "warning 3 of 5 voting members are healthy: no more may fail"},
		{0, "critical quorum lost: no leader on etcd1, etcd2 and etcd3"},
		{3, "critical quorum lost: no leader on etcd1, etcd2 and etcd3"},
		{3, "critical quorum lost: no leader on etcd1, etcd2 and etcd3"},
		{3, "warning 3 of 5 voting members are healthy: no more may fail"},
	} {
		problems := track(k, three(func(o *diagnosis.Survey) {
			o.Voters, o.Healthy = 5, s.healthy
			for i := range o.Members {
				if s.healthy == 0 {
					o.Members[i].Healthy, o.Members[i].Proves = false, etcd.AnswerNoLeader
				}
			}
		}))
		got := ""
		if len(problems) == 1 {
			got = string(problems[0].Severity) + " " + problems[0].What
		}
		if got != s.want {
			t.Errorf("observation %d, %d of 5: %q, want %q", i+1, s.healthy, got, s.want)
		}
	}
}

// Members that reboot one after the other are no problem. A member that stays away is one after Reboot, and a lost
// quorum as soon as several observations agree, also while a member reboots.
func TestTrackerWaitsForReboots(t *testing.T) {
	patient := usual
	patient.Reboot = 5 * time.Minute
	const every = 15 * time.Second
	quorum := func(problems []message.Finding) string {
		for _, p := range problems {
			if p.Name == ProblemQuorum {
				return p.What
			}
		}
		return said(problems)
	}
	for _, tc := range []struct {
		name string
		away func(after time.Duration) []int // members
		want map[time.Duration]string
	}{
		{"one after the other, two minutes each", func(after time.Duration) []int {
			if after%(3*time.Minute) >= 2*time.Minute {
				return nil
			}
			return []int{int(after / (3 * time.Minute) % 3)}
		}, nil},
		{"one after the other without a pause", func(after time.Duration) []int {
			return []int{int(after / (2 * time.Minute) % 3)}
		}, nil},
		{"one stays away, and then another", func(after time.Duration) []int {
			if after < 10*time.Minute {
				return []int{2}
			}
			return []int{1}
		}, map[time.Duration]string{
			5 * time.Minute:          "2 of 3 voting members are healthy: no more may fail until etcd3 is back",
			10*time.Minute + 2*every: "2 of 3 voting members are healthy: no more may fail until etcd2 is back"}},
		{"two within a reboot", func(after time.Duration) []int {
			if after < 2*time.Minute {
				return []int{2}
			}
			return []int{1, 2}
		}, map[time.Duration]string{
			2*time.Minute + 2*every: "quorum lost: etcd is stopped on etcd2 and etcd3; no leader on etcd1"}},
	} {
		t.Run(tc.name, func(t *testing.T) {
			k, want := NewTracker("dcs", patient), ""
			for after := time.Duration(0); after < 12*time.Minute; after += every {
				o := three(down(tc.away(after)...))
				if o.Healthy == 1 {
					o = members("alone", "stopped", "stopped")
				}
				o.Time = start.Add(after)
				if now, ok := tc.want[after]; ok {
					want = now
				}
				if got := quorum(track(k, o)); got != want {
					t.Fatalf("after %s: %q, want %q", after, got, want)
				}
			}
		})
	}
}

// During announced maintenance members may stay away for longer, and a lost quorum is raised as always.
func TestTrackerKnowsMaintenance(t *testing.T) {
	patient := usual
	patient.Reboot = 5 * time.Minute
	k := NewTracker("dcs", patient)
	add := func(after time.Duration, o diagnosis.Survey) string {
		o.Time = start.Add(after)
		r := roundOf(o)
		r.Maintenance = start.Add(time.Hour)
		return said(k.Add(r))
	}
	for after := time.Duration(0); after < time.Hour; after += time.Minute {
		if got := add(after, three(down(2))); got != "" {
			t.Fatalf("after %s of maintenance it raised %q", after, got)
		}
	}
	if got := add(time.Hour, three(down(2))); !strings.Contains(got, string(ProblemQuorum)) {
		t.Errorf("when maintenance had ended it raised %q", got)
	}
	k = NewTracker("dcs", patient)
	got := ""
	for i := range patient.Streak {
		got = add(time.Duration(i)*time.Minute, members("alone", "stopped", "stopped"))
	}
	if !strings.Contains(got, string(ProblemQuorum)) {
		t.Errorf("of a lost quorum it raised %q", got)
	}
}

// A new tracker does not know yet whether a problem has recovered that another one raised.
func TestTrackerIsUndecided(t *testing.T) {
	patient := usual
	patient.Reboot = 5 * time.Minute
	k := NewTracker("dcs", patient)
	for i, tc := range []struct {
		change    func(*diagnosis.Survey)
		undecided bool
	}{{nil, true}, {nil, true}, {nil, false}, {down(2), true}, {nil, false}} {
		o := three(tc.change)
		o.Time = start.Add(time.Duration(i) * time.Minute)
		track(k, o)
		if got := k.Undecided(ProblemQuorum); got != tc.undecided || !k.Undecided(ProblemLeaders) {
			t.Errorf("observation %d: undecided %v, want %v", i+1, got, tc.undecided)
		}
	}
}

func TestTrackerForgetsAfterAnHour(t *testing.T) {
	k := NewTracker("dcs", usual)
	for i := range 6 {
		o := three(func(o *diagnosis.Survey) { o.LeaderID = string(rune('a' + i)) })
		o.Time = start.Add(time.Duration(i) * time.Minute)
		track(k, o)
	}
	if len(k.changes) != 5 {
		t.Errorf("%d changes, want 5", len(k.changes))
	}
	o := three(func(o *diagnosis.Survey) { o.LeaderID = "f" })
	o.Time = start.Add(2 * time.Hour)
	if problems := track(k, o); len(problems) > 0 {
		t.Errorf("two hours later: %s", said(problems))
	}
}

func TestStored(t *testing.T) {
	ago := func(d time.Duration) time.Time { return start.Add(-d) }
	const day = 24 * time.Hour
	good := catalog.Snapshot{ID: "bgood", Time: ago(time.Hour)}
	failed := catalog.Snapshot{ID: "bfailed", Time: ago(time.Minute), FailedAt: ago(time.Second)}
	rehearsed := func(failed bool) catalog.Snapshot {
		s := good
		s.ID, s.Drilled = "bdrilled",
			catalog.Rehearsal{ID: "d0000000000a", Time: ago(time.Minute), Failed: failed}
		return s
	}
	both := rehearsed(true)
	both.ID, both.FailedAt = "bboth", ago(time.Second)
	old := catalog.Snapshot{ID: "bold", Time: ago(30 * day), VerifiedAt: ago(8 * day)}
	asked := Objectives{RPO: 90 * time.Minute, DrillAge: 100 * day, VerificationAge: 7 * day}
	drilled := func(s Stored) Stored { s.LastDrill = ago(day); return s }
	for _, tc := range []struct {
		name string
		s    Stored
		want string
		text string
	}{
		{"well", drilled(Stored{Snaps: []catalog.Snapshot{good}}), "", ""},
		{"none", drilled(Stored{}), "critical rpo", "there is no backup"},
		{"only failed ones", drilled(Stored{Snaps: []catalog.Snapshot{failed}}),
			"warning bad_backup bfailed, critical rpo", "requorum verify dcs bfailed"},
		{"only an import", drilled(Stored{Snaps: []catalog.Snapshot{{ID: "bimport", Time: ago(time.Minute),
			Imported: true}}}), "critical rpo", "there is no backup but imported ones"},
		{"a new import beside an old backup",
			drilled(Stored{Snaps: []catalog.Snapshot{{ID: "b1", Time: ago(2 * time.Hour)},
				{ID: "bimport", Time: ago(time.Minute), Imported: true}}}), "critical rpo",
			"b1 shows 2026-11-22 03:55:00 UTC"},
		{"too old", drilled(Stored{Snaps: []catalog.Snapshot{{ID: "b1", Time: ago(2 * time.Hour)}, failed}}),
			"warning bad_backup bfailed, critical rpo", "b1 shows 2026-11-22 03:55:00 UTC, which is longer ago than " +
				"the objective of 1h30m"},
		{"one copy is damaged", drilled(Stored{Snaps: []catalog.Snapshot{good,
			{ID: "bhalf", Time: ago(time.Hour), Damaged: []string{"main"}}}}),
			"warning bad_backup bhalf", "in store main is damaged"},
		{"restored in a drill", drilled(Stored{Snaps: []catalog.Snapshot{rehearsed(false)}}), "", ""},
		{"failed in a drill", drilled(Stored{Snaps: []catalog.Snapshot{rehearsed(true), good}}),
			"warning bad_backup bdrilled", "failed in drill d0000000000a this shows why: requorum show dcs bdrilled"},
		{"failed in a drill and its verification", drilled(Stored{Snaps: []catalog.Snapshot{both, good}}),
			"warning bad_backup bboth", "failed its verification"},
		{"not verified for a week", drilled(Stored{Snaps: []catalog.Snapshot{old, good}}), "warning unverified",
			"since 2026-11-14 05:55:00 UTC"},
		{"never verified", drilled(Stored{Snaps: []catalog.Snapshot{{Time: ago(8 * day)}, good}}),
			"warning unverified", "ever"},
		{"no drill", Stored{Snaps: []catalog.Snapshot{good}}, "warning drill_age", "the objective is 100d"},
		{"drills unknown", Stored{Snaps: []catalog.Snapshot{good}, LastDrillErr: errors.New("x")},
			"unknown drill_age", "whether a restore was rehearsed is unknown"},
		{"too old, but a store is away",
			drilled(Stored{Snaps: []catalog.Snapshot{{ID: "b1", Time: ago(2 * time.Hour)}},
				SnapsErr: errors.New("gone")}), "warning stores, unknown rpo", "that could be listed"},
		{"one store down", drilled(Stored{Snaps: []catalog.Snapshot{good},
			SnapsErr: errors.New("store offsite: gone")}), "warning stores", "offsite"},
		{"all stores down", drilled(Stored{SnapsErr: errors.New("gone"), HoldsErr: errors.New("gone")}),
			"unknown stores", "gone"},
		{"none in any store, of which one is down now",
			drilled(Stored{SnapsErr: errors.New("gone"), Complete: true}), "unknown stores, critical rpo",
			"there is no backup"},
		{"a restore that proved too little",
			drilled(Stored{Snaps: []catalog.Snapshot{good},
				Verdicts: []Verdict{{Run: "r1", Kind: "restore", Ended: start, What: "DATA LOSS SUSPECTED"}}}),
			"warning restore_verdict r1", "DATA LOSS SUSPECTED only if the data's owner accepts that: requorum runs " +
				"acknowledge dcs r1"},
		{"what restores proved is unknown",
			drilled(Stored{Snaps: []catalog.Snapshot{good}, VerdictsErr: errors.New("gone")}), "unknown stores",
			"verdicts of restores: gone"},
		{"a restore", drilled(Stored{Snaps: []catalog.Snapshot{good},
			Holds: []catalog.Hold{{Run: "r1", Owner: "me"}}}), "warning held r1", "--resume"},
	} {
		t.Run(tc.name, func(t *testing.T) {
			problems := tc.s.Judge("dcs", start, asked)
			if got := said(problems); got != tc.want {
				t.Errorf("judged as %q, want %q", got, tc.want)
			}
			var text string
			for _, p := range problems {
				text += p.What + " " + p.Advice
			}
			if !strings.Contains(text, tc.text) {
				t.Errorf("%q does not say %q", text, tc.text)
			}
		})
	}
}

func TestScheduleLimitsTheAge(t *testing.T) {
	for age, want := range map[time.Duration]string{119 * time.Minute: "", 121 * time.Minute: "critical rpo"} {
		s := Stored{Snaps: []catalog.Snapshot{{ID: "b1", Time: start.Add(-age)}}, Changes: Changes{Stored: start}}
		if got := said(s.Judge("dcs", start, Objectives{BackupAge: 2 * time.Hour})); got != want {
			t.Errorf("a backup of %s with current changes is judged as %q, want %q", age, got, want)
		}
	}
}

func TestByName(t *testing.T) {
	merged := ByName([]message.Finding{
		NewFinding(message.Warning, ProblemMemberDown, "a is down", "start it").About("a"),
		NewFinding(message.Critical, ProblemQuorum, "stopped", ""),
		NewFinding(message.Critical, ProblemMemberDown, "b is down", "start it").About("b"),
	})
	if len(merged) != 2 || !reflect.DeepEqual(merged[0],
		NewFinding(message.Critical, ProblemMemberDown, "a is down; b is down", "start it")) {
		t.Errorf("%+v", merged)
	}
	if WorstSeverity(merged) != message.Critical || WorstSeverity(nil) != "" {
		t.Error("the worst is not the worst")
	}
}

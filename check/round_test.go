package check

import (
	"slices"
	"testing"
	"time"

	"github.com/requorum/requorum/agents"
	"github.com/requorum/requorum/cluster"
	"github.com/requorum/requorum/internal/decide"
	"github.com/requorum/requorum/internal/diagnosis"
	"github.com/requorum/requorum/internal/message"
	"github.com/requorum/requorum/storage/catalog"
)

// roundAt returns a round some time after the start, with maintenance until another one.
func roundAt(after, maintenance time.Duration, o diagnosis.Survey) Round {
	o.Time = start.Add(after)
	r := roundOf(o)
	r.Maintenance = start.Add(maintenance)
	return r
}

func severityOf(found []message.Finding, name message.Code) message.Severity {
	return WorstSeverity(slices.DeleteFunc(slices.Clone(found), func(f message.Finding) bool { return f.Name != name }))
}

func TestMaintenanceExcusesOnlyLostRedundancy(t *testing.T) {
	full := func(o *diagnosis.Survey) {
		down(2)(o)
		o.Alarms = []diagnosis.Alarm{{Type: "NOSPACE"}}
	}
	for name, tc := range map[string]struct {
		round Round
		want  message.Severity
	}{
		"one member, before its end": {roundAt(time.Minute, time.Hour, three(down(2))), ""},
		"one member, at its end":     {roundAt(time.Hour, time.Hour, three(down(2))), message.Warning},
		"a lost quorum":              {roundAt(0, time.Hour, members("alone", "stopped", "stopped")), message.Critical},
		"an alarm":                   {roundAt(0, time.Hour, three(full)), message.Critical},
	} {
		if j := tc.round.Judge(usual); WorstSeverity(j.Observed) != tc.want {
			t.Errorf("%s: %s, want %q", name, said(j.Observed), tc.want)
		}
	}
}

func TestLostRedundancyIsCriticalAfterAnHour(t *testing.T) {
	const never = 100 * time.Hour
	oneDown := func(time.Duration) diagnosis.Survey { return three(down(2)) }
	for name, tc := range map[string]struct {
		survey           func(after time.Duration) diagnosis.Survey
		announced, until time.Duration // the maintenance
		want             time.Duration
	}{
		"one of three":             {survey: oneDown, want: time.Hour},
		"after a maintenance":      {survey: oneDown, until: 90 * time.Minute, want: 150 * time.Minute},
		"a maintenance intervenes": {survey: oneDown, announced: 30 * time.Minute, until: time.Hour, want: 2 * time.Hour},
		"it is back in between": {want: 110 * time.Minute, survey: func(after time.Duration) diagnosis.Survey {
			if after >= 40*time.Minute && after < 50*time.Minute {
				return three(nil)
			}
			return three(down(2))
		}},
		"one more may fail": {want: never, survey: func(time.Duration) diagnosis.Survey {
			return three(func(o *diagnosis.Survey) { o.Voters, o.Healthy = 5, 4 })
		}},
	} {
		limits := usual
		limits.Reboot, limits.Margin = 5*time.Minute, 2
		k, got := NewTracker("dcs", limits), never
		for after := time.Duration(0); after < 4*time.Hour && got == never; after += time.Minute {
			r := roundAt(after, tc.until, tc.survey(after))
			if after < tc.announced {
				r.Maintenance = time.Time{}
			}
			severity := severityOf(k.Add(r), ProblemQuorum)
			if severity == message.Critical {
				got = after
			} else if tc.announced > 0 && after >= limits.Reboot && severity == "" {
				t.Fatalf("%s: after %s, the problem has ended without a recovery", name, after)
			}
		}
		if got != tc.want {
			t.Errorf("%s: critical after %s, want %s", name, got, tc.want)
		}
	}
}

func TestLeaderChangesInMaintenanceDoNotCount(t *testing.T) {
	for maintenance, want := range map[time.Duration]message.Severity{0: message.Warning, 5 * time.Minute: ""} {
		k := NewTracker("dcs", usual)
		var found []message.Finding
		for i, leader := range "abcabcccc" {
			o := three(func(o *diagnosis.Survey) { o.LeaderID = string(leader) })
			found = k.Add(roundAt(time.Duration(i)*time.Minute, maintenance, o))
		}
		if got := severityOf(found, ProblemLeaders); got != want {
			t.Errorf("after a maintenance of %s: %q, want %q", maintenance, got, want)
		}
	}
}

func TestFallIsReportedForAnHour(t *testing.T) {
	k := NewTracker("dcs", usual)
	for _, step := range []struct {
		after    time.Duration
		fellFrom int64
		want     message.Severity
	}{{0, 0, ""}, {time.Minute, 500, message.Warning}, {time.Hour, 0, message.Warning}, {time.Hour + time.Minute, 0, ""}} {
		r := roundAt(step.after, 0, three(nil))
		r.FellFrom = step.fellFrom
		if got := severityOf(k.Add(r), ProblemRebuilt); got != step.want {
			t.Errorf("after %s: %q, want %q", step.after, got, step.want)
		}
	}
}

// An alert outlasts its cause by some rounds. What the page shows beside the members does not.
func TestPresentProblemsAreThoseOfTheLastRound(t *testing.T) {
	k := NewTracker("dcs", usual)
	for range usual.Streak {
		track(k, three(down(0, 1, 2)))
	}
	open := track(k, three(down(2)))
	if got := said(k.Present()); got != "warning member_down http://3, warning quorum" ||
		severityOf(open, ProblemQuorum) != message.Critical {
		t.Errorf("present: %s; open: %s", got, said(open))
	}
	if open = track(k, three(nil)); len(k.Present()) > 0 || len(open) == 0 {
		t.Errorf("present: %s; open: %s", said(k.Present()), said(open))
	}
}

func TestClosedPortsOfFormerMembersProveNoOutage(t *testing.T) {
	r := roundOf(members("stopped", "stopped", "stopped"))
	r.OtherURLs, r.HasConfigFile = []string{"http://4", "http://5", "http://6"}, true
	j := r.Judge(usual)
	if j.Diagnosis.Quorum != decide.QuorumUnknown || WorstSeverity(j.Observed) != message.UnknownSeverity {
		t.Errorf("the quorum is %q: %s", j.Diagnosis.Quorum, said(j.Observed))
	}
	for _, f := range j.Observed {
		if len(f.Offer.Choices) != 1 || f.Offer.Choices[0].Command.Verb != "config update" {
			t.Errorf("%s is answered by: %s", f.Name, f.Advice)
		}
	}
}

func TestAgentThatServesIsAWarning(t *testing.T) {
	for degraded, want := range map[string]message.Severity{"": message.Critical, "b is down": message.Warning} {
		f := describeFailed(agents.Verdict{Name: "main", Verdict: agents.NotBack, Degraded: degraded})
		left, _ := roundAt(0, time.Hour, three(nil)).excuse([]message.Finding{f})
		if f.Severity != want || contains(f.What, agents.NotBack) || (len(left) == 0) != (want == message.Warning) {
			t.Errorf("%s: %s; in maintenance: %s", f.Severity, f.What, said(left))
		}
	}
}

func TestBackupShowsWhetherEtcdMayRunHere(t *testing.T) {
	at := func(name, url string) []catalog.Member {
		return []catalog.Member{{Name: name, ClientURLs: []string{url}}}
	}
	for name, tc := range map[string]struct {
		manifest catalog.Manifest
		want     bool
	}{
		"taken here":             {catalog.Manifest{Host: cluster.Hostname()}, true},
		"taken anywhere":         {catalog.Manifest{}, true},
		"a member has this name": {catalog.Manifest{Host: "db.invalid", Members: at(cluster.Hostname(), "")}, true},
		"another address":        {catalog.Manifest{Host: "db.invalid", Members: at("m 1", "http://db.invalid:2379")}, false},
		"another's loopback":     {catalog.Manifest{Host: "db.invalid", Members: at("m 1", "http://localhost:2379")}, false},
	} {
		if got := mayRunHere(tc.manifest); got != tc.want {
			t.Errorf("%s: %t", name, got)
		}
	}
}

func TestOnlyAnAddressOfAnotherMachineIsRemote(t *testing.T) {
	for url, want := range map[string]bool{
		"https://192.0.2.1:2379": true, "http://db.invalid:2379": true,
		"http://localhost:2379": false, "http://127.0.0.1:2379": false, "http://etcd:2379": false,
	} {
		if got := hasRemoteMember(catalog.Manifest{Members: []catalog.Member{{ClientURLs: []string{url}}}}); got != want {
			t.Errorf("%s: %t", url, got)
		}
	}
}

// An endpoint that only spells a member differently proves an outage like any other.
func TestAliasOfAMemberIsNoFormerMember(t *testing.T) {
	for endpoint, want := range map[string]bool{
		"http://db.invalid:2379": true, "http://127.0.0.1:2379": true, "https://192.0.2.1:2379": true,
		"http://192.0.2.9:2379": false, "http://127.0.0.1:2479": false,
	} {
		if got := mayBeAlias(endpoint, "http://192.0.2.1:2379"); got != want {
			t.Errorf("%s: %t", endpoint, got)
		}
	}
}

// The voters without an endpoint may serve, so nothing is offered but to ask them.
func TestOneClosedEndpointOfThreeProvesNoLoss(t *testing.T) {
	urls := []string{"http://1", "http://2", "http://3"}
	for name, tc := range map[string]struct {
		target     Target
		answers    []string
		advertised []string
		want       string
	}{
		"by flags":         {Target{}, []string{"stopped"}, urls, "check dcs --endpoints http://1,http://2,http://3"},
		"without a leader": {Target{}, []string{"alone"}, urls, "check dcs --endpoints http://1,http://2,http://3"},
		"with a file":      {Target{HasConfigFile: true}, []string{"stopped"}, urls, "configuration (http://1,http://2"},
		"two are closed":   {Target{}, []string{"stopped", "stopped"}, urls, "requorum restore"},
		"all have one URL": {Target{}, []string{"stopped"}, slices.Repeat(urls[:1], 3), "requorum restore"},
		"all were asked":   {Target{}, []string{"hung", "hung", "hung"}, urls, "requorum restore"},
	} {
		o := members(tc.answers...)
		o.Members, o.Healthy, o.Unasked = o.Members[:len(tc.answers)], 0, 3-len(tc.answers)
		o.Hosts.Hosts.Access = diagnosis.NoMembers
		r := roundOf(o)
		r.HasConfigFile, r.VoterURLs = tc.target.HasConfigFile, tc.target.chooseVoterURLs(o, tc.advertised)

		advice := ""
		for _, f := range r.Judge(usual).Observed {
			advice += f.Advice + "\n"
		}
		if !contains(advice, tc.want) || contains(advice, "requorum restore") != (tc.want == "requorum restore") {
			t.Errorf("%s: %s", name, advice)
		}
	}
}

func TestHourWithoutRedundancyOutlastsItsTracker(t *testing.T) {
	limits := usual
	limits.Reboot = 5 * time.Minute
	for name, tc := range map[string]struct {
		first diagnosis.Survey // of the new tracker
		want  message.Severity
	}{
		"still down": {three(down(2)), message.Critical},
		"back":       {three(nil), ""},
	} {
		old, next := NewTracker("dcs", limits), NewTracker("dcs", limits)
		old.Add(roundAt(0, 0, three(down(2))))
		next.Resume(old.ExposedSince())
		next.Add(roundAt(59*time.Minute, 0, tc.first))
		if got := severityOf(next.Add(roundAt(time.Hour, 0, three(down(2)))), ProblemQuorum); got != tc.want {
			t.Errorf("%s: %q, want %q", name, got, tc.want)
		}
	}
}

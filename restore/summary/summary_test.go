package summary

import (
	"flag"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/requorum/requorum/agents"
	"github.com/requorum/requorum/agents/agentstest"
	"github.com/requorum/requorum/internal/history"
	"github.com/requorum/requorum/internal/message"
	"github.com/requorum/requorum/internal/progress"
	"github.com/requorum/requorum/restore"
	"github.com/requorum/requorum/restore/hostapi"
	"github.com/requorum/requorum/storage/catalog"
)

var _ = flag.Bool("update", false, "write the golden files")

var taken = time.Date(2026, 12, 25, 21, 7, 5, 0, time.UTC)

// plainRestore returns a restore of lost disks, after which all Patroni scopes are back.
func plainRestore(scopes int) (restore.Plan, restore.Report) {
	p := restore.Plan{Cluster: "dcs", Kind: restore.PlanRestore, Effect: new(history.RestoreEffect).Summarize(),
		Source:   restore.Source{Kind: "store", ID: "b0123456789a", Time: taken},
		Members:  []hostapi.Member{{Name: "etcd1"}, {Name: "etcd2"}, {Name: "etcd3"}},
		Prepared: &restore.Prepared{Keys: 12408}, Gate: map[string]agents.Baseline{}}
	r := restore.Report{OK: true, RTOSeconds: 9, Effect: p.Effect,
		Proof: []message.Finding{{Name: "content", Severity: message.OK}}}
	for i := range scopes {
		name := fmt.Sprint("patroni /service/db", i)
		p.Gate[name] = agents.Baseline{Detail: "all positions", Short: "pg2 was the primary, and will be again"}
		r.Agents = append(r.Agents, agents.Verdict{Name: name, Verdict: agents.NoLoss, OK: true, WritableSeconds: new(3.0),
			Checks: []agents.Check{{Name: "one leader", OK: true, Detail: "pg2"},
				{Name: "replicas stream", OK: true, Detail: "pg1, pg3"}}})
	}
	return p, r
}

// play returns the output of a run whose plan was shown for the question.
func play(t *testing.T, p restore.Plan, r restore.Report) string {
	var out strings.Builder
	synctest.Test(t, func(*testing.T) {
		w := Writer{Out: &out, Now: taken.Add(4 * time.Minute)}
		w.Plan(p)
		w.Begin(p, false)
		for _, step := range []string{"stop", "exchange", "prove"} {
			time.Sleep(time.Second)
			w.Done(step, "")
		}
		w.Report(r, "dcs")
	})
	return message.Wrap(out.String(), message.Width)
}

func TestPatroni(t *testing.T) {
	for scopes, most := range map[int]int{1: 20, 50: 30} {
		p, r := plainRestore(scopes)
		text := play(t, p, r)
		if agentstest.Golden(t, fmt.Sprint("scopes", scopes), text); strings.Count(text, "\n") >= most {
			t.Errorf("%d scopes need more than %d lines with the question:\n%s", scopes, most, text)
		}
	}
}

// The warning of --gone is not repeated, but it says nothing about other machines.
func TestPlanWithoutGoneMachines(t *testing.T) {
	describe := func(logs int, missing ...string) string {
		p, _ := plainRestore(1)
		p.Members = p.Members[:2]
		p.Source.Gap, p.Source.FewLogs = "too few raft logs", history.FewLogs{Read: logs, Voters: 5}
		p.Gate["patroni /service/db0"] = agents.Baseline{Detail: "pg1 leads", Missing: missing, Gone: []string{"pg3"}}
		var out strings.Builder
		(&Writer{Out: &out, Now: taken, Gone: []string{"etcd3", "etcd4", "etcd5"}}).Plan(p)
		return out.String()
	}
	if text := describe(2, "pg3"); strings.Contains(text, "raft logs") || strings.Contains(text, "No answer") {
		t.Errorf("only gone machines are missing:\n%s", text)
	}
	text := describe(1, "pg2", "pg3")
	if !strings.Contains(text, "raft logs") || !strings.Contains(text, "No answer from pg2.") {
		t.Errorf("another machine is missing too:\n%s", text)
	}
}

func TestGapExcludesTheClaimOfNoLoss(t *testing.T) {
	p, _ := plainRestore(1)
	p.Kind, p.Source.Kind, p.Effect = restore.PlanRollback, "before", new(history.RestoreEffect).Summarize()
	p.LastServed.Kind = restore.MomentServing
	describe := func() string {
		var out strings.Builder
		(&Writer{Out: &out, Now: taken}).Plan(p)
		return out.String()
	}

	if text := describe(); !strings.Contains(text, "loses nothing") {
		t.Errorf("the result of the comparison is missing:\n%s", text)
	}
	p.Source.Gap = "too few raft logs"
	if text := describe(); strings.Contains(text, "loses nothing") {
		t.Errorf("the plan contradicts its warning:\n%s", text)
	}
}

func TestNoWarningIsLeftOut(t *testing.T) {
	for _, scopes := range []int{2, 50} {
		count := 0
		next := func() string { count++; return fmt.Sprintf("<%d>", count) }
		p, r := plainRestore(scopes)
		p.Source.Note, p.Source.Gap, p.Notes, p.Without = next(), next(), []string{next()}, []string{next()}
		p.Effect, p.Discards = (&history.RestoreEffect{Doubt: next()}).Summarize(), &restore.Discards{Detail: next()}
		p.Checks = []message.Finding{{Severity: message.Warning, What: next()}, {Severity: "unknown", What: next()}}
		p.Gate[r.Agents[0].Name] = agents.Baseline{Warnings: []string{next(), next()}}
		r.Effect, r.Notes = (&history.RestoreEffect{Later: next()}).Summarize(), []string{p.Notes[0], next()}
		r.Proof[0] = message.Finding{Name: "content", Severity: message.UnknownSeverity, What: next()}
		r.Agents[0].Checks = []agents.Check{{Detail: next()}}
		r.OK, r.Agents[1].OK, r.Agents[1].Verdict, r.Agents[1].Next = false, false, next(), next()
		text := play(t, p, r)
		for i := range count {
			if strings.Count(text, fmt.Sprintf("<%d>", i+1)) != 1 {
				t.Errorf("<%d> is missing or repeated:\n%s", i+1, text)
			}
		}
		if strings.Contains(text, "is restored") || strings.Contains(text, "is right") {
			t.Errorf("a success is claimed:\n%s", text)
		}
	}
}

func TestWaitIsShownOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var out strings.Builder
		w := Writer{Reporter: progress.New(&out, nil)}
		for second := range 100 {
			w.Waiting(agents.Verdict{Name: "a", Checks: []agents.Check{{Detail: fmt.Sprint("reason ", min(second, 5))}}})
			time.Sleep(time.Second)
		}
		if out.String() != "  waiting for a: reason 5\n" {
			t.Errorf("got %q", out.String())
		}
	})
}

func TestPauseOfUnconfiguredScopeIsShown(t *testing.T) {
	p, r := plainRestore(0)
	p.Gate = map[string]agents.Baseline{"unconfigured": {}, "asked": {Data: []byte("{}")}}
	for agent := range p.Gate {
		p.Edits = append(p.Edits, restore.EditNote{Agent: agent, Action: "write", Key: "/" + agent, Reason: "paused"})
	}
	if text := play(t, p, r); !strings.Contains(text, "warning: /unconfigured: paused") {
		t.Errorf("want a warning about the scope that is not asked, and no other:\n%s", text)
	}
}

// Each member raises its own alarm, and the checks of the source name no member.
func TestRepeatedWarningHasNoEmptyNames(t *testing.T) {
	p, r := plainRestore(0)
	alarm := message.Finding{Name: "alarms", Severity: message.Warning, What: "NOSPACE"}
	disk := message.Finding{Name: "disk", Subject: "etcd1", Severity: message.Warning, What: "full"}
	p.Checks = []message.Finding{alarm, alarm, alarm, disk, disk}
	if text := play(t, p, r); !strings.Contains(text, "  warning: alarms: NOSPACE\n  warning: etcd1: disk: full\n") {
		t.Errorf("want each warning and each member once:\n%s", text)
	}
}

func TestFlagsOfPodAreNoDoubt(t *testing.T) {
	p, r := plainRestore(0)
	p.Members[0].Host = "pod://db/etcd1"
	p.Checks = []message.Finding{{Name: "flags", Subject: "etcd1", Severity: message.Critical, What: "wrong"}}
	for _, m := range p.Members {
		p.Checks = append(p.Checks, message.Finding{Name: "flags", Subject: m.Name, Severity: message.UnknownSeverity})
	}
	if text := play(t, p, r); !strings.Contains(text, "etcd1: flags: wrong\n  unknown: etcd2, etcd3: flags") {
		t.Errorf("want the failure of the pod, and a doubt only about the other members:\n%s", text)
	}
}

func TestBackgroundIsLeftOut(t *testing.T) {
	p, r := plainRestore(1)
	p.Notes, p.Source.Note = []string{"check it"}, "its database was rebuilt"
	r.Agents[0].Checks = []agents.Check{{Detail: "WAL is missing"}}
	want := play(t, p, r)

	p.Notes, p.ShortNotes = []string{"a long note"}, map[string]string{"a long note": "check it"}
	r.Notes = p.Notes
	p.Source.Note, p.Source.ShortNote = "how the disk was read", new("its database was rebuilt")
	r.Agents[0].Checks = []agents.Check{{Detail: "all positions", Short: "WAL is missing"}}
	p.Ghosts = []restore.Ghost{{Agent: r.Agents[0].Name, Count: 4}}
	p.Checks = []message.Finding{{Name: "flags", Severity: message.UnknownSeverity, Quiet: true}}
	if got := play(t, p, r); got != want {
		t.Errorf("got:\n%s\nwant:\n%s", got, want)
	}
}

// Disks that end before the backup show as little of the last writes as lost disks do.
func TestRevertedDisksHideNoLoss(t *testing.T) {
	for revision, isLost := range map[int64]bool{20: true, 50: false} {
		p, r := plainRestore(0)
		p.Source.Revision, p.Disks = 50, map[string]hostapi.RaftLog{"etcd1": {DBRevision: revision}}
		text := play(t, p, r)
		if strings.Contains(text, "they are lost") != isLost || strings.Contains(text, p.Effect.Summary) == isLost {
			t.Errorf("with a disk at revision %d:\n%s", revision, text)
		}
	}
}

// A time that is later than the last write is named as that of the last contact with etcd.
func TestPlanExplainsWhereItsSourceEnds(t *testing.T) {
	for name, c := range map[string]struct {
		at   string
		idle time.Duration
		want string
	}{
		"busy":     {"", 0, "  If there were writes after 21:07:05 UTC, they are lost."},
		"idle":     {"", time.Minute, "  If there were writes after 21:08:05 UTC, when serve last saw etcd, they are lost."},
		"a moment": {"21:07:05", time.Minute, "  If there were writes after 21:07:05 UTC, they are lost."},
	} {
		p, _ := plainRestore(0)
		p.Source.Captured, p.Request.At = 3, c.at
		seenUntil := func(stored catalog.Moment) time.Time { return stored.Time.Add(c.idle) }

		var out strings.Builder
		(&Writer{Out: &out, Now: taken.Add(time.Hour), SeenUntil: seenUntil}).Plan(p)

		if !strings.Contains(out.String(), c.want) {
			t.Errorf("%s: want %q in:\n%s", name, c.want, &out)
		}
	}
}

func TestRoutineNotesAreLeftOut(t *testing.T) {
	p, r := plainRestore(1)
	want := play(t, p, r)

	r.Bump, r.Routine = 1e9, []string{"etcd1 runs in the background", "all watches have ended"}
	r.Notes = r.Routine
	if got := play(t, p, r); got != want {
		t.Errorf("notes that need no action have changed the output:\n%s", got)
	}
}

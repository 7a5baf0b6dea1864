package patroni

import (
	"context"
	"fmt"
	"net"
	"slices"
	"strings"
	"testing"
	"time"

	"go.etcd.io/etcd/api/v3/mvccpb"

	"github.com/requorum/requorum/agents"
	"github.com/requorum/requorum/agents/agentstest"
)

var storedAt = time.Date(2026, 11, 22, 12, 28, 5, 0, time.UTC)

func registration(role, state string, timeline, lsn int64) string {
	return fmt.Sprintf(`{"conn_url":"postgres://db/postgres","role":%q,"state":%q,"timeline":%d,"xlog_location":%d}`,
		role, state, timeline, lsn)
}

// ledByDB2 is a stored state in which db2 leads timeline 2. In the lab, this timeline has ended at 33554592.
func ledByDB2(lsn int64) *agentstest.Backup {
	return agentstest.NewBackup().Put(dir+"initialize", sysID, 0).Put(dir+"history", `[[1,25110200,"x"]]`, 0).
		Put(dir+"leader", "db2", 1).Put(dir+"members/db2", registration("primary", "running", 2, lsn), 1)
}

// A stored position counts in a restore and in check, from the restored keys, a backup's facts or a captured change.
func TestStoredPositionIsEvidence(t *testing.T) {
	const fork = 33554592
	for name, test := range map[string]struct {
		stored *agentstest.Backup
		loss   string
	}{
		"a lagging replica was promoted": {ledByDB2(fork + 4112), "db2 had at least 4.1 kB of WAL that the primary " +
			"lacks. In detail: it had reported timeline 2, LSN 0/20010B0 by 2026-11-22 12:28:05 UTC"},
		"a clean switchover":     {stored: ledByDB2(fork - 120)},
		"an idle primary":        {stored: ledByDB2(fork)},
		"before a major upgrade": {stored: ledByDB2(fork+4112).Put(dir+"initialize", "7000000000000000001", 0)},
		"a replica's old timeline": {stored: ledByDB2(fork).
			Put(dir+"members/db1", registration("replica", "running", 2, fork+4112), 2)},
		"another timeline with this number": {ledByDB2(25111300).Put(dir+"history", `[[1,25110300,"x"]]`, 0),
			"db2 had at least 1.1 kB"},
		"a later timeline": {ledByDB2(0).Put(dir+"members/db2", registration("master", "running", 4, 0x4000000), 1),
			"db2 had WAL that the primary lacks"},
	} {
		observed, err := newScopeAgent(t, Options{}).Observe(t.Context(), test.stored)
		if err != nil {
			t.Fatal(err)
		}
		var puts []agents.Record
		for k := range test.stored.Keys(dir) {
			puts = slices.Insert(puts, 0, agents.Record{Time: storedAt, Put: k})
		}
		stopped := []byte(registration("primary", "stopped", 0, 0))
		puts = append(puts, agents.Record{Time: storedAt.Add(time.Minute),
			Put: &mvccpb.KeyValue{Key: []byte(dir + "members/db2"), Value: stopped}})
		facts := []agents.Record{{Time: storedAt, Observed: observed}}
		for source, known := range map[string]agents.Known{
			"keys":     {Keys: test.stored.Keys, Time: storedAt},
			"facts":    {Records: func() []agents.Record { return facts }},
			"captured": {Records: func() []agents.Record { return puts }},
		} {
			t.Run(name+"/"+source, func(t *testing.T) {
				t.Parallel()
				expectStoredLoss(t, known, test.loss)
			})
		}
	}
}

func expectStoredLoss(t *testing.T, known agents.Known, loss string) {
	t.Helper()
	l := newLab(t, 2, "4.1.4")
	l.do(func() { l.nodes[0].extra = `,"failsafe_mode_is_active":true` })
	base, err := l.agent(Options{}).Gate(t.Context(), known)
	if err != nil {
		t.Fatal(err)
	}
	l.do(func() { l.nodes[0].extra = "" })
	for revision, fine := range map[int64]string{opened: agents.NoLoss, 0: agents.Converged} {
		done := l.restored()
		done.Revision = revision
		v := (<-l.verify(base, done).result).Verdict
		if loss == "" && (v.Verdict != fine || !v.OK) || loss != "" && (v.Verdict != agents.DataLossSuspected || v.OK ||
			!strings.Contains(list(v), loss) || !strings.HasPrefix(v.Next, "db2 had WAL")) {
			t.Errorf("opened at revision %d: %s; next: %s\n%s", revision, v.Verdict, v.Next, list(v))
		}
	}
}

// check must not wait for the old primary: Patroni rewinds it as soon as it is back.
func TestCheckReportsLossWhileOldPrimaryIsOff(t *testing.T) {
	l := newLab(t, 2, "4.1.4")
	l.nodes[1].server.Close()
	l.etcd.Delete(dir + "members/db2")
	base, err := l.agent(Options{}).Gate(t.Context(), agents.Known{Keys: ledByDB2(0x2800000).Keys})
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	v, err := l.agent(Options{}).Verify(ctx, base, agents.Restored{Live: l.etcd, HealthyAt: l.start})
	if err != nil || ctx.Err() != nil || v.Verdict != agents.DataLossSuspected || !strings.Contains(v.Next, "copy it") {
		t.Errorf("%s, %v; next: %s\n%s", v.Verdict, err, v.Next, list(v))
	}
}

// Only the nodes know of a second timeline 3, because the restored history has as many entries as theirs.
func TestPlanNamesAFork(t *testing.T) {
	l := newLab(t, 2, "4.1.4")
	l.do(func() { l.nodes[0].config, l.nodes[0].history = dynamic, `[[1,25110200,"x"],[2,33554000,"x"]]` })
	stored := ledByDB2(0).Put(dir+"history", testHistory, 0).
		Put(dir+"members/db2", registration("primary", "running", 3, 33556000), 1)
	base, err := l.agent(Options{}).Gate(t.Context(), agents.Known{Keys: stored.Keys})
	if err != nil || len(base.Warnings) == 0 || !strings.HasPrefix(base.Warnings[0], "db2 had at least 2.0 kB") {
		t.Fatalf("%q, %v", base.Warnings, err)
	}
	if v := (<-l.verify(base, l.restored()).result).Verdict; v.Verdict != agents.DataLossSuspected {
		t.Errorf("%s\n%s", v.Verdict, list(v))
	}
}

// The testHistory of an etcd that ran empty names only the last primary. The one before may have had more rows, unless
// a stored state shows that it is one of the nodes.
func TestStoredStateNamesAPrimary(t *testing.T) {
	for primary, want := range map[string]string{
		"": agents.Converged, "db2": agents.NoLoss, "not-asked": agents.Converged,
	} {
		t.Run(primary, func(t *testing.T) {
			t.Parallel()
			l := newLab(t, 2, "4.1.4")
			const rebuilt = `[[1,25110200,"x"],[2,33554592,"x","2026-11-22T08:00:00+00:00","db1"]]`
			l.do(func() { l.nodes[0].config, l.nodes[0].history = dynamic, rebuilt })
			restored := agentstest.NewBackup().Put(dir+"leader", "db1", 1).
				Put(dir+"members/db1", registration("primary", "running", 1, 25110000), 1)
			var later []agents.Record
			if primary != "" {
				later = append(later, agents.Record{Time: storedAt, Put: &mvccpb.KeyValue{
					Key: []byte(dir + "members/" + primary), Value: []byte(registration("primary", "running", 2, 33554000))}})
			}
			base, err := l.agent(Options{}).Gate(t.Context(),
				agents.Known{Keys: restored.Keys, Records: func() []agents.Record { return later }})
			if err != nil {
				t.Fatal(err)
			}
			v := (<-l.verify(base, l.restored()).result).Verdict
			if isUnknown := strings.Contains(list(v), "the primary of timeline 2 is unknown"); v.Verdict != want ||
				isUnknown != (want == agents.Converged) {
				t.Errorf("%s, want %s\n%s", v.Verdict, want, list(v))
			}
		})
	}
}

func TestUnknownLossIsBounded(t *testing.T) {
	at := position{Timeline: 3, LSN: 0x5000}
	lost := storedAt.Add(18 * time.Second).Unix()
	for want, test := range map[string]struct {
		primary string
		db1     nodeState
	}{
		"db1 has all that db2 reported until 12:28:05; db2 stopped by about 12:28:23": {"db2", nodeState{Seen: lost}},
		"db1 has all that db2 reported until 12:28:20; db2 stopped by about 12:28:23": {"db2",
			nodeState{Seen: lost, Position: at, LastCommit: storedAt.Add(15 * time.Second)}},
		"db1 has all that db2 reported until 12:28:05, and when etcd was lost is unknown": {"db2", nodeState{}},
		"db1 was the primary until at least 12:28:05, and etcd was lost at about 12:28:23": {"db1",
			nodeState{Seen: lost}},
	} {
		keys := agentstest.NewBackup().Put(dir+"leader", "db1", 1).Put(dir+"history", `[[3,24576,"x"]]`, 0)
		s := &sample{scope: readScope(dir, keys.Keys(dir)), names: map[string]answer{
			"db1": {name: "db1", status: *primaryAt(4, 0x9000)}}}
		p := &proof{now: s, release: &release{furthest: at, last: hold{GivenUp: "db2 does not answer"}},
			base: baseline{Agents: []nodeState{test.db1},
				Marks: []mark{{Node: test.primary, Position: at, Time: storedAt}}}}
		got := p.loss(s)
		if detail := strings.NewReplacer("2026-11-22 ", "", " UTC", "").Replace(got.detail); got.verdict !=
			agents.Converged || !strings.HasPrefix(detail, want) || !strings.Contains(detail, "db2 does not answer") {
			t.Errorf("%+v, want %s", got, want)
		}

		p.done.IsReinstated = true
		if got := p.loss(s); strings.Contains(got.detail, "etcd") {
			t.Errorf("a removed scope has not lost etcd: %s", got.detail)
		}
	}
}

// After a power failure, no node answers. A copy is advised only for a node that may have rows of its own.
func TestCopyAfterPowerFailure(t *testing.T) {
	primary := func(timeline int64) agents.PatroniNode { return agents.PatroniNode{Timeline: timeline} }
	standby := func(timeline int64) agents.PatroniNode { return agents.PatroniNode{Timeline: timeline, Standby: true} }
	for name, test := range map[string]struct {
		disks      []agents.PatroniNode
		copy, note string
	}{
		"plain":              {disks: []agents.PatroniNode{primary(3), standby(3), standby(3)}},
		"after a switchover": {disks: []agents.PatroniNode{standby(4), primary(4), standby(4)}},
		"a replaced primary": {disks: []agents.PatroniNode{primary(3), primary(4), standby(4)}, copy: "db1"},
		"it cannot be read":  {disks: []agents.PatroniNode{{}, primary(4), standby(4)}, copy: "db1"},
		"two primaries": {disks: []agents.PatroniNode{primary(4), primary(4), standby(4)},
			copy: "db1, db2"},
		"only the backup is a sign": {note: "the disks of db1, db2, db3 were not read"},
	} {
		l, kv := newLab(t, 3, "4.1.4"), agentstest.NewBackup().Put(dir+"config", dynamic, 0)
		var disks []agents.PatroniNode
		for i, n := range l.nodes {
			kv.Put(dir+"members/"+n.name, l.value("members/"+n.name), 1)
			l.do(func() { n.says = "not yet" })
			if i < len(test.disks) {
				_, port, _ := net.SplitHostPort(n.server.Listener.Addr().String())
				test.disks[i].Scope, test.disks[i].REST = "main", "db:"+port
				disks = append(disks, test.disks[i])
			}
		}
		base, err := l.agent(Options{}).Gate(t.Context(), agents.Known{Keys: kv.Keys,
			PatroniNodes: func(context.Context, string) ([]agents.PatroniNode, error) { return disks, nil }})
		warnings := strings.Join(base.Warnings, "\n")
		if err != nil || strings.Contains(warnings, "FIRST stop") != (test.copy != "") ||
			test.copy != "" && !strings.Contains(warnings, adviseCopy([]string{test.copy})) ||
			strings.Contains(warnings, "not read") != (test.note != "") || !strings.Contains(warnings, test.note) {
			t.Errorf("%s: %s, %v", name, warnings, err)
		}
	}
}

func TestReportNamesIgnoredSlots(t *testing.T) {
	own := []byte(`{"ignore_slots":[{"name":"a"}]}`)
	for config, want := range map[string]string{
		dynamic:                                  "",
		string(own):                              "",
		string(hold{}.mark(protectSlots(own))):   "",
		string(protectSlots([]byte(`{"a": 1}`))): "`patronictl edit-config main --set ignore_slots=null`",
		string(protectSlots(own)):                `--set 'ignore_slots=[{"name":"a"}]'`,
	} {
		r := newScopeAgent(t, Options{}).Report(agentstest.NewBackup().Put(dir+"config", config, 0).Keys)
		if (r.Leftover == "") != (want == "") || !strings.Contains(r.Remedy, want) {
			t.Errorf("%s: %+v", config, r)
		}
	}
}

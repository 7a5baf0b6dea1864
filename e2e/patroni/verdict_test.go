package patroni

import (
	"encoding/json"
	"regexp"
	"strings"
	"testing"

	"github.com/requorum/requorum/agents"
	"github.com/requorum/requorum/internal/etcdtest/command"
)

// etcd runs empty for a while, and Patroni promotes a, which lags behind b. Only the backup shows how far b was. check
// reports the loss while b is still off, and the restore after b was rewound.
func TestLossWhileEtcdRanEmpty(t *testing.T) {
	inLab(t)
	t.Parallel()
	l := lags(t, labOptions{twoNodes: true})
	l.registeredAhead("b", "a")
	l.backup()
	l.loseAll()
	l.emptyByHand()
	l.node("a").start()
	l.leader()
	l.until("the history of a", func() bool { return strings.Contains(l.get("history"), `"a"`) })
	checked := l.requorum("check", "dcs").Exits(t, exitCritical, agents.DataLossSuspected, "b had at least", "copy it")
	t.Log(checked.Stdout)

	l.node("b").start()
	l.streaming("a")
	r := l.requorum("restore", "dcs", "--yes", "--at", advisedState(t, checked), "--replace-healthy", "dcs")
	t.Log(r.Exits(t, command.ExitAgents, agents.DataLossSuspected, "b had at least").Stdout)
	l.lossy()
}

// The backup has the position of a, which has then handed over to b. That is no loss, also after an empty etcd.
func TestSwitchoverIsNoLoss(t *testing.T) {
	inLab(t)
	t.Parallel()
	l := newLab(t, labOptions{twoNodes: true})
	l.writer.more(50)
	l.backup()
	l.switchover("b")
	l.writer.more(50)
	l.loseAll()
	l.emptyByHand()
	l.node("b").start()
	l.leader()
	l.node("a").start()
	l.streaming("b")
	checked := l.requorum("check", "dcs", "--wait", "2m").Exits(t, exitCritical, "main: "+agents.Converged)
	l.restore(agents.NoLoss, "--at", advisedState(t, checked), "--replace-healthy", "dcs")
	l.put("config", l.changed(l.get("config"), "ignore_slots",
		[]map[string]string{{"type": "logical"}, {"type": "physical"}}))
	l.checksOK("2m")
	l.accounted("b")
}

// registeredAhead waits until a node has registered a later position than another one has.
func (l *lab) registeredAhead(node, other string) {
	l.t.Helper()
	position := func(name string) int64 {
		var member struct {
			LSN int64 `json:"xlog_location"`
		}
		_ = json.Unmarshal([]byte(l.get("members/"+name)), &member) // 0 without a registration
		return member.LSN
	}
	l.until(node+" to register a position ahead of "+other, func() bool {
		const fewRows = 4096
		return position(other) > 0 && position(node) > position(other)+fewRows
	})
}

// advisedState returns the state that check advises to restore.
func advisedState(t *testing.T, checked command.Result) string {
	t.Helper()
	found := regexp.MustCompile(`--at (\S+)`).FindStringSubmatch(checked.Stdout)
	if found == nil {
		t.Fatalf("check advises no restore:\n%s", checked)
	}
	return found[1]
}

// checksOK requires that check finds no problem, once the ignore_slots of a restore is removed, which it must name.
func (l *lab) checksOK(wait string, words ...string) {
	l.t.Helper()
	if config := l.get("config"); strings.Contains(config, "ignore_slots") {
		l.requorum("check", "dcs", "--wait", wait).Exits(l.t, command.ExitError, "ignore_slots=null")
		l.put("config", l.changed(config, "ignore_slots", nil))
	}
	l.requorum("check", "dcs", "--wait", wait).Exits(l.t, command.ExitOK, words...)
}

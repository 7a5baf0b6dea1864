package patroni

import (
	"encoding/json"
	"testing"

	"github.com/requorum/requorum/agents"
	"github.com/requorum/requorum/internal/etcdtest/command"
)

// syncLab is a scope in synchronous mode, with a backup: a leads, and b is its only synchronous standby, because c
// joined last.
func syncLab(t *testing.T) *lab {
	t.Helper()
	l := newLab(t, labOptions{config: `"synchronous_mode": true`, later: []string{"c"}})
	l.until("b to be the synchronous standby", func() bool { return l.syncStandby() == "b" })
	l.join("c")
	l.writer.more(50)
	l.backup()
	return l
}

// syncStandby returns the standby in the key sync, or "".
func (l *lab) syncStandby() string {
	var s struct {
		Standby string `json:"sync_standby"`
	}
	if err := json.Unmarshal([]byte(l.get("sync")), &s); err != nil {
		return ""
	}
	return s.Standby
}

// outdated makes the backup's key sync wrong: c leads and has rows that the others lack, but the key does not name it.
func (l *lab) outdated() {
	l.t.Helper()
	l.shutOut("b")
	l.until("c to be the synchronous standby", func() bool { return l.syncStandby() == "c" })
	l.switchoverAlone("c")
	l.shutOut("a")
	l.writer.more(150)
	l.standing("before")
	l.lose()
	l.demoted("c")
}

// The key sync is outdated, and all positions are known. The question shows them. The answer that loses rows needs a
// confirmation. With the other answer, the node with the most WAL is promoted.
func TestStaleSyncRemoved(t *testing.T) {
	t.Parallel()
	l := syncLab(t)
	l.outdated()
	l.requorum("restore", "dcs", "--yes").Exits(t, command.ExitRefused, "synchronous mode is on", "a, b",
		"c at timeline", "--patroni-sync remove")
	l.requorum("restore", "dcs", "--yes", "--patroni-sync", "keep").Exits(t, command.ExitRefused,
		"is lost, which c has", "--patroni-sync remove")
	done := l.restoring("--patroni-sync", "remove")
	l.reelected()
	l.letIn("a")
	l.letIn("b")
	done(agents.NoLoss)
	l.standing("after")
	l.writer.more(20)
	l.accounted("c")
}

// The key sync is up to date, and the operator keeps it. A node that it does not name lags behind and stays a replica.
func TestSyncKept(t *testing.T) {
	inLab(t)
	t.Parallel()
	l := syncLab(t)
	l.shutOut("c")
	l.writer.more(150)
	l.standing("before")
	l.lose()
	l.demoted("a")
	l.requorum("restore", "dcs", "--yes").Exits(t, command.ExitRefused, "--patroni-sync remove or --patroni-sync keep")
	done := l.restoring("--patroni-sync", "keep")
	l.reelected()
	l.letIn("c")
	done(agents.NoLoss)
	l.standing("after")
	l.writer.more(20)
	l.accounted("a", "b")
}

// The key sync is outdated, and the operator keeps it and accepts the loss. The restore reports the loss as an error.
func TestStaleSyncKept(t *testing.T) {
	inLab(t)
	t.Parallel()
	l := syncLab(t)
	l.outdated()
	begun := l.begin("-o", "json", "restore", "dcs", "--yes", "--patroni-sync", "keep", "--accept-unverified",
		"/service/main")
	l.reelected()
	l.letIn("a")
	l.letIn("b")
	result := begun.Wait(t).Exits(t, command.ExitAgents)
	v := reported(t, result).verdict(t)
	if v.Verdict != agents.DataLossSuspected {
		t.Errorf("verdict %s", v.Verdict)
	}
	l.lossy()
}

// Quorum commit: any of the replicas may have the newest row. The nodes that the backup's sync key names are gone for
// good, replaced by a node that joined since, which has all rows. With the old key it would need their votes, and
// no one would ever lead.
func TestQuorumVotersAreGone(t *testing.T) {
	inLab(t)
	t.Parallel()
	l := newLab(t, labOptions{config: `"synchronous_mode": "quorum"`, later: []string{"c"}})
	l.since("4", "quorum commit")
	l.until("b to vote", func() bool { return l.syncStandby() == "b" })
	l.writer.more(50)
	l.backup()
	l.join("c")
	l.switchover("c")
	l.remove("a")
	l.remove("b")
	l.until("c to be alone", func() bool { return l.syncStandby() == "" })
	l.writer.more(50)
	l.standing("before")
	l.lose()
	l.demoted("c")
	l.requorum("restore", "dcs", "--yes").Exits(t, command.ExitRefused, "synchronous mode quorum")
	l.requorum("restore", "dcs", "--yes", "--patroni-sync", "keep").Exits(t, command.ExitRefused, "nobody")
	l.restore(agents.NoLoss, "--patroni-sync", "remove")
	l.writer.more(20)
	l.accounted()
}

// remove takes a node out of the scope for good, and out of requorum's configuration.
func (l *lab) remove(name string) {
	l.t.Helper()
	n := l.node(name)
	n.kill()
	n.removed = true
}

package patroni

import (
	"fmt"
	"testing"

	"github.com/requorum/requorum/agents"
	"github.com/requorum/requorum/internal/etcdtest"
	"github.com/requorum/requorum/internal/etcdtest/command"
	"github.com/requorum/requorum/internal/etcdtest/need"
)

// TestRestoreBeforeMistake restores a healthy etcd to the state before an operator overwrote the settings of Patroni.
// In that state, a leads. Since then, b was promoted and a lags behind, so that a must not lead again.
func TestRestoreBeforeMistake(t *testing.T) {
	need.Tier(t, need.Nightly)
	t.Parallel()
	l := newLab(t, labOptions{})
	l.writer.more(50)
	config := l.get("config")
	wrong := fmt.Sprintf(`{"ttl": %d}`, ttl)
	mistake := etcdtest.Put(t, l.client(), l.key("config"), wrong)
	l.switchover("b")
	l.shutOut("a")
	l.writer.more(150)
	l.backup()
	l.standing("before")

	before := []string{"--before", l.key("config"), "--replace-healthy", "dcs"}
	l.requorum(append([]string{"restore", "dcs", "--plan"}, before...)...).Exits(t, command.ExitOK,
		fmt.Sprintf("/service/main/config was changed at revision %d", mistake),
		fmt.Sprintf("exactly revision %d", mistake-1))
	done := l.restoring(before...)
	// The old cluster is healthy and has a leader, too. If a were let in then, it would catch up and could lead.
	l.until("the restored cluster", func() bool { return l.get("config") != wrong || l.ended() })
	l.reelected()
	l.letIn("a")
	done(agents.NoLoss)
	l.standing("after")
	if got := l.get("config"); !sameSettings(t, got, config) {
		t.Errorf("config is %s, and was %s before the mistake", got, config)
	}
	for _, n := range l.nodes {
		l.until(n.name+" to register", func() bool { return l.get("members/"+n.name) != "" })
	}
	l.writer.more(20)
	l.accounted("b")
}

package patroni

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/requorum/requorum/agents"
	"github.com/requorum/requorum/internal/etcdtest"
	"github.com/requorum/requorum/internal/etcdtest/command"
	"github.com/requorum/requorum/internal/etcdtest/need"
)

// cutOff interrupts the node's connections to etcd, until the returned function is called.
func (n *node) cutOff() (reconnect func()) {
	for _, p := range n.proxies {
		p.Set(etcdtest.Fault{Refuse: true})
		p.Reset()
	}
	return func() {
		for _, p := range n.proxies {
			p.Set(etcdtest.Fault{})
		}
	}
}

// a and c are cut off from etcd, b is promoted and writes, and then b and etcd die. a and c answer as if only etcd and
// a replica had died.
func TestSuccessorOfCutOffNodesIsMissing(t *testing.T) {
	need.Tier(t, need.Nightly)
	t.Parallel()
	l := newLab(t, labOptions{proxied: true})
	a, b, c := l.node("a"), l.node("b"), l.node("c")
	l.writer.more(50)
	l.backup()
	reconnectA, reconnectC := a.cutOff(), c.cutOff()
	l.until("b to be promoted", b.leads)
	l.writer.more(37)
	l.etcd.Kill(t)
	b.kill()
	l.lose()
	l.demoted("a")
	reconnectA()
	reconnectC()

	l.requorum("restore", "dcs", "--yes", "--agent-deadline", "25s").Exits(t, command.ExitAgents, giveUp)
	if p := l.primary(); p != nil {
		t.Fatalf("%s was released without the rows of b", p.name)
	}

	// b has a timeline that no other node knows, so the operator chooses it.
	a.kill()
	c.kill()
	b.start()
	l.until("b to register", func() bool { return l.get("members/b") != "" })
	l.requorum("restore", "dcs", "--yes", "--accept-unverified", "main")
	l.accounted("b")
}

// A replica is switched off. The primary continues if etcd's disks prove that it led last, or if the operator gives the
// replica up in the plan's question. The report names the replica.
func TestReplicaStaysAway(t *testing.T) {
	need.Tier(t, need.Nightly)
	t.Parallel()
	for name, hasDisks := range map[string]bool{"proof by the disks": true, "question": false} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			l := newLab(t, labOptions{})
			l.writer.more(50)
			l.backup()
			l.node("c").kill()
			const deadline = 3 * time.Minute
			line := "exec " + l.program + " -o json restore dcs --agent-deadline " + deadline.String()
			if hasDisks {
				l.etcd.Kill(t)
				line += " --yes"
			} else {
				l.lose()
				keyboard, terminal := command.OpenTerminal(t)
				if _, err := keyboard.WriteString("dcs\n"); err != nil {
					t.Fatal(err)
				}
				line += " <" + terminal
			}
			l.demoted("a")

			r := reported(t, l.startMonitored("sh", "-c", line).Wait(t).Exits(t, command.ExitOK))
			v := r.verdict(t)
			namesC := func(c agents.Check) bool {
				return !c.OK && (strings.Contains(c.Detail, l.node("c").restURL()) ||
					slices.Contains(strings.Fields(strings.ReplaceAll(c.Detail, ",", " ")), "c"))
			}
			if !slices.ContainsFunc(v.Checks, namesC) {
				t.Errorf("no failed check names c: %+v", v.Checks)
			}
			if r.RTO > deadline.Seconds()/2 {
				t.Errorf("the restore took %.0f s: it has waited for c", r.RTO)
			}
			l.writer.more(20)
			l.accounted("a")
		})
	}
}

package patroni

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/requorum/requorum/internal/etcdtest"
	"github.com/requorum/requorum/internal/etcdtest/command"
	"github.com/requorum/requorum/internal/etcdtest/need"
)

// Two of three machines are destroyed, and one had the primary. Two commands bring the database back.
func TestPrimaryOnFencedMachine(t *testing.T) {
	need.Tier(t, need.Nightly)
	t.Parallel()
	l := newLab(t, labOptions{})
	l.writer.more(20)
	l.backup()
	l.lose()
	args := []string{"restore", "dcs", "--yes", "--agent-deadline", "1h"} // longer than any command may take
	for i, name := range []string{"a", "b"} {
		l.node(name).kill()
		l.etcd.Members[i].Name = name // all machines of a lab have one address
		args = append(args, "--without", name, "--fenced", name)
	}
	l.configure()
	r := l.requorum(args...).Exits(t, command.ExitAgents)
	t.Log(r.Stderr)
	next := command.Offers(r.Stderr)[0]
	if !slices.Contains(next.Args, "--accept-unverified") || !strings.Contains(next.Intro, "loses: the rows") ||
		l.node("c").leads() {
		t.Fatalf("c must wait for the flag, and the first command must have it:\n%s", r)
	}
	l.requorum(append(next.Args, "--yes")...).Exits(t, command.ExitPartly)
	l.until("c to lead", l.node("c").leads)
}

// With --gone, one command is enough for the same disaster.
func TestRepairWithPrimaryGone(t *testing.T) {
	need.Tier(t, need.Nightly)
	t.Parallel()
	l := newLab(t, labOptions{restHost: "127.0.0.2"}) // --gone is refused if several nodes have a member's address
	l.writer.more(20)
	l.backup()
	l.lose()
	l.hosts = map[string]string{}
	for i, name := range []string{"a", "b"} {
		l.node(name).kill()
		l.etcd.Members[i].Name = name // all machines of a lab have one address
		l.hosts[name] = fmt.Sprint("ssh://127.0.0.1:", etcdtest.FreePort(t))
	}
	l.configure()
	l.requorum("repair", "--yes", "--gone", "a", "--gone", "b").Exits(t, command.ExitPartly, "the rows of PostgreSQL")
	l.until("c to lead", l.node("c").leads)
}

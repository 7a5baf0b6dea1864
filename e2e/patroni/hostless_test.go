package patroni

import (
	"strings"
	"sync"
	"testing"

	"github.com/requorum/requorum/internal/etcdtest/command"
	"github.com/requorum/requorum/internal/etcdtest/need"
)

// etcd is lost in a switchover, and the successor is missing. Without disks, nothing shows that a has handed over, so
// no node is released.
func TestHostlessAfterASwitchover(t *testing.T) {
	need.Tier(t, need.Nightly)
	t.Parallel()
	l := newLab(t, labOptions{twoNodes: true})
	byFlags := func(args ...string) command.Result {
		return l.requorum(append(args, "--store", "plain", "--spool-dir", "spool", "--allow-tmpfs-spool")...)
	}
	printed := func(line string) command.Result { return l.requorum(command.Split(line)[1:]...) }
	l.writer.more(100)
	byFlags("backup", "plain", "--endpoints", l.etcd.Endpoints()[0]).Exits(t, command.ExitOK)
	l.writer.stop()
	l.streaming("a")

	a, b := l.node("a"), l.node("b")
	l.rejecting(a.name, true) // if it followed b for a moment, it would show the handover
	var switchover sync.WaitGroup
	switchover.Go(func() { l.askSwitchover(a, b.name) })
	l.until("b to commit", func() bool {
		_, err := b.sql("INSERT INTO acked VALUES (0)")
		return err == nil
	})
	l.lose()
	b.kill()
	switchover.Wait()
	l.demoted("a")

	first := []string{"restore", "--data-dir", l.etcd.Members[0].DataDir, "-o", "json"}
	for _, m := range l.etcd.Members {
		first = append(first, "--fenced", m.Name)
	}
	byFlags(first...).Exits(t, command.ExitRefused, "list of Patroni's nodes", "b did not answer")
	var decided struct {
		Commands    map[string]string
		LastCommand string `json:"last_command"`
	}
	byFlags(append(first, "--yes")...).Exits(t, command.ExitOK).Decode(t, &decided)
	for _, line := range decided.Commands {
		printed(line).Exits(t, command.ExitOK)
	}
	l.etcd.Start(t)

	printed(decided.LastCommand+" --agent-deadline 20s").Exits(t, command.ExitAgents, "every node must report")
	if a.leads() {
		t.Fatal("a was released")
	}

	// Only a disk would show that the timeline of b continues that of a, so a person chooses.
	b.start()
	l.until("the question", func() bool {
		waited := printed(decided.LastCommand+" --agent-deadline 15s").Exits(t, command.ExitAgents)
		return strings.Contains(waited.Stderr, "timeline 3")
	})
	a.kill()
	printed(decided.LastCommand+" --accept-unverified main").Exits(t, command.ExitOK)
	if l.accounted("b"); b.lacks([]int64{0}) > 0 {
		t.Error("b was rewound")
	}
}

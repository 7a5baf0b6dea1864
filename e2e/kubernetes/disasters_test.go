package kubernetes

import (
	"testing"

	"github.com/requorum/requorum/internal/etcdtest/command"
)

func TestLostDataDir(t *testing.T) {
	l := newLab(t, 1, 1)
	l.deploy(t)
	n := l.cp[0]
	n.requorum(t, "init", "dcs", "--store", shared+"/store").Exits(t, command.ExitOK)
	l.workers[0].destroy(t)
	l.workers[0].boot(t)
}

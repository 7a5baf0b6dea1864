package cluster

import "github.com/requorum/requorum/internal/timeout"

// ForStep returns the same cluster for one step of a longer workflow, such as a remedy of a repair. The step has its
// own operator and command line, which names the cluster, and it can change its settings. It shares the logins and the
// tunnels, which know the machines that do not respond. end releases what the step has opened.
func (c *Cluster) ForStep(op Operator, line CommandLine) (step *Cluster, end func()) {
	s := c.Session.For(op)
	s.CommandLine, s.hanging, s.stopAsking, s.sharedSSH = line, &timeout.Memory{}, nil, s.SSH

	own, settings := *c, *c.Settings
	own.Session, own.Settings, own.isNameless = s, &settings, false
	return own.WithPods(), func() {
		s.hanging.Close()
		s.removeHelperPods()
		s.LogOut()
	}
}

package patroni

import (
	"fmt"
	"path"
	"strings"

	"github.com/requorum/requorum/agents"
)

// next returns what to do about a verdict, or "" if it is OK or contains the advice.
func (p *proof) next(v agents.Verdict) string {
	if v.OK || p.now == nil || v.Unfinished != "" {
		return ""
	}
	if v.Verdict == agents.DataLossSuspected {
		return "`patronictl pause`, before more is rewound, and keep the data directory of the node that was " +
			"further. If Patroni has rewound it already, only an earlier copy has the rows"
	}
	s := p.now.scope
	var silent []string
	for _, w := range p.now.answers {
		if w.err != nil {
			silent = append(silent, p.base.label(w))
		}
	}
	switch {
	case len(silent) > 0:
		return "start Patroni on " + strings.Join(silent, ", ") +
			", or see why it cannot be asked: `systemctl status patroni` there. If a restore has called the loss " +
			"unknown, first stop PostgreSQL and copy its data directory"
	case s.keys["leader"] == nil && s.config.isPaused():
		return "`patronictl resume`, when PostgreSQL runs on every node"
	}
	return fmt.Sprintf("`patronictl list %s`, and Patroni's log on the nodes that the checks name", path.Base(p.dir))
}

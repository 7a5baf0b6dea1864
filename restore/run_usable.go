package restore

import (
	"fmt"
	"sync"

	"github.com/requorum/requorum/agents"
)

// A usableReporter tells a person that clients can work, long before their proof ends.
type usableReporter struct {
	say        func(format string, args ...any)
	hasSeveral bool // Patroni scopes, so that a line must name its agent

	mu   sync.Mutex
	said map[string]string // the last line, by agent
}

// report prints a line if a verdict has news. Only the first few agents get one. It is safe for concurrent use.
func (u *usableReporter) report(v agents.Verdict) {
	var line string
	switch {
	case v.WritableOn != "" && u.hasSeveral:
		line = fmt.Sprintf("PostgreSQL accepts writes on %s (%s)", v.WritableOn, v.Name)
	case v.WritableOn != "":
		line = "PostgreSQL accepts writes on " + v.WritableOn
	case v.APISeconds != nil:
		line = "the Kubernetes API answers"
	default:
		return
	}

	u.mu.Lock()
	defer u.mu.Unlock()
	last, isKnown := u.said[v.Name]
	isTooMany := !isKnown && len(u.said) >= fewAgents
	if line == last || isTooMany {
		return
	}

	if u.said == nil {
		u.said = map[string]string{}
	}
	u.said[v.Name] = line
	u.say("      %s; the checks continue", line)
}

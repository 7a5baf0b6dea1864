package restore

import (
	"strings"
	"sync"
	"time"

	"github.com/requorum/requorum/agents"
	"github.com/requorum/requorum/internal/text/safetext"
)

// watchPause is the time between two messages about missing agents.
const watchPause = 10 * time.Second

// A watcher reports the progress of the agents' verdicts to a person: each check that becomes true, or is no longer
// true, and from time to time the missing ones.
type watcher struct {
	say   func(format string, args ...any)
	now   func() time.Time
	since time.Time // when etcd was healthy
	brief bool      // there are many agents, so only the missing checks of a few are reported

	mu    sync.Mutex
	holds map[string]bool      // by agent and check
	said  map[string]time.Time // by agent, when missing checks were last reported; "" for any agent
}

// report implements agents.Restored.Tell.
func (w *watcher) report(v agents.Verdict) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.holds == nil {
		w.holds, w.said = map[string]bool{}, map[string]time.Time{}
	}
	now := w.now()
	if w.said[v.Name].IsZero() {
		w.said[v.Name] = now
	}
	var missing []string
	for _, c := range v.Checks {
		key := v.Name + "\x00" + c.Name
		switch {
		case w.brief:
		case c.OK && !w.holds[key]:
			w.say("  %s: %s after %.1f s%s", v.Name, c.Name, c.Seconds, detail(c))
		case !c.OK && w.holds[key]:
			w.say("  %s: no longer: %s%s", v.Name, c.Name, detail(c))
		}
		if !c.OK {
			missing = append(missing, safetext.Unproven(c.Name, c.Detail))
		}
		w.holds[key] = c.OK
	}
	if len(missing) > 0 && now.Sub(w.said[v.Name]) >= watchPause {
		w.said[v.Name] = now
		if w.brief {
			if now.Sub(w.said[""]) < watchPause {
				return
			}
			w.said[""], missing = now, missing[:1]
		}
		w.say("  %s: not yet after %.0f s: %s", v.Name, now.Sub(w.since).Seconds(), strings.Join(missing, "; "))
	}
}

func detail(c agents.Check) string {
	if c.Detail == "" {
		return ""
	}
	return ": " + c.Detail
}

package patroni

import (
	"fmt"
	"iter"
	"maps"
	"slices"
	"strings"

	"go.etcd.io/etcd/api/v3/mvccpb"

	"github.com/requorum/requorum/agents"
)

var _ agents.Reporter = (*Scope)(nil)

// goodStates are the states of PostgreSQL in a node that needs no attention.
var goodStates = []string{"running", "streaming", "in archive recovery"}

// Report implements [agents.Reporter].
func (a *Scope) Report(keys func(prefix string) iter.Seq[*mvccpb.KeyValue]) agents.Report {
	s := readScope(a.dir, keys(a.dir))
	if s.isEmpty() {
		return agents.Report{Problem: "no keys in etcd"}
	}
	leader := string(s.value("leader"))
	var problems []string
	if leader == "" {
		problems = append(problems, "no leader")
	}
	if len(s.members) < len(a.rest) {
		problems = append(problems, fmt.Sprintf("%d of %d nodes registered", len(s.members), len(a.rest)))
	}
	for _, name := range slices.Sorted(maps.Keys(s.members)) {
		if m, ok := parseMember(s.members[name].Value); ok && !slices.Contains(goodStates, m.State) {
			problems = append(problems, name+": "+m.State)
		}
	}
	if s.isHeld() {
		problems = append(problems, "held by a restore")
	} else if s.config.isPaused() {
		problems = append(problems, "paused")
	}
	return agents.Report{Leader: leader, Problem: strings.Join(problems, ", "), Held: s.isHeld(),
		Leaderless: leader == "" && !s.config.isPaused() && s.systemID() != ""}
}

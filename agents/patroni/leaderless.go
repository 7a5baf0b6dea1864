package patroni

import (
	"context"
	"maps"
	"path"
	"slices"
	"strings"

	"github.com/requorum/requorum/agents"
)

var (
	_ agents.Elector = (*Scope)(nil)
	_ agents.Elector = (*Unconfigured)(nil)
)

// FindLeaderless implements [agents.Elector].
func (a *Scope) FindLeaderless(ctx context.Context, live agents.Live) ([]agents.Leaderless, error) {
	s, err := a.readLive(ctx, agents.Restored{Live: live})
	switch {
	case err != nil:
		return nil, err
	case s.isEmpty() && a.isFound:
		return []agents.Leaderless{{Name: agentName(a.dir), Why: "the newest backup shows it in use, and its keys are gone",
			FirstKey: a.dir + "initialize", Step: "start Patroni on the last primary FIRST", IsRecalled: true}}, nil
	case s.isEmpty():
		return []agents.Leaderless{{Name: agentName(a.dir), Why: a.keyless(), FirstKey: a.dir + "initialize",
			Step: "start Patroni, or correct its settings or this agent"}}, nil
	}

	found := s.findLeaderless()
	for i := range found {
		found[i].IsRecalled = a.isFound && len(s.members) == 0 && !s.isHeld()
	}
	return found, nil
}

// FindLeaderless implements [agents.Elector] for the scopes with registered nodes in Patroni's default namespace, and
// in those of the configured scopes. Other namespaces would need a scan of all keys. [Unconfigured.Recall] gives
// the scopes that were in use an agent of their own, wherever they are.
func (u *Unconfigured) FindLeaderless(ctx context.Context, live agents.Live) (found []agents.Leaderless, _ error) {
	namespaces := map[string]bool{defaultNamespace: true}
	for _, dir := range u.configured {
		namespaces[path.Dir(path.Clean(dir))] = true
	}
	delete(namespaces, "/")

	for _, namespace := range slices.Sorted(maps.Keys(namespaces)) {
		keys, err := live.Get(ctx, namespace+"/")
		if err != nil {
			return found, err
		}
		for _, s := range scopesAmong(slices.Values(keys)) {
			isDirectlyInside := path.Dir(s.name()) == namespace // a deeper scope may be in another of the namespaces
			if isDirectlyInside && (len(s.members) > 0 || s.isHeld()) && !slices.Contains(u.configured, s.dir) {
				found = append(found, s.findLeaderless()...)
			}
		}
	}
	return found, nil
}

// findLeaderless returns why the scope has no leader. It returns nil if it has one or has never had a node,
// unless it is held.
func (s *scope) findLeaderless() []agents.Leaderless {
	if h, _ := holdOf(s.value("config")); h.Reinstatement != nil {
		return []agents.Leaderless{{Name: agentName(s.dir), Reinstatement: h.Reinstatement}}
	}

	isReserved := s.isHeld() && s.keys["leader"].GetLease() == 0
	if s.keys["leader"] != nil && !isReserved || len(s.members) == 0 && s.systemID() == "" {
		if s.isHeld() {
			return []agents.Leaderless{{Name: agentName(s.dir), IsHeld: true, IsOnlyHeld: true}}
		}
		return nil
	}

	var nodes []string
	hasData := false
	for _, name := range slices.Sorted(maps.Keys(s.members)) {
		m, _ := parseMember(s.members[name].Value)
		nodes = append(nodes, strings.TrimSpace(name+" is "+m.State))
		hasData = hasData || m.Role != "uninitialized"
	}
	l := agents.Leaderless{Name: agentName(s.dir), Why: strings.Join(nodes, ", "),
		Step:     "see `patronictl list " + ctlWord(s.dir) + "`, and Patroni's log on the nodes",
		Election: 3*s.config.loopWait() + s.config.seconds("retry_timeout", 10)}

	switch {
	case s.isHeld():
		l.Why, l.Step, l.Election, l.IsHeld = "a restore holds it", "finish that restore", 0, true
	case len(nodes) == 0:
		l.Why = "no node is registered"
		l.Step = "see Patroni's log on the nodes; if Patroni is stopped, start it on the last primary FIRST"
	case !hasData && s.systemID() != "":
		l.Why = "no registered node has PostgreSQL's data, and the key initialize keeps Patroni from creating any"
		l.Step = "mount the data directories, and start the other nodes; if all data is lost, restore " +
			"PostgreSQL's own backup on one node"
		l.Election = 0
	case s.config.isPaused():
		l.Step = adviseResume(s.dir)
	case s.config.isSynchronous():
		l.Step += "; Patroni promotes only a synchronous standby, so start that node or the last primary"
	}
	return []agents.Leaderless{l}
}

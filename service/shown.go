package service

import (
	"errors"
	"maps"
	"slices"

	"github.com/requorum/requorum/backup/capture"
	"github.com/requorum/requorum/check"
	"github.com/requorum/requorum/internal/message"
	"github.com/requorum/requorum/storage"
)

// This file keeps the parts of a page from contradicting each other, because they are refreshed at different rates.

// shownAlerts returns the alerts for the pages. An alert ends only after several observations, but the members beside
// it are those of the last one. So a page has the alert as that observation shows it, or not at all.
func (s *service) shownAlerts() []Alert {
	present := map[string]map[message.Code]message.Finding{}
	for _, cr := range s.sorted() {
		cr.mu.Lock()
		present[cr.name] = cr.seen.Present
		cr.mu.Unlock()
	}

	shown := []Alert{}
	for _, a := range s.problems.list("") {
		if now, isOutdated := present[a.Cluster][a.Name]; isOutdated {
			a.Finding = s.problems.completed(now)
		}
		if a.Name != "" {
			shown = append(shown, a)
		}
	}
	return shown
}

// findOutdated returns [Observation].Present for the problems about which members serve. present are the open problems
// in the words of the last observation.
func findOutdated(open, present []message.Finding) map[message.Code]message.Finding {
	outdated := map[message.Code]message.Finding{}
	for _, p := range open {
		if p.Name != check.ProblemQuorum && p.Name != check.ProblemMemberDown {
			continue
		}
		switch i := slices.IndexFunc(present, func(f message.Finding) bool { return f.Name == p.Name }); {
		case i < 0:
			outdated[p.Name] = message.Finding{}
		case present[i].What != p.What:
			outdated[p.Name] = present[i]
		}
	}
	return outdated
}

// noteUnreachable marks the stores that capture cannot reach, because the next listing can be minutes away. That
// listing replaces the marks, and capture asks for one when a store is back.
func (cr *clusterRunner) noteUnreachable(stores []capture.StoreStatus) {
	for _, store := range stores {
		stored := cr.current().Stored
		if stored == nil || stored.StoreErr[store.Name] != nil || !errors.Is(store.Obstacle, storage.ErrUnreachable) {
			continue
		}
		cr.update(func(s *runnerState) {
			marked := *s.Stored // readers share the old one
			marked.StoreErr = maps.Clone(marked.StoreErr)
			marked.StoreErr[store.Name] = store.Obstacle
			s.Stored = &marked
		})
	}
}

package main

import (
	"context"
	"slices"
	"time"

	"github.com/requorum/requorum/internal/config"
	"github.com/requorum/requorum/internal/identity"
	"github.com/requorum/requorum/internal/loopback"
	"github.com/requorum/requorum/storage/repository"
)

// configured returns the members in the configuration, to compare them with the cluster that was reached.
func (t *target) configured() identity.Configuration {
	c := identity.Configuration{Connect: t.dialTo}
	here := slices.ContainsFunc(t.cluster.Endpoints, func(e config.URL) bool { return loopback.URL(string(e)) })
	for _, m := range t.cluster.Members {
		c.Members = append(c.Members, identity.Member{Name: m.Name, PeerURLs: []string{string(m.PeerURL)}})
		// On this machine another etcd may have the port of a member that is elsewhere.
		if here || !loopback.URL(string(m.ClientURL)) {
			c.ClientURLs = append(c.ClientURLs, string(m.ClientURL))
		}
	}
	return c
}

// probeClusters finds endpoints and members of two clusters. A cluster that has moved is only a warning, since the
// configuration may be right.
func (t *target) probeClusters(ctx context.Context) (problems []config.Problem) {
	if len(t.cluster.Endpoints) == 0 {
		return nil
	}
	repo, err := t.repository(ctx)
	if err != nil {
		return nil // probeStore reports it
	}
	for _, f := range t.configured().CompareRunning(ctx, repo) {
		if f.Kind == identity.MixedUp {
			p := t.cfg.At("clusters." + t.cluster.Name + ".endpoints")
			p.What, p.Advice = f.What, f.Advice(t.cluster.Name)
			problems = append(problems, p)
		} else {
			t.printNote("warning: cluster %s: %s; %s", t.cluster.Name, f.What, f.Advice(t.cluster.Name))
		}
	}
	return problems
}

// otherCluster returns a function that finds out whether the configured cluster may be another one than that of the
// newest backup. The function returns the reason with advice, or "".
func (t *target) otherCluster(repo *repository.Repository) func(ctx context.Context) string {
	return func(ctx context.Context) string {
		findings := t.configured().CompareRunning(ctx, repo)
		if len(findings) == 0 {
			return ""
		}
		return findings[0].What + "; " + findings[0].Advice(t.cluster.Name)
	}
}

// warnPatience limits how long a drill waits for the running cluster, because the drill does not need it.
const warnPatience = 5 * time.Second

// warnOfOtherClusters warns before a drill if the newest backup may be of another cluster than the running one.
func (t *target) warnOfOtherClusters(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, warnPatience)
	defer cancel()
	repo, err := t.repository(ctx)
	if err != nil {
		return // the drill reports it
	}
	for _, f := range t.configured().CompareRunning(ctx, repo) {
		t.printNote("warning: %s", f.What)
	}
}

package main

import (
	"context"
	"slices"
	"time"

	"github.com/requorum/requorum/internal/config"
	"github.com/requorum/requorum/internal/health"
	"github.com/requorum/requorum/internal/identity"
	"github.com/requorum/requorum/internal/problem"
	"github.com/requorum/requorum/storage/repository"
)

// mixedAdvice is the advice if endpoints and members belong to two clusters.
const mixedAdvice = "correct endpoints or members: backups are taken from the former, and a restore rebuilds the latter"

// movedAdvice returns the advice if the cluster at the endpoints has nothing in common with the newest backup.
func movedAdvice(name string) string {
	return "if this configuration was copied from another cluster, give it a name or a path of its own; if " + name +
		" was moved to other machines, take a backup, and confirm its line with requorum lines accept"
}

// configured returns the members in the configuration, to compare them with the cluster that was reached.
func (t *target) configured() identity.Configuration {
	c := identity.Configuration{Connect: t.dialTo}
	here := slices.ContainsFunc(t.cluster.Endpoints, func(e config.URL) bool { return isLoopback(string(e)) })
	for _, m := range t.cluster.Members {
		c.Members = append(c.Members, identity.Member{Name: m.Name, PeerURLs: []string{string(m.PeerURL)}})
		// On this machine another etcd may have the port of a member that is elsewhere.
		if here || !isLoopback(string(m.ClientURL)) {
			c.ClientURLs = append(c.ClientURLs, string(m.ClientURL))
		}
	}
	return c
}

// compareClusters compares the cluster at the endpoints with that of the members and that of the newest backup. It
// returns nothing if no endpoint answers, or if they lead to several clusters, which is reported with their health.
func (t *target) compareClusters(ctx context.Context, repo *repository.Repository) []identity.Finding {
	client, err := t.dial()
	if err != nil {
		return nil
	}
	defer client.Close()
	found := identity.Ask(ctx, "at the endpoints", client)
	if len(found) != 1 {
		return nil
	}
	e := identity.Gather(ctx, found[0], t.configured())
	e.Backups = func() []identity.Cluster { return identity.Newest(ctx, repo) }
	return identity.Compare(e)
}

// clusterProblems returns a problem if endpoints, members and backups belong to different clusters. If an unconfirmed
// line is reported already, it does not report that the cluster has moved.
func (t *target) clusterProblems(ctx context.Context, repo *repository.Repository, unconfirmed bool) []health.Finding {
	var problems []health.Finding
	add := func(severity problem.Severity, name, what, advice string) {
		problems = append(problems, health.NewFinding(severity, name, what, advice))
	}
	for _, f := range t.compareClusters(ctx, repo) {
		switch {
		case f.Kind == identity.MixedUp:
			add(problem.Critical, health.Mixed, f.What, mixedAdvice)
		case !unconfirmed:
			add(problem.Warning, health.Rebuilt, f.What, movedAdvice(t.cluster.Name))
		}
	}
	return problems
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
	for _, f := range t.compareClusters(ctx, repo) {
		if f.Kind == identity.MixedUp {
			p := t.cfg.At("clusters." + t.cluster.Name + ".endpoints")
			p.What, p.Advice = f.What, mixedAdvice
			problems = append(problems, p)
		} else {
			t.printNote("warning: cluster %s: %s; %s", t.cluster.Name, f.What, movedAdvice(t.cluster.Name))
		}
	}
	return problems
}

// otherCluster returns a function that finds out whether the configured cluster may be another one than that of the
// newest backup. The function returns the reason with advice, or "".
func (t *target) otherCluster(repo *repository.Repository) func(ctx context.Context) string {
	return func(ctx context.Context) string {
		findings := t.compareClusters(ctx, repo)
		switch {
		case len(findings) == 0:
			return ""
		case findings[0].Kind == identity.MixedUp:
			return findings[0].What + "; " + mixedAdvice
		}
		return findings[0].What + "; " + movedAdvice(t.cluster.Name)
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
	for _, f := range t.compareClusters(ctx, repo) {
		t.printNote("warning: %s", f.What)
	}
}

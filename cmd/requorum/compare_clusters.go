package main

import (
	"context"
	"time"

	"github.com/requorum/requorum/storage/repository"
)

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

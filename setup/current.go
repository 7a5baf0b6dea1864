package setup

import (
	"context"
	"os"
	"slices"
	"time"

	"github.com/requorum/requorum/config"
	"github.com/requorum/requorum/internal/history"
	"github.com/requorum/requorum/storage/catalog"
	"github.com/requorum/requorum/storage/repository"
)

// findCurrentBackup returns the id of the newest backup if it shows that the set-up works as it is: this machine has
// taken it after the last change of the configuration and its variables, and every store has it. Otherwise it
// returns "".
func findCurrentBackup(ctx context.Context, cfg *config.Config, repo *repository.Repository) string {
	file, err := os.Stat(cfg.File)
	if err != nil {
		return ""
	}
	changed := file.ModTime()
	if variables, err := os.Stat(config.EnvironmentFile(cfg.File)); err == nil && variables.ModTime().After(changed) {
		changed = variables.ModTime()
	}

	h := history.Load(ctx, repo)
	newest, exists := catalog.LastTaken(h.Snaps)
	if h.SnapsErr != nil || !exists {
		return ""
	}

	// The record of its run has the time more exactly than the backup.
	runs, err := repo.RunsOf(ctx, "backup", newest.Time.Add(-time.Hour))
	if err != nil {
		return ""
	}
	host, _ := os.Hostname() // as a run reads it
	isCurrent := slices.ContainsFunc(runs, func(r catalog.Run) bool {
		return r.Snapshot == newest.ID && r.Error == "" && r.Host == host && r.Started.After(changed)
	})

	isEverywhere := len(newest.Stores) == len(repo.Stores()) && len(newest.Damaged) == 0
	if !isCurrent || !isEverywhere {
		return ""
	}

	// A call by flags can have taken it, which signs nothing.
	m, err := repo.Manifest(ctx, newest)
	lacksSignature := repo.Changes().Trust.Requires() && m.Signature == ""
	if err != nil || lacksSignature {
		return ""
	}
	return newest.ID
}

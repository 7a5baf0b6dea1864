package setup

import (
	"context"
	"errors"
	"fmt"
	"os"

	"github.com/requorum/requorum/backup"
	"github.com/requorum/requorum/cluster"
	"github.com/requorum/requorum/config"
	"github.com/requorum/requorum/internal/disk"
)

// editConfig changes keys of the cluster in the configuration file; see saveConfig.
func editConfig(ctx context.Context, c *cluster.Cluster, change func(*config.Edit)) error {
	old, err := disk.ReadFile(c.Config.File)
	if err != nil {
		return err
	}
	edit := config.NewEdit(old, c.Settings.Name)
	change(edit)
	text, err := edit.Text()
	if err != nil {
		return fmt.Errorf("edit %s: %w", c.Config.File, err)
	}
	return saveConfig(ctx, c, old, text)
}

// replaceConfig replaces a configuration if the new text is valid, and keeps the old text beside it.
func replaceConfig(op cluster.Operator, file string, old, text []byte) (*config.Config, error) {
	cfg, err := config.ParseTolerant(file, text, os.LookupEnv)
	if err != nil {
		return nil, errors.Join(fmt.Errorf("%s stays as it is, because it would be invalid", file), err)
	}
	before := unusedPath(file+".before", "")
	if err := disk.WriteNew(before, old); err != nil {
		return nil, err
	}
	if err := os.WriteFile(file, text, 0o600); err != nil { // in place, which keeps its owner and links
		return nil, fmt.Errorf("%w; the old text is in %s", err, before)
	}
	op.Note("wrote %s; the old text is in %s", file, before)
	return cfg, nil
}

// saveConfig is replaceConfig, after which c and the installed service use the new configuration.
func saveConfig(ctx context.Context, c *cluster.Cluster, old, text []byte) error {
	file := c.Config.File
	cfg, err := replaceConfig(c.Session.Operator, file, old, text)
	if err != nil {
		return err
	}
	c.Config, c.Settings = cfg, cfg.Clusters[c.Settings.Name]
	switch reloaded, err := reloadService(ctx, file); {
	case err != nil:
		c.Note("warning: %v", err)
	case reloaded:
		c.Note("reloaded the service")
	default:
		c.Note("Reload serve if it runs, and make the same change on other machines.")
	}
	return nil
}

// A ConfigBackup is the backup after a change of the configuration.
type ConfigBackup struct {
	ID string // can be empty
	// IsMissing means that a store has no backup with the new configuration. The operator has been warned.
	IsMissing bool
}

// backUpConfig takes a backup, because config recover returns the configuration of the newest one.
func backUpConfig(ctx context.Context, c *cluster.Cluster) ConfigBackup {
	repo, err := c.Repository(ctx)
	var taken backup.Result
	if err == nil {
		taken, err = c.WithPods().Take(ctx, repo, cluster.BackupRequest{Held: true}, c.Reporter())
	}
	c.Reporter().Close()
	if err != nil {
		c.Note("warning: the configuration is changed, but a store has no backup with it yet: %v", err)
		c.Note("next: %sbackup %s", config.CommandPrefix(c.Config.File), c.Settings.Name)
	} else {
		c.Note("backup %s has the new configuration", taken.ID)
	}
	return ConfigBackup{ID: taken.ID, IsMissing: err != nil}
}

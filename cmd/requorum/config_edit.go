package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strings"

	"github.com/requorum/requorum/backup"
	"github.com/requorum/requorum/internal/app/config"
	"github.com/requorum/requorum/internal/app/setup"
	"github.com/requorum/requorum/internal/sys/disk"
)

// targetToEdit returns the cluster that the arguments name or, without any, the only one.
func targetToEdit(env *Env, args []string) (*target, error) {
	t, err := env.target(strings.Join(args, ""))
	if err == nil {
		env.configFile = t.cfg.File // for the commands that are printed
	}
	return t, err
}

// editConfig changes keys of the cluster in the configuration file; see saveConfig.
func editConfig(ctx context.Context, t *target, change func(*config.Edit)) error {
	old, err := disk.ReadFile(t.cfg.File)
	if err != nil {
		return err
	}
	edit := config.NewEdit(old, t.cluster.Name)
	change(edit)
	text, err := edit.Text()
	if err != nil {
		return fmt.Errorf("edit %s: %w", t.cfg.File, err)
	}
	return saveConfig(ctx, t, old, text)
}

// saveConfig replaces the configuration if the new text is valid, and keeps the old text beside it. Then t and the
// installed service use the new one.
func saveConfig(ctx context.Context, t *target, old, text []byte) error {
	file := t.cfg.File
	cfg, err := config.ParseTolerant(file, text, os.LookupEnv)
	if err != nil {
		return errors.Join(fmt.Errorf("%s stays as it is, because it would be invalid", file), err)
	}
	before := unusedPath(file+".before", "")
	if err := disk.WriteNew(before, old); err != nil {
		return err
	}
	if err := os.WriteFile(file, text, 0o600); err != nil { // in place, which keeps its owner and links
		return fmt.Errorf("%w; the old text is in %s", err, before)
	}
	t.printNote("wrote %s; the old text is in %s", file, before)
	t.cfg, t.cluster = cfg, cfg.Clusters[t.cluster.Name]
	switch reloaded, err := setup.ReloadService(ctx, file); {
	case err != nil:
		t.printNote("warning: %v", err)
	case reloaded:
		t.printNote("reloaded the service")
	default:
		t.printNote("Reload serve if it runs, and make the same change on other machines.")
	}
	return nil
}

// unusedPath returns the path of a file that does not exist. If necessary, it has a number before its extension.
func unusedPath(stem, extension string) string {
	path := stem + extension
	for i := 2; ; i++ {
		if _, err := os.Lstat(path); err != nil {
			return path
		}
		path = fmt.Sprintf("%s-%d%s", stem, i, extension)
	}
}

// storeConfig takes a backup, because config recover returns the configuration of the newest one. It returns the id.
// An error is already printed, and has the exit code of a partial success.
func storeConfig(ctx context.Context, t *target) (string, error) {
	repo, err := t.repository(ctx)
	var taken backup.Result
	if err == nil {
		taken, err = t.withPods().take(ctx, repo, takeFlags{held: true}, t.reporter)
	}
	t.reporter.Close()
	if err != nil {
		t.printNote("warning: the configuration is changed, but a store has no backup with it yet: %v", err)
		t.printNote("next: %sbackup %s", t.commandPrefix(), t.cluster.Name)
		return taken.ID, codeError{code: exitPartly}
	}
	t.printNote("backup %s has the new configuration", taken.ID)
	return taken.ID, nil
}

package setup

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strings"

	"github.com/requorum/requorum/backup"
	"github.com/requorum/requorum/cluster"
	"github.com/requorum/requorum/cluster/exitcode"
	"github.com/requorum/requorum/cmd/requorum/internal/cli"
	"github.com/requorum/requorum/cmd/requorum/internal/wiring"
	"github.com/requorum/requorum/config"
	"github.com/requorum/requorum/internal/disk"
	"github.com/requorum/requorum/setup"
)

// targetToEdit returns the cluster that the arguments name or, without any, the only one.
func targetToEdit(env *wiring.Env, args []string) (*wiring.Target, error) {
	t, err := env.Target(strings.Join(args, ""))
	if err == nil {
		env.ConfigFile = t.Config.File // for the commands that are printed
	}
	return t, err
}

// editConfig changes keys of the cluster in the configuration file; see saveConfig.
func editConfig(ctx context.Context, t *wiring.Target, change func(*config.Edit)) error {
	old, err := disk.ReadFile(t.Config.File)
	if err != nil {
		return err
	}
	edit := config.NewEdit(old, t.Settings.Name)
	change(edit)
	text, err := edit.Text()
	if err != nil {
		return fmt.Errorf("edit %s: %w", t.Config.File, err)
	}
	return saveConfig(ctx, t, old, text)
}

// replaceConfig replaces a configuration if the new text is valid, and keeps the old text beside it.
func replaceConfig(a *cli.App, file string, old, text []byte) (*config.Config, error) {
	cfg, err := config.ParseTolerant(file, text, os.LookupEnv)
	if err != nil {
		return nil, errors.Join(fmt.Errorf("%s stays as it is, because it would be invalid", file), err)
	}
	before := setup.UnusedPath(file+".before", "")
	if err := disk.WriteNew(before, old); err != nil {
		return nil, err
	}
	if err := os.WriteFile(file, text, 0o600); err != nil { // in place, which keeps its owner and links
		return nil, fmt.Errorf("%w; the old text is in %s", err, before)
	}
	a.PrintNote("wrote %s; the old text is in %s", file, before)
	return cfg, nil
}

// saveConfig is replaceConfig, after which t and the installed service use the new configuration.
func saveConfig(ctx context.Context, t *wiring.Target, old, text []byte) error {
	file := t.Config.File
	cfg, err := replaceConfig(t.App, file, old, text)
	if err != nil {
		return err
	}
	t.Config, t.Settings = cfg, cfg.Clusters[t.Settings.Name]
	switch reloaded, err := setup.ReloadService(ctx, file); {
	case err != nil:
		t.PrintNote("warning: %v", err)
	case reloaded:
		t.PrintNote("reloaded the service")
	default:
		t.PrintNote("Reload serve if it runs, and make the same change on other machines.")
	}
	return nil
}

// storeConfig takes a backup, because config recover returns the configuration of the newest one. It returns the id.
// An error is already printed, and has the exit code of a partial success.
func storeConfig(ctx context.Context, t *wiring.Target) (string, error) {
	repo, err := t.Repository(ctx)
	var taken backup.Result
	if err == nil {
		taken, err = t.WithPods().Take(ctx, repo, cluster.TakeFlags{Held: true}, t.Reporter)
	}
	t.Reporter.Close()
	if err != nil {
		t.PrintNote("warning: the configuration is changed, but a store has no backup with it yet: %v", err)
		t.PrintNote("next: %sbackup %s", t.CommandPrefix(), t.Settings.Name)
		return taken.ID, cli.CodeError{Code: exitcode.Partly}
	}
	t.PrintNote("backup %s has the new configuration", taken.ID)
	return taken.ID, nil
}

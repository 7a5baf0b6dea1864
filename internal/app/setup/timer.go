package setup

import (
	"context"
	"fmt"
	"os"
	"path/filepath"

	"github.com/requorum/requorum/internal/app/config"
	"github.com/requorum/requorum/internal/sys/disk"
	"github.com/requorum/requorum/internal/text/safetext"
)

// This file has the daily check of readiness, which a timer of the package runs as root.

const (
	timerUnit = "requorum-readiness.timer"
	checkUnit = "requorum-readiness.service"
	// timerAge is the objective for a timer that runs once a day, with room for a reboot and a long check.
	timerAge = "36h"
)

// IsTimerEnabled reports whether the daily check is enabled.
func IsTimerEnabled(ctx context.Context) bool {
	_, err := systemctlFor(ctx, timerUnit, "is-enabled")
	return err == nil
}

// TryDailyCheck runs the check once as the timer does, and waits for its end.
func TryDailyCheck(ctx context.Context) error {
	_, err := systemctlFor(ctx, checkUnit, "start")
	return err
}

// EnableTimer enables the daily check, and gives a cluster the objective by which check and serve notice that the timer
// has stopped.
func EnableTimer(ctx context.Context, cfg *config.Config, cl *config.Cluster) error {
	if err := RefuseChangeable(cfg); err != nil {
		return err
	}
	if _, err := systemctlFor(ctx, timerUnit, "enable", "--now"); err != nil || cl.Objectives.ReadinessAge > 0 {
		return err
	}
	err := editFile(cfg.File, func(text []byte) ([]byte, error) {
		edit := config.NewEdit(text, cl.Name)
		edit.SetInner("objectives", "readiness_age", timerAge)
		return edit.Text()
	})
	if err == nil {
		_, err = ReloadService(ctx, cfg.File)
	}
	return err
}

// RefuseChangeable returns an error if another user can change a configuration, or a file by which it runs programs.
// The daily check would run that user's commands as root.
func RefuseChangeable(cfg *config.Config) error {
	file := absolute(cfg.File)
	paths := append([]config.File{config.File(file), config.File(filepath.Join(filepath.Dir(file), "environment")),
		cfg.SSH.Config}, cfg.SSH.Binaries...)
	for _, cl := range cfg.Sorted() {
		paths = append(paths, cl.EtcdBinary)
		if cl.StatefulSet != nil {
			paths = append(paths, config.File(cl.StatefulSet.Kubeconfig))
		}
	}
	for _, path := range paths {
		open, err := disk.FindChangeable(string(path))
		if err != nil {
			return err
		}
		if open != "" {
			return fmt.Errorf("the daily check runs as root, and does not use %s, because another user can change it: "+
				"%s && %s", path, safetext.Command("chown", "root", open), safetext.Command("chmod", "go-w", open))
		}
	}
	return nil
}

// PrivateSpool creates the spool of the daily check, as near to the configured one as no other user can change it. In
// the spool of the service, the service could redirect root's writes, and could not read what a killed check leaves.
func PrivateSpool(cfg *config.Config) (string, error) {
	const name = "requorum-readiness"
	dir := filepath.Join(string(cfg.SpoolDir), name)
	for {
		open, err := disk.FindChangeable(dir)
		switch {
		case err != nil:
			return "", err
		case open == "":
			return dir, os.MkdirAll(dir, 0o700)
		case filepath.Base(open) == name:
			return "", fmt.Errorf("the daily check needs %s, but another user can change it: remove it", open)
		}
		dir = filepath.Join(filepath.Dir(open), name)
	}
}

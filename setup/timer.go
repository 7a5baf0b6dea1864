package setup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/requorum/requorum/cluster"
	"github.com/requorum/requorum/config"
	"github.com/requorum/requorum/internal/setting"
	"github.com/requorum/requorum/restore/ssh"
)

// This file has the daily check of readiness, which a timer of the package runs as root.

const (
	timerUnit = "requorum-readiness.timer"
	checkUnit = "requorum-readiness.service"
	// TimerAge is the objective for a timer that runs once a day, with room for a reboot and a long check.
	TimerAge = "36h"
)

// isTimerEnabled reports whether the daily check is enabled.
func isTimerEnabled(ctx context.Context) bool {
	_, err := systemctlFor(ctx, timerUnit, "is-enabled")
	return err == nil
}

// Exit codes of the daily check.
const (
	TimerFindsProblems = 3
	TimerIsKeptOut     = 14 // it can log in on no other machine
)

// ErrTimerFindsProblems means that the daily check has run, and that a restore would not work for it.
var ErrTimerFindsProblems = errors.New("a restore would not work for it")

// tryDailyCheck runs the check once as the timer does, and waits for its end.
func tryDailyCheck(ctx context.Context) error {
	_, err := systemctlFor(ctx, checkUnit, "start")
	if err == nil {
		return nil
	}

	shown, _ := systemctlFor(ctx, checkUnit, "show", "--value", "--property=ExecMainStatus") // else it is unknown
	switch strings.TrimSpace(shown) {
	case strconv.Itoa(TimerFindsProblems):
		return ErrTimerFindsProblems
	case strconv.Itoa(TimerIsKeptOut):
		return ErrTimerIsKeptOut
	}
	return fmt.Errorf("it has failed: %w", err)
}

// enableTimer enables the daily check.
func enableTimer(ctx context.Context, cfg *config.Config) error {
	if err := refuseChangeable(cfg); err != nil {
		return err
	}
	_, err := systemctlFor(ctx, timerUnit, "enable", "--now")
	return err
}

// addTimerObjective gives a cluster the objective [TimerAge]. The file keeps its time, because the objective is no
// reason for another backup; see [findCurrentBackup].
func addTimerObjective(ctx context.Context, cfg *config.Config, cl *config.Cluster) error {
	before, err := os.Stat(cfg.File)
	if err != nil {
		return err
	}

	err = editFile(cfg.File, func(text []byte) ([]byte, error) {
		edit := config.NewEdit(text, cl.Name)
		edit.SetInner("objectives", "readiness_age", TimerAge)
		return edit.Text()
	})
	if err != nil {
		return err
	}

	_, err = reloadService(ctx, cfg.File)
	return errors.Join(err, os.Chtimes(cfg.File, time.Time{}, before.ModTime()))
}

// areKeptOut reports whether some of the hosts refuse the login, and none accepts it. A host without a response does
// neither.
func areKeptOut(ctx context.Context, hosts []*ssh.Host) bool {
	isAccepted, isRefused := tryLogins(ctx, hosts)
	return isRefused && !isAccepted
}

// tryLogins reports whether any of the hosts accepts the login, and whether any refuses it.
func tryLogins(ctx context.Context, hosts []*ssh.Host) (isAccepted, isRefused bool) {
	ctx, cancel := context.WithTimeout(ctx, cluster.HostTimeout)
	defer cancel()

	failures := make([]error, len(hosts))
	var logins sync.WaitGroup
	for i, host := range hosts {
		logins.Go(func() { failures[i] = host.Check(ctx) })
	}
	logins.Wait()

	isRefusal := func(err error) bool { return isKeptOut(err) && !errors.Is(err, context.DeadlineExceeded) }
	return slices.Contains(failures, nil), slices.ContainsFunc(failures, isRefusal)
}

// refuseChangeable returns an error if another user can change a configuration, or a file by which it runs programs on
// this machine. The daily check would run that user's commands as root.
func refuseChangeable(cfg *config.Config) error {
	files := []string{absolute(cfg.File), config.EnvironmentFile(cfg.File), string(cfg.SSH.Config)}
	files = append(files, setting.Texts(cfg.SSH.Binaries)...)
	for _, cl := range cfg.Sorted() {
		files = append(files, string(cl.EtcdBinary))
		if cl.StatefulSet != nil {
			files = append(files, string(cl.StatefulSet.Kubeconfig))
		}
		for _, m := range cl.Members {
			if m.Host.Local() {
				files = append(files, findScripts(m.Service.Status)...)
			}
		}
	}

	found, err := findChangeable(files)
	return cmp.Or(err, found.refusal(""))
}

package setup

import (
	"context"
	"errors"
	"iter"
	"os"
	"strings"

	"github.com/requorum/requorum/cluster"
	"github.com/requorum/requorum/config"
	"github.com/requorum/requorum/restore/ssh"
)

// ErrTimerIsKeptOut means that the daily check can log in on no other machine.
var ErrTimerIsKeptOut = errors.New("it cannot log in on the members")

// A DailyCheckDisplay shows the results of [RunDailyCheck].
type DailyCheckDisplay interface {
	ReadinessDisplay
	// ShowKnownPaths replaces paths that only this process can use, in all later output.
	ShowKnownPaths(*strings.Replacer)
}

// RunDailyCheck stores whether a restore would work for each cluster of a configuration. It runs as root, so it refuses
// files that another user can change. If a restore would not work, the error is [ErrTimerIsKeptOut] or
// [ErrTimerFindsProblems]. It closes the connections of the session.
func RunDailyCheck(ctx context.Context, s *cluster.Session, file string, display DailyCheckDisplay) error {
	cfg, err := config.LoadTolerant(file, os.LookupEnv)
	if err != nil {
		return err
	}
	if err := refuseChangeable(cfg); err != nil {
		return err
	}

	spool, err := openPrivateSpool(cfg)
	if err != nil {
		return err
	}
	defer spool.Close()
	defer s.Close() // connections can have files in the spool
	display.ShowKnownPaths(spool.KnownPaths())
	s.Sweep(ctx, spool.Path())
	cfg.SpoolDir = config.Path(spool.Path())

	var hosts []*ssh.Host
	for m, host := range remoteMembers(s, cfg) {
		if err := refuseChangeableOn(ctx, host, m); err != nil {
			return err
		}
		hosts = append(hosts, host)
	}
	renewFetchedFiles(ctx, s, cfg)

	switch {
	case areReady(checkReadiness(ctx, s, cfg, nil, display)):
		return context.Cause(ctx)
	case areKeptOut(ctx, hosts):
		return ErrTimerIsKeptOut
	}
	return ErrTimerFindsProblems
}

// remoteMembers returns the members on other machines with their hosts.
func remoteMembers(s *cluster.Session, cfg *config.Config) iter.Seq2[config.Member, *ssh.Host] {
	return func(yield func(config.Member, *ssh.Host) bool) {
		for _, cl := range cfg.Sorted() {
			placed, _ := s.Of(cfg, cl).MemberHosts() // readiness reports the error
			for i, m := range placed {
				host, isRemote := m.On.(*ssh.Host)
				if isRemote && !yield(cl.Members[i], host) {
					return
				}
			}
		}
	}
}

// renewFetchedFiles renews the service's copies of files on other machines, on which it cannot log in. A failure is
// only a warning, because readiness reports those machines, and stored keys that do not fit.
func renewFetchedFiles(ctx context.Context, s *cluster.Session, cfg *config.Config) {
	for _, cl := range cfg.Sorted() {
		if !cl.HasRemoteFiles() {
			continue
		}
		if err := s.Of(cfg, cl).StoredFiles().Renew(ctx); err != nil {
			s.Operator.Note("warning: %v", err)
		}
	}
}

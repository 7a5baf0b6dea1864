package setup

import (
	"cmp"
	"context"
	"errors"
	"strings"

	"github.com/requorum/requorum/backup"
	"github.com/requorum/requorum/cluster"
	"github.com/requorum/requorum/config"
)

// A FirstBackup is the backup that shows that a set-up works.
type FirstBackup struct {
	backup.Result
	IsEarlier   bool // it existed before, and only its ID is set
	IsByService bool // the service is enabled, and has taken it

	Obstacle error // why the service or cron has not got what it needs
	Failure  error // of the service
}

// A CheckError means that [Init] has taken no backup, because the check of the configuration has failed. If Err is
// [config.Problems], the display has shown them.
type CheckError struct{ Err error }

func (e CheckError) Error() string { return e.Err.Error() }
func (e CheckError) Unwrap() error { return e.Err }

var errMemberDown = errors.New("backups are taken, but not every member answers: see the warning above")

// startBackups checks the configuration, has a backup taken with it, and checks whether a restore would work. If a
// service is installed, it takes the backup, which proves that it works.
func (r *initRun) startBackups(ctx context.Context) error {
	if err := r.createServiceDirs(); err != nil {
		return err
	}

	// Readiness needs a backup, so it is checked later.
	checked, err := Check(ctx, r.session, CheckRequest{File: r.File, Depth: CheckConnections, IsBrief: r.IsBrief}, nil)
	if err != nil {
		return CheckError{err}
	}
	r.display.ShowCheck(checked)
	if checked.StopsBackups() {
		return CheckError{checked.Problems}
	}
	if err := r.protectEarlierBackups(ctx); err != nil {
		return err
	}

	b, err := r.takeFirstBackup(ctx)
	if b.ID == "" {
		return err
	}
	r.display.ShowBackup(r.Name, b)
	r.result.Backup, r.result.HasChanged = b, r.result.HasChanged || !b.IsEarlier

	r.result.Unresolved = r.setUpReadiness(ctx)
	if len(checked.Problems) > 0 {
		r.result.Unresolved = cmp.Or(r.result.Unresolved, errMemberDown)
	}
	return cmp.Or(context.Cause(ctx), err)
}

// takeFirstBackup prepares the service or cron, and returns a backup. Without one, its ID is empty. It takes none if
// nothing has changed since the last one.
func (r *initRun) takeFirstBackup(ctx context.Context) (b FirstBackup, err error) {
	service := ServiceFor(r.File)
	if r.Cron {
		service = nil
	}

	hasShared := false
	if r.Cron || service != nil || r.ShareSecrets {
		hasShared, b.Obstacle = r.shareWith(ctx, service)
	}
	usesService := service != nil && b.Obstacle == nil

	c, err := r.open() // with what was shared
	if err != nil {
		return b, err
	}
	repo, err := c.Repository(ctx)
	if err != nil {
		return b, err
	}

	if !r.Cron && service == nil {
		r.result.ShellVariables = findShellVariables(ctx, c.Config, c.Settings)
	}

	needsStart := usesService && !service.IsWorking(ctx, c.Config, c.Settings)
	if !hasShared && !needsStart {
		b.ID = findCurrentBackup(ctx, c.Config, repo)
	}
	if b.ID != "" {
		b.IsEarlier, b.IsByService = true, usesService
		_, err = reloadService(ctx, r.File) // it may have started before the last edit
		return b, err
	}

	if usesService {
		r.narrate("starting the service, and waiting up to %s for its backup; journalctl -fu requorum shows its log",
			c.Settings.Schedules.Deadline)
		b.Result, b.Failure = service.BackUp(ctx, c.Config, c.Settings, repo)
		b.IsByService = b.ID != ""
	}
	if ctx.Err() != nil {
		return FirstBackup{}, context.Cause(ctx)
	}
	if b.IsByService {
		return b, nil
	}

	defer c.Reporter().Close()
	b.Result, err = c.Take(ctx, repo, cluster.BackupRequest{}, c.Reporter())
	return b, err
}

// createServiceDirs creates the directories of an installed service, before a command of root would.
func (r *initRun) createServiceDirs() error {
	service := ServiceFor(r.File)
	if cfg, err := r.Load(); err == nil && service != nil { // else the check lists the mistakes
		return service.CreateDirs(cfg, cfg.Clusters[r.Name])
	}
	return nil
}

// shareWith gives the service, or else cron or a new shell, what it lacks. Secrets need the consent of the operator.
func (r *initRun) shareWith(ctx context.Context, service *Service) (hasChanged bool, _ error) {
	c, err := r.open()
	if err != nil {
		return false, err
	}

	receiver := "a new shell"
	if service != nil {
		receiver = "the service (user " + serviceUser + ")"
	} else if r.Cron {
		receiver = "cron"
	}
	confirm := func(secrets []string) error { return r.ask.ShareSecrets(ctx, receiver, secrets) }
	got, err := share(ctx, c.Config, c.Settings, service, c.StoredFiles(), confirm)
	if len(got.variables) > 0 {
		r.narrate("saved %s in %s", strings.Join(got.variables, ", "), config.EnvironmentFile(r.File))
	}
	return got.isAny, err
}

package setup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/requorum/requorum/backup"
	"github.com/requorum/requorum/cluster"
	"github.com/requorum/requorum/cluster/exitcode"
	"github.com/requorum/requorum/cmd/requorum/internal/backups"
	"github.com/requorum/requorum/cmd/requorum/internal/cli"
	"github.com/requorum/requorum/cmd/requorum/internal/wiring"
	"github.com/requorum/requorum/config"
	"github.com/requorum/requorum/setup"
)

// firstBackup checks the configuration, has a backup taken with it, and prints what to do next. If a service is
// installed, it takes the backup, which proves that it works.
func firstBackup(ctx context.Context, env *wiring.Env, result initialized, f initFlags) error {
	if err := createServiceDirs(env, result.Cluster); err != nil {
		return err
	}
	checked := checkNewConfig(ctx, env)
	if checked != nil && !errors.Is(checked, errMemberAway) {
		env.PrintNote("resolve that, then: %s", repeatInit(env.App, result.Cluster, f))
		return checked
	}
	if err := protectAdopted(ctx, env, result.Cluster); err != nil {
		return err
	}

	b, err := startBackups(ctx, env, result.Cluster, f)
	if b.ID == "" {
		return err
	}
	b.print(env, result.Cluster)
	result.Backup, result.Service = b.ID, b.isByService
	result.Changed = result.Changed || !b.isEarlier

	end := ending{initialized: result, flags: f, isUnfinished: b.obstacle != nil || b.failure != nil}
	left := cmp.Or(setUpReadiness(ctx, env, &end), checked)
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	if err == nil && (b.failure != nil || left != nil) {
		err = cli.CodeError{Code: exitcode.Partly}
	}

	if !env.JSON() && !env.IsRemedy {
		end.print(env.App)
	}
	if left != nil {
		fmt.Fprintf(env.Prose(env.Err), "warning: %v\n", left) // also with --quiet
	}
	if env.JSON() {
		return env.PrintResult(end.initialized, err)
	}
	return err
}

// narrate prints a note that needs no action, unless the command is a step of a repair.
func narrate(env *wiring.Env, format string, args ...any) {
	if !env.IsRemedy || env.IsDetailed() {
		env.PrintNote(format, args...)
	}
}

// A proof is the backup that shows that a set-up works.
type proof struct {
	backup.Result
	isEarlier   bool // it existed before, and only its ID is set
	isByService bool

	obstacle error // why the service or cron has not got what it needs
	failure  error // of the service
}

// startBackups prepares the service or cron, and returns a backup. Without one, its ID is empty. It takes none if
// nothing has changed since the last one.
func startBackups(ctx context.Context, env *wiring.Env, name string, f initFlags) (p proof, err error) {
	service := setup.ServiceFor(env.ConfigFile)
	if f.cron {
		service = nil
	}

	hasHandedOver := false
	if f.cron || service != nil {
		hasHandedOver, p.obstacle = handOver(ctx, env, name, service, f)
	}
	usesService := service != nil && p.obstacle == nil

	t, err := env.Target(name) // with what was handed over
	if err != nil {
		return p, err
	}
	repo, err := t.Repository(ctx)
	if err != nil {
		return p, err
	}

	needsStart := usesService && !service.IsWorking(ctx, t.Config, t.Settings)
	if !hasHandedOver && !needsStart {
		p.ID = setup.FindCurrentBackup(ctx, t.Config, repo)
	}
	if p.ID != "" {
		p.isEarlier, p.isByService = true, usesService
		_, err = setup.ReloadService(ctx, env.ConfigFile) // it may have started before the last edit
		return p, err
	}

	if usesService {
		narrate(env, "starting the service, and waiting up to %s for its backup; journalctl -fu requorum shows its log",
			t.Settings.Schedules.Deadline)
		p.Result, p.failure = service.BackUp(ctx, t.Config, t.Settings, repo)
		p.isByService = p.ID != ""
	}
	if ctx.Err() != nil {
		return proof{}, context.Cause(ctx)
	}
	if p.isByService {
		return p, nil
	}

	defer env.Reporter.Close()
	p.Result, err = t.Take(ctx, repo, cluster.TakeFlags{}, env.Reporter)
	return p, err
}

// print shows the backup, and whether further ones will be taken.
func (p proof) print(env *wiring.Env, name string) {
	switch {
	case env.JSON():
	case env.IsRemedy && p.isByService && p.failure == nil:
		env.PrintNote("  ok  the service runs, and has taken backup %s", p.ID)
		return
	case p.isEarlier:
		fmt.Fprintf(env.Out, "%s: the configuration has not changed since backup %s\n", name, p.ID)
	default:
		_ = backups.PrintBackup(env.App, p.Result, nil) // which returns only the given error
	}

	switch {
	case p.isByService && p.isEarlier:
		env.PrintNote("the service runs, and is enabled")
	case p.isByService && p.failure != nil:
		env.PrintNote("warning: the service runs, but its backup is not complete: %v", p.failure)
	case p.isByService:
		env.PrintNote("the service has taken this backup, and is enabled")
	case p.failure != nil:
		env.PrintNote("warning: the service has failed, so no further backups are taken: %v\nIts log: journalctl -u "+
			"requorum. Of the variables of this shell, it has only those in /etc/requorum/environment.", p.failure)
	case p.obstacle != nil:
		env.PrintNote("warning: no further backups are set up: %v", p.obstacle)
	}
}

// createServiceDirs creates the directories of an installed service, before a command of root would.
func createServiceDirs(env *wiring.Env, name string) error {
	service := setup.ServiceFor(env.ConfigFile)
	if cfg, err := env.Load(); err == nil && service != nil { // else the next command lists the mistakes
		return service.CreateDirs(cfg, cfg.Clusters[name])
	}
	return nil
}

// handOver gives the service, or cron if service is nil, what it lacks. It names each secret, and asks first.
func handOver(ctx context.Context, env *wiring.Env, name string, service *setup.Service,
	f initFlags) (hasChanged bool, _ error) {
	t, err := env.Target(name)
	if err != nil {
		return false, err
	}

	confirm := func(receiver string, secrets []string) error {
		if env.IsRemedy && f.shareSecrets { // repair has named them in its question
			return nil
		}
		fmt.Fprintf(env.Prose(env.Err), "%s needs:\n  %s\n", receiver, strings.Join(secrets, "\n  ")) // also with --quiet
		if f.shareSecrets {
			return nil
		}
		return askToShare(ctx, env.App, receiver)
	}

	handed, err := setup.HandOver(ctx, t.Config, t.Settings, service, t.StoredFiles(), confirm)
	if len(handed.Variables) > 0 {
		narrate(env, "saved %s in %s", strings.Join(handed.Variables, ", "), config.EnvironmentFile(env.ConfigFile))
	}
	return handed.IsAny, err
}

// askToShare returns an error unless a person agrees that the receiver gets the secrets.
func askToShare(ctx context.Context, a *cli.App, receiver string) error {
	if !cli.IsTerminal(a.In) {
		return fmt.Errorf("%s needs secrets, and there is no terminal to ask on, so none was saved: give --share-secrets",
			receiver)
	}
	agrees, err := askYes(ctx, a, "Share them?")
	if err == nil && !agrees {
		err = fmt.Errorf("%s needs secrets that you have not shared", receiver)
	}
	return err
}

// askYes reports whether a person answers a question with yes.
func askYes(ctx context.Context, a *cli.App, question string) (bool, error) {
	answer, err := a.Ask(ctx, question+" [yes/no] ")
	return strings.EqualFold(answer, "yes") || strings.EqualFold(answer, "y"), err
}

// checkNewConfig runs config check. With -o json, its output goes to stderr, because stdout has the result of init.
func checkNewConfig(ctx context.Context, env *wiring.Env) error {
	out, output := env.Out, env.Output
	if env.JSON() {
		env.Out, env.Output = env.Err, "table"
	}
	defer func() { env.Out, env.Output = out, output }()
	return checkConfigTo(ctx, env, depthConnections) // readiness needs a backup
}

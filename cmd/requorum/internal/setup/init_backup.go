package setup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/requorum/requorum/backup"
	"github.com/requorum/requorum/cmd/requorum/internal/backups"
	"github.com/requorum/requorum/cmd/requorum/internal/cli"
	"github.com/requorum/requorum/cmd/requorum/internal/wiring"
	"github.com/requorum/requorum/internal/app/config"
	"github.com/requorum/requorum/internal/app/setup"
	"github.com/requorum/requorum/internal/text/advice"
)

// firstBackup checks the new configuration, has a backup taken with it, and prints what to do next. If a service is
// installed, it takes the backup, which proves that it works.
func firstBackup(ctx context.Context, env *wiring.Env, result initialized, f initFlags) error {
	service := setup.ServiceFor(env.ConfigFile)
	if err := createServiceDirs(env, result.Cluster); err != nil {
		return err
	}
	checked := checkNewConfig(ctx, env)
	if checked != nil && !errors.Is(checked, errMemberAway) {
		next := fmt.Sprintf("%sconfig check && %[1]sbackup %s", env.CommandPrefix(), result.Cluster)
		if canContinueInit(env, result.Cluster, f) {
			next = repeatInit(env.App, result.Cluster, f)
		}
		env.PrintNote("correct %s, then: %s", env.ConfigFile, next)
		return checked
	}
	noteOtherBackups(ctx, env, result.Cluster, f.Stores)

	var taken backup.Result
	var err, obstacle, failure error
	switch {
	case f.cron:
		obstacle = handOver(ctx, env, result.Cluster, nil, f)
	case service != nil:
		if obstacle = handOver(ctx, env, result.Cluster, service, f); obstacle == nil {
			taken, failure = backUpByService(ctx, env, result.Cluster, service)
		}
	}
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	if result.Service = taken.ID != ""; !result.Service {
		if taken, err = backUpHere(ctx, env, result.Cluster); taken.ID == "" {
			return err
		}
	}
	result.Backup = taken.ID
	if !env.JSON() {
		_ = backups.PrintBackup(env.App, taken, nil) // which returns only the given error
	}
	switch {
	case result.Service && failure != nil:
		env.PrintNote("warning: the service runs, but its backup is not complete: %v", failure)
	case result.Service:
		env.PrintNote("the service has taken this backup, and is enabled")
	case failure != nil:
		env.PrintNote("warning: the service has failed, so no further backups are taken: %v\nIts log: journalctl -u "+
			"requorum. It reads variables, such as HTTPS_PROXY, from /etc/requorum/environment.", failure)
	case obstacle != nil:
		env.PrintNote("warning: no further backups are set up: %v", obstacle)
	}
	left := cmp.Or(setUpReadiness(ctx, env, &result, f), checked)
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	if err == nil && (failure != nil || left != nil) {
		err = cli.CodeError{Code: cli.ExitPartly}
	}
	if !env.JSON() {
		printNextSteps(env.App, result, f, obstacle != nil || failure != nil)
	}
	if left != nil {
		fmt.Fprintf(env.Prose(env.Err), "warning: %v\n", left) // also with --quiet
	}
	if env.JSON() {
		return env.PrintResult(result, err)
	}
	return err
}

// createServiceDirs creates the directories of an installed service, before a command of root would.
func createServiceDirs(env *wiring.Env, name string) error {
	service := setup.ServiceFor(env.ConfigFile)
	if cfg, err := env.Load(); err == nil && service != nil { // else the next command lists the mistakes
		return service.CreateDirs(cfg, cfg.Clusters[name])
	}
	return nil
}

func backUpHere(ctx context.Context, env *wiring.Env, name string) (backup.Result, error) {
	t, err := env.Target(name)
	if err != nil {
		return backup.Result{}, err
	}
	repo, err := t.Repository(ctx)
	if err != nil {
		return backup.Result{}, err
	}
	defer env.Reporter.Close()
	return t.Take(ctx, repo, wiring.TakeFlags{}, env.Reporter)
}

// backUpByService starts the service, and returns its backup. A backup that is not complete comes with an error.
func backUpByService(ctx context.Context, env *wiring.Env, name string, service *setup.Service) (backup.Result, error) {
	t, err := env.Target(name)
	if err != nil {
		return backup.Result{}, err
	}
	repo, err := t.Repository(ctx)
	if err != nil {
		return backup.Result{}, err
	}
	env.PrintNote("starting the service, and waiting for its backup")
	return service.BackUp(ctx, t.Config, t.Cluster, repo)
}

// handOver gives the service, or cron if service is nil, what it lacks. It names each secret, and asks first.
func handOver(ctx context.Context, env *wiring.Env, name string, service *setup.Service, f initFlags) error {
	t, err := env.Target(name)
	if err != nil {
		return err
	}
	confirm := func(receiver string, secrets []string) error {
		fmt.Fprintf(env.Prose(env.Err), "%s needs:\n  %s\n", receiver, strings.Join(secrets, "\n  ")) // also with --quiet
		if f.shareSecrets {
			return nil
		}
		return askToShare(ctx, env.App, receiver)
	}
	return setup.HandOver(ctx, t.Config, t.Cluster, service, t.StoredFiles(), confirm)
}

// askToShare returns an error unless a person agrees that the receiver gets the secrets.
func askToShare(ctx context.Context, a *cli.App, receiver string) error {
	if !cli.IsTerminal(a.In) {
		return fmt.Errorf("%s needs secrets, and there is no terminal to ask on: give --share-secrets", receiver)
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

// repeatInit returns the command that continues this init.
func repeatInit(a *cli.App, name string, f initFlags) string {
	command := a.CommandPrefix() + "init " + name
	if f.cron {
		command += " --cron"
	}
	if f.dailyCheck {
		command += " --daily-check"
	}
	if f.shareSecrets || !cli.IsTerminal(a.In) && (f.cron || setup.ServiceFor(a.ConfigFile) != nil) {
		command += " --share-secrets"
	}
	return command
}

// printNextSteps prints the commands that a person probably wants now. isUnfinished means that the service or cron
// still lacks something.
func printNextSteps(a *cli.App, result initialized, f initFlags, isUnfinished bool) {
	a.PrintNote("\nNext:")
	if !result.Restore && result.Distribution == "" {
		a.PrintNote("  complete members in %s, or repair what the warnings name and repeat init: a restore needs them",
			a.ConfigFile)
	}
	command := a.CommandPrefix()
	next := [][2]string{
		{command + "restore " + result.Cluster + " --plan", "show what a restore would do"},
		{command + "drill " + result.Cluster, "rehearse a restore; schedules.drill repeats it"},
	}
	switch {
	case isUnfinished:
		next = append(next, [2]string{repeatInit(a, result.Cluster, f), "finish the set-up"})
	case f.cron:
		next = append(next, [2]string{"crontab -e", "add these lines:"})
	case !result.Service:
		next = append(next, [2]string{command + "serve", "take a backup every hour: run it as a service"})
	case result.Restore && !result.Timer:
		next = append(next, [2]string{command + "init " + result.Cluster + " --daily-check",
			"check daily whether a restore would work"})
	}
	for _, n := range next {
		a.PrintNote("  %-*s  # %s", max(len(next[0][0]), len(next[len(next)-1][0])), n[0], n[1])
	}
	if f.cron && !isUnfinished {
		fmt.Fprintln(a.Out, setup.Crontab(a.ConfigFile, result.Cluster)) // no prose, whose long lines are broken
	}
}

// noteOtherBackups names the clusters in the stores that the new configuration lacks, such as that of earlier backups
// by flags. urls are the stores, if flags or an answer have named them.
func noteOtherBackups(ctx context.Context, env *wiring.Env, name string, urls []string) {
	cfg, err := env.Load()
	if err != nil || cfg.Clusters[name] == nil || len(urls) == 0 {
		return
	}

	paths, _ := setup.StoredPaths(ctx, cfg, cfg.Clusters[name]) // this is only a hint
	others := slices.DeleteFunc(paths, func(path string) bool {
		return slices.ContainsFunc(cfg.Sorted(), func(cl *config.Cluster) bool { return cl.Path == path })
	})
	if len(others) == 0 {
		return
	}

	list := advice.RunGlobal("list").With(advice.Each("--store", urls...)...)
	env.PrintNote("the store also has backups of %s, which this configuration neither lists nor deletes. To see "+
		"them:\n  %s", strings.Join(others, ", "), list)
}

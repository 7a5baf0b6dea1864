package setup

import (
	"fmt"
	"path/filepath"

	"github.com/requorum/requorum/cmd/requorum/internal/cli"
	"github.com/requorum/requorum/config"
	"github.com/requorum/requorum/setup"
)

// This file has the last lines of init.

// An ending is how far init has come.
type ending struct {
	initialized
	flags initFlags

	isUnfinished  bool // the service or cron still lacks something
	hasTriedTimer bool
	isReady       bool // a restore would work
	canDecrypt    bool
}

func canDecrypt(cl *config.Cluster) bool { return len(cl.Recipients) == 0 || cl.IdentityFile != "" }

// A nextStep is a command with its purpose.
type nextStep struct{ command, purpose string }

// nextSteps returns the commands that a person probably wants now. The first one works on a healthy cluster, and the
// last one matters most.
func (e ending) nextSteps(a *cli.App) []nextStep {
	program := a.CommandPrefix()
	steps := []nextStep{{program + "drill " + e.Cluster, "rehearse a restore"}}
	if !e.canDecrypt {
		steps[0] = nextStep{program + "list " + e.Cluster, "show the backups"}
	}

	switch {
	case e.isUnfinished:
		return append(steps, nextStep{repeatInit(a, e.Cluster, e.flags), "finish the set-up"})
	case e.flags.cron:
		return append(steps, nextStep{"crontab -e", "add these lines:"})
	case !e.Service:
		return append(steps, nextStep{program + "serve", "keep it running: it backs up hourly and saves new writes"})
	case e.Restore && !e.hasTriedTimer:
		return append(steps, nextStep{program + "init " + e.Cluster + " --daily-check",
			"check daily whether a restore would work"})
	}
	return steps
}

// describeRestore returns which kind of restore will work, or "" if a warning says that none does.
func (e ending) describeRestore(a *cli.App) string {
	program, withKey := a.CommandPrefix(), ""
	if !e.canDecrypt {
		withKey = " It needs the key of a recipient, which is not configured here."
	}

	switch {
	case e.Distribution != "":
		return fmt.Sprintf("In an outage, %s restores etcd itself: `%srestore %s` names the steps.%s", e.Distribution,
			program, e.Cluster, withKey)
	case !e.Restore:
		return fmt.Sprintf("In an outage, the members must be restored by a command on each: begin with "+
			"`%srestore %s --data-dir DIR`.%s\nFor a restore by one command, complete members in %s, or remove the causes of "+
			"the warnings and run `%s`.\nOn other machines, `ssh USER@HOST` must work without a prompt, as root or with "+
			"sudo: `ssh-copy-id` installs your key, and --ssh-user names the user.", program, e.Cluster, withKey,
			a.ConfigFile, repeatInit(a, e.Cluster, e.flags))
	case e.isReady:
		where := "on this machine"
		if !filepath.IsAbs(a.ConfigFile) {
			where += ", in this directory"
		}

		repair := program + "repair"
		if len(a.ReadableConfig().Clusters) > 1 {
			repair += " " + e.Cluster
		}
		return fmt.Sprintf("In an outage, run `%s` %s.%s", repair, where, withKey)
	}
	return ""
}

func (e ending) print(a *cli.App) {
	steps, width := e.nextSteps(a), 0
	if !a.IsDetailed() {
		steps = steps[len(steps)-1:]
	}
	for _, step := range steps {
		width = max(width, len(step.command))
	}

	a.PrintNote("\nNext:")
	for _, step := range steps {
		a.PrintNote("  %-*s  # %s", width, step.command, step.purpose)
	}
	switch {
	case e.isUnfinished:
	case e.flags.cron:
		fmt.Fprintln(a.Out, setup.Crontab(a.ConfigFile, e.Cluster)) // no prose, whose long lines are broken
	case !e.Service:
		a.PrintNote("`requorum help serve` shows how to start it at boot.")
	}

	if restore := e.describeRestore(a); restore != "" {
		a.PrintNote("\n%s", restore)
	}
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

	hasReceiver := f.cron || setup.ServiceFor(a.ConfigFile) != nil
	cannotAsk := hasReceiver && !cli.IsTerminal(a.In)
	if f.shareSecrets || cannotAsk {
		command += " --share-secrets"
	}
	return command
}

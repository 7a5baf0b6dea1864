package setup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"strings"

	"github.com/requorum/requorum/cluster/exitcode"
	"github.com/requorum/requorum/cmd/requorum/internal/cli"
	"github.com/requorum/requorum/config"
	"github.com/requorum/requorum/internal/kube"
	"github.com/requorum/requorum/service"
	"github.com/requorum/requorum/setup"
)

// initialized is the JSON contract of init.
type initialized struct {
	File    string `json:"file"`
	KeyFile string `json:"key_file,omitempty"`
	Signer  string `json:"signer"`
	Cluster string `json:"cluster"`
	Backup  string `json:"backup"`
	Restore bool   `json:"restore"` // the file names all members, so that a restore can be planned
	Service bool   `json:"service"` // the service is enabled, and works
	Timer   bool   `json:"timer"`   // the daily check is enabled
	Changed bool   `json:"changed"` // false if everything was set up before

	Distribution kube.Distribution `json:"distribution,omitempty"` // that restores the cluster
}

// An initReport prints the last lines of init.
type initReport struct {
	setup.InitResult
	app   *cli.App
	flags initFlags
	mode  setup.InitMode
}

// print prints the result, and returns the error that the command ends with. err is the error of [setup.Init].
func (r initReport) print(ctx context.Context, err error) error {
	if failed, isOfCheck := errors.AsType[setup.CheckError](err); isOfCheck {
		r.app.PrintNote("resolve that, then: %s", r.repeat())
		if errors.As(err, new(config.Problems)) { // they are printed
			return cli.CodeError{Code: exitcode.Usage}
		}
		return failed.Err
	}
	if r.IsDown {
		return r.printOutage()
	}

	r.printDailyCheck()
	if r.Backup.ID == "" || ctx.Err() != nil {
		return cmp.Or(err, context.Cause(ctx))
	}
	if err == nil && (r.Backup.Failure != nil || r.Unresolved != nil) {
		err = cli.CodeError{Code: exitcode.Partly}
	}

	if !r.app.JSON() && !r.flags.isRemedy {
		r.printNext()
	}
	if r.Unresolved != nil {
		fmt.Fprintf(r.app.Prose(r.app.Err), "warning: %v\n", r.Unresolved) // also with --quiet
	}
	return r.printJSON(err)
}

// printJSON prints the result if the output is JSON. It returns the error that the command ends with.
func (r initReport) printJSON(err error) error {
	if !r.app.JSON() {
		return err
	}
	return r.app.PrintResult(initialized{File: r.app.ConfigFile, KeyFile: r.KeyFile, Signer: string(r.Signer),
		Cluster: r.Cluster, Backup: r.Backup.ID, Restore: r.HasMembers, Service: r.Backup.IsByService,
		Timer: r.DailyCheck.IsComplete, Changed: r.HasChanged, Distribution: r.Distribution}, err)
}

// printOutage prints how to continue with a cluster that does not serve.
func (r initReport) printOutage() error {
	a := r.app
	if r.mode == setup.InitAgain {
		if !a.JSON() {
			fmt.Fprintf(a.Out, "%s has its members now. Next: %srepair %[1]s\n", r.Cluster, a.CommandPrefix())
		}
		return r.printJSON(nil)
	}

	next := "Next:"
	if !r.HasMembers && r.Distribution == "" {
		next = "Complete the members in " + a.ConfigFile + ", as its comment says. Then:"
	}
	a.PrintNote("etcd does not serve here, so no backup was taken. %s %srepair %s", next, a.CommandPrefix(), r.Cluster)
	if r.flags.cron || setup.ServiceFor(a.ConfigFile) != nil {
		a.PrintNote("Afterwards: %s", r.repeat())
	}
	return r.printJSON(cli.CodeError{Code: exitcode.Partly})
}

func (r initReport) printDailyCheck() {
	switch {
	case !r.DailyCheck.IsEnabled:
	case r.flags.isRemedy:
		r.app.PrintNote("  ok  the daily check is enabled")
	default:
		r.app.PrintNote("the daily check is enabled")
	}
	if r.DailyCheck.LacksObjective {
		r.app.PrintNote("For an alert when it stops, add `readiness_age: %s` to the objectives of %s in %s.",
			setup.TimerAge, r.Cluster, r.app.ConfigFile)
	}
}

// isUnfinished reports whether the service or cron still lacks something.
func (r initReport) isUnfinished() bool { return r.Backup.Obstacle != nil || r.Backup.Failure != nil }

// A nextStep is a command with its purpose.
type nextStep struct{ command, purpose string }

// nextSteps returns the commands that the operator probably wants now. The first one works on a healthy cluster, and
// the last one matters most.
func (r initReport) nextSteps() []nextStep {
	program := r.app.CommandPrefix()
	steps := []nextStep{{program + "drill " + r.Cluster, "rehearse a restore"}}
	if !r.CanDecrypt {
		steps[0] = nextStep{program + "list " + r.Cluster, "show the backups"}
	}

	switch {
	case r.isUnfinished():
		return append(steps, nextStep{r.repeat(), "finish the set-up"})
	case r.flags.cron:
		return append(steps, nextStep{"crontab -e", "add these lines:"})
	case !r.Backup.IsByService:
		return append(steps, nextStep{program + "serve", "keep it running: it backs up hourly and captures changes"})
	case r.HasMembers && !r.DailyCheck.WasTried:
		return append(steps, nextStep{program + "init " + r.Cluster + " --daily-check",
			"check daily whether a restore would work"})
	}
	return steps
}

// describeRestore returns which kind of restore will work, or "" if a warning says that none does.
func (r initReport) describeRestore() string {
	program, withKey := r.app.CommandPrefix(), ""
	if !r.CanDecrypt {
		withKey = " It needs the key of a recipient, which is not configured here."
	}

	switch {
	case r.Distribution != "":
		return fmt.Sprintf("In an outage, %s restores etcd itself: `%srestore %s` names the steps.%s", r.Distribution,
			program, r.Cluster, withKey)
	case !r.HasMembers:
		return fmt.Sprintf("In an outage, the members must be restored by a command on each: begin with "+
			"`%srestore %s --data-dir DIR`.%s\nFor a restore by one command, complete members in %s, or remove the causes of "+
			"the warnings and run `%s`.\nOn other machines, `ssh USER@HOST` must work without a prompt, as root or with "+
			"sudo: `ssh-copy-id` installs your key, and --ssh-user names the user.", program, r.Cluster, withKey,
			r.app.ConfigFile, r.repeat())
	case r.IsReady:
		where := "on this machine"
		if !filepath.IsAbs(r.app.ConfigFile) {
			where += ", in this directory"
		}

		repair := program + "repair"
		if len(r.app.ReadableConfig().Clusters) > 1 {
			repair += " " + r.Cluster
		}
		return fmt.Sprintf("In an outage, run `%s` %s.%s", repair, where, withKey)
	}
	return ""
}

func (r initReport) printNext() {
	steps, width := r.nextSteps(), 0
	if !r.app.IsDetailed() {
		steps = steps[len(steps)-1:]
	}
	for _, step := range steps {
		width = max(width, len(step.command))
	}

	r.app.PrintNote("\nNext:")
	for _, step := range steps {
		r.app.PrintNote("  %-*s  # %s", width, step.command, step.purpose)
	}
	switch {
	case r.isUnfinished():
	case r.flags.cron:
		fmt.Fprintln(r.app.Out, setup.Crontab(r.app.ConfigFile, r.Cluster)) // no prose, whose long lines are broken
	case !r.Backup.IsByService:
		r.app.PrintNote("`requorum help serve` shows how to start it at boot.")
	}

	if restore := r.describeRestore(); restore != "" {
		r.app.PrintNote("\n%s", restore)
	}
	if len(r.ShellVariables) > 0 {
		r.app.PrintNote("A new shell lacks the credentials of the store, and cannot restore: write %s into %s, or run "+
			"`%sinit %s --share-secrets`.", strings.Join(r.ShellVariables, " and "),
			config.EnvironmentFile(r.app.ConfigFile), r.app.CommandPrefix(), r.Cluster)
	}
	if !r.flags.cron { // cron mails its errors
		notices := service.FindNotices(r.app.ReadableConfig())
		notices.Reload = "" // init has just asked for that
		for _, line := range notices.Lines() {
			r.app.PrintNote("%s", line)
		}
	}
}

// repeat returns the command that continues this init.
func (r initReport) repeat() string {
	command := r.app.CommandPrefix() + "init " + r.Cluster
	if r.flags.cron {
		command += " --cron"
	}
	if r.flags.dailyCheck {
		command += " --daily-check"
	}

	hasReceiver := r.flags.cron || setup.ServiceFor(r.app.ConfigFile) != nil
	cannotAsk := hasReceiver && !cli.IsTerminal(r.app.In)
	if r.flags.shareSecrets || cannotAsk {
		command += " --share-secrets"
	}
	return command
}

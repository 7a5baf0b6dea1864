package setup

import (
	"context"
	"fmt"
	"strings"

	"github.com/requorum/requorum/cluster/names"
	"github.com/requorum/requorum/cmd/requorum/internal/backups"
	"github.com/requorum/requorum/cmd/requorum/internal/cli"
	"github.com/requorum/requorum/cmd/requorum/internal/wiring"
	"github.com/requorum/requorum/internal/message"
	"github.com/requorum/requorum/setup"
)

// initTerminal is the [setup.InitQuestions] and the [setup.InitDisplay] of the command.
type initTerminal struct {
	readinessTerminal
	flags initFlags
}

func (t initTerminal) ChooseStorage(ctx context.Context, r *setup.InitRequest) error {
	if len(r.Stores) == 0 {
		answer, err := t.Ask(ctx, "Where to store backups? Best on another machine.\nDirectory or s3://BUCKET/PREFIX: ")
		if err != nil {
			return err
		}
		if answer == "" {
			return message.Usage("nothing was written: init needs a place for backups")
		}
		r.Stores = []string{answer}
	}

	if !r.ChoosesEncryption() {
		answer, err := t.Ask(ctx, "Backups contain all secrets in etcd. Encrypt them with a new key? [Y/n] ")
		if err != nil {
			return err
		}
		r.Unencrypted = strings.HasPrefix(strings.ToLower(answer), "n")
		r.Encrypt = !r.Unencrypted
	}
	return r.CompleteURLs()
}

func (t initTerminal) ChooseName(ctx context.Context, stored []names.StoredName) (string, error) {
	if !cli.IsTerminal(t.In) {
		return "", wiring.RefuseNameless(t.Env, stored)
	}

	question := "The store has backups of:\n"
	for _, n := range stored {
		question += fmt.Sprintf("  %s: %s\n", message.SafeLine(n.Path), n.Describe(cli.Now()))
	}
	question += "If one of them is this etcd, type its name: under a second name, a restore can miss the newest writes.\n"
	return t.Ask(ctx, question+"That name, or a new one: ")
}

// ShareSecrets names each secret. --share-secrets answers the question.
func (t initTerminal) ShareSecrets(ctx context.Context, receiver string, secrets []string) error {
	if t.flags.isRemedy && t.flags.shareSecrets { // repair has named them in its question
		return nil
	}
	fmt.Fprintf(t.Prose(t.Err), "%s needs:\n  %s\n", receiver, strings.Join(secrets, "\n  ")) // also with --quiet
	if t.flags.shareSecrets {
		return nil
	}
	if !cli.IsTerminal(t.In) {
		return fmt.Errorf("%s needs secrets, and there is no terminal to ask on, so none was saved: give --share-secrets",
			receiver)
	}

	agrees, err := askYes(ctx, t.App, "Share them?")
	if err == nil && !agrees {
		err = fmt.Errorf("%s needs secrets that you have not shared", receiver)
	}
	return err
}

func (t initTerminal) Confirm(ctx context.Context, q setup.Question) (bool, error) {
	return askYes(ctx, t.App, map[setup.Question]string{
		setup.SwitchToCron: "With cron, a restore can lose up to an hour of writes.\n" +
			"Only \"requorum serve\" captures the changes between backups.\nUse cron anyway?",
		setup.EnableDailyCheck: "Check daily whether a restore would work? A timer then logs in on the members as root " +
			"does.",
	}[q])
}

func (t initTerminal) ShowMembers(text string) { fmt.Fprint(t.Err, text) }

func (t initTerminal) ShowCheck(r setup.CheckResult) {
	out := t.Out
	if t.JSON() { // stdout has the result of init
		out = t.Err
	}

	switch {
	case r.StopsBackups():
		printProblems(t.App, t.ConfigFile, r.Problems)
	case len(r.Problems) > 0:
		t.PrintNote("warning: %v", r.Problems)
	case t.IsDetailed():
		fmt.Fprintf(out, "%s: ok, %s\n", t.ConfigFile, describePassed(r.Config, setup.CheckConnections))
	}
}

// ShowBackup also shows whether further backups will be taken.
func (t initTerminal) ShowBackup(name string, b setup.FirstBackup) {
	switch {
	case t.JSON():
	case t.flags.isRemedy && b.IsByService && b.Failure == nil:
		t.PrintNote("  ok  the service runs, and has taken backup %s", b.ID)
		return
	case b.IsEarlier:
		fmt.Fprintf(t.Out, "%s: the configuration has not changed since backup %s\n", name, b.ID)
	default:
		_ = backups.PrintBackup(t.App, b.Result, nil) // which returns only the given error
	}

	switch {
	case b.IsByService && b.IsEarlier:
		t.PrintNote("the service runs, and is enabled")
	case b.IsByService && b.Failure != nil:
		t.PrintNote("warning: the service runs, but its backup is not complete: %v", b.Failure)
	case b.IsByService:
		t.PrintNote("the service has taken this backup, and is enabled")
	case b.Failure != nil:
		t.PrintNote("warning: the service has failed, so no further backups are taken: %v\nIts log: journalctl -u "+
			"requorum. Of the variables of this shell, it has only those in /etc/requorum/environment.", b.Failure)
	case b.Obstacle != nil:
		t.PrintNote("warning: no further backups are set up: %v", b.Obstacle)
	}
}

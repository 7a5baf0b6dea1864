package repair

import (
	"context"
	"fmt"

	"github.com/requorum/requorum/cluster"
	"github.com/requorum/requorum/cmd/requorum/internal/cli"
	"github.com/requorum/requorum/cmd/requorum/internal/wiring"
	"github.com/requorum/requorum/internal/diagnosis"
	"github.com/requorum/requorum/internal/message"
)

// console is the [repair.Console] of the command.
type console struct{ run *repairRun }

func (c console) Say(format string, args ...any)   { c.run.say(format, args...) }
func (c console) ShowRemedy(cause diagnosis.Cause) { c.run.showRemedy(cause) }
func (c console) CanAnswer() bool                  { return cli.IsTerminal(c.run.env.In) }
func (c console) HungUp() error                    { return c.run.env.HungUp() }

// questions is the [repair.Operator] at a terminal.
type questions struct{ run *repairRun }

func (q questions) ConfirmConfig(ctx context.Context, text []byte) (bool, error) {
	fmt.Fprintf(q.run.env.Err, "%s\n", text)
	return q.AskWhether(ctx, "the commands, files and addresses in this configuration are yours")
}

func (q questions) ConfirmRemedy(ctx context.Context) (isConfirmed bool, err error) {
	env := q.run.env
	env.Reporter.Aside(func() { isConfirmed, err = env.AskName(ctx, q.run.Cluster.Settings.Name) })
	return isConfirmed, err
}

func (q questions) AskWhether(ctx context.Context, statement string) (bool, error) {
	return q.run.env.AskWhether(ctx, statement)
}

func (q questions) AskSuccessor(ctx context.Context, member string) (address string, err error) {
	env := q.run.env
	env.Reporter.Aside(func() {
		address, err = env.Ask(ctx, "Address of the new machine for "+message.SafeLine(member)+", or Enter to keep it: ")
	})
	return address, err
}

// opener is the [repair.Opener] of the command.
type opener struct {
	env   *wiring.Env
	flags *wiring.SourceFlags
}

func (o opener) OpenRequested() (*cluster.Cluster, error) {
	return o.env.Cluster(o.flags, o.env.Named)
}

func (o opener) OpenStored(ctx context.Context) (*cluster.Cluster, error) {
	return o.env.StoredCluster(ctx, o.flags, o.env.Named)
}

func (o opener) OpenConfigured(name string) (*cluster.Cluster, error) {
	return o.env.Configured(name)
}

func (o opener) Adopt(configFile, name string) { o.env.ConfigFile, o.env.Named = configFile, name }

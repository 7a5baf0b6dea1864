// Command requorum backs etcd up, rebuilds a healthy cluster from the backup, and proves that the agents that live on
// it have come back.
//
// This package has the tree of commands (root.go), their help, and the hidden commands. The others are in the packages
// below internal, each in the file with its name: "requorum runs prune" is in internal/restore/runs_prune.go, and
// begins with newPruneCommand. Package wiring turns the configuration into the options of other packages, and package
// cli prints results and maps errors to exit codes.
package main

import (
	"context"
	"os"
	"os/signal"
	"runtime/debug"
	"strings"
	"syscall"
	_ "time/tzdata" // CRON_TZ must work where no zone files are installed

	"github.com/requorum/requorum"
	"github.com/requorum/requorum/cmd/requorum/internal/cli"
	"github.com/requorum/requorum/cmd/requorum/internal/wiring"
	"github.com/requorum/requorum/internal/etcd"
	"github.com/requorum/requorum/internal/message"
	"github.com/requorum/requorum/internal/timeout"
	"github.com/requorum/requorum/setup"
)

func main() {
	// The same binary serves as the child that opens untrusted database files,
	// and as an etcd member.
	requorum.RunChild()
	if setup.RunAccessChild() {
		return
	}
	if version == "" {
		info, _ := debug.ReadBuildInfo()
		version = moduleVersion(info)
	}

	// Work continues when the reader of the output has ended. Otherwise the first write into a closed pipe would end a
	// restore between two steps. Members that are started do not inherit this, as they would if the signal were
	// ignored.
	signal.Notify(make(chan os.Signal, 1), syscall.SIGPIPE)

	ctx, caught := cli.SignalContext(context.Background())
	err := run(ctx, os.Args[1:], cli.Streams{In: os.Stdin, Out: os.Stdout, Err: os.Stderr})
	os.Exit(cli.ExitCode(err, caught()))
}

// run parses the arguments, runs the command and reports its error.
func run(ctx context.Context, args []string, std cli.Streams) error {
	a := cli.New(args, std)
	env := wiring.NewEnv(a, thisBuild())
	root := newRoot(env)
	args = cli.MarkBarePrefix(root, args)
	root.SetArgs(args)
	if cmd, _, err := root.Find(args); err == nil { // else the execution reports it
		env.ChooseSurvey(strings.TrimPrefix(cmd.CommandPath(), "requorum "))
		env.TakesUnencrypted = cmd.Flags().Lookup("unencrypted") != nil
	}
	root.SetIn(a.In)
	root.SetOut(a.Out)
	root.SetErr(a.Err)
	ctx = timeout.WithNotices(ctx, env.ShowNotice)
	ctx = etcd.WithSharedLogins(ctx)
	cmd, err := root.ExecuteContextC(message.WithCall(ctx, a.Complete))
	env.Session.Close()
	return a.Finish(ctx, cmd, err)
}

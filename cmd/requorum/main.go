// Command requorum backs etcd up, rebuilds a healthy cluster from the backup, and proves that the agents that live on
// it have come back.
//
// Each command is in the file with its name: "requorum runs prune" is in runs_prune.go, and begins with
// newPruneCommand. root.go lists all commands, target.go turns the configuration into the options of other packages,
// and exit.go maps errors to exit codes.
package main

import (
	"context"
	"os"
	"os/signal"
	"runtime/debug"
	"syscall"
	_ "time/tzdata" // CRON_TZ must work where no zone files are installed

	"github.com/requorum/requorum/internal/etcd/dbfile"
	"github.com/requorum/requorum/internal/etcd/embedded"
)

func main() {
	// The same binary serves as the child that opens untrusted database files,
	// and as an etcd member.
	dbfile.RunChild()
	embedded.RunChild()
	if version == "" {
		info, _ := debug.ReadBuildInfo()
		version = moduleVersion(info)
	}

	// Work continues when the reader of the output has ended. Otherwise the first write into a closed pipe would end a
	// restore between two steps. Members that are started do not inherit this, as they would if the signal were
	// ignored.
	signal.Notify(make(chan os.Signal, 1), syscall.SIGPIPE)

	ctx, caught := signalContext(context.Background())
	err := run(ctx, os.Args[1:], streams{in: os.Stdin, out: os.Stdout, err: os.Stderr})
	os.Exit(exitCode(err, caught()))
}

// run parses the arguments, runs the command and reports its error.
func run(ctx context.Context, args []string, std streams) error {
	a := newApp(args, std)
	env := newEnv(a, thisBuild())
	root := newRoot(env)
	root.SetArgs(markBarePrefix(root, args))
	root.SetIn(a.in)
	root.SetOut(a.out)
	root.SetErr(a.err)
	cmd, err := root.ExecuteContextC(ctx)
	env.disconnectHosts()
	return a.finish(ctx, cmd, err)
}

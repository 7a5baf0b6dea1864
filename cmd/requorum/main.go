// Command requorum backs etcd up, rebuilds a healthy cluster from the backup, and proves that the agents that live on
// it have come back.
//
// Each command is in the file with its name: "requorum runs prune" is in runs_prune.go, and begins with
// newPruneCommand. root.go lists all commands, target.go turns the configuration into the options of other packages,
// and exit.go maps errors to exit codes.
package main

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"os/signal"
	"runtime/debug"
	"sync"
	"sync/atomic"
	"syscall"
	_ "time/tzdata" // CRON_TZ must work where no zone files are installed

	"github.com/requorum/requorum/internal/etcd/dbfile"
	"github.com/requorum/requorum/internal/etcd/embedded"
	"github.com/requorum/requorum/internal/text/safetext"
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

// signalError is the cause of a context that a signal ended.
type signalError struct{ syscall.Signal }

func (s signalError) Error() string { return "stopped by " + s.Signal.String() }

// signalContext returns a context that ends at the first SIGINT or SIGTERM. A second signal ends the process
// immediately. caught returns the received signal, or 0.
func signalContext(parent context.Context) (ctx context.Context, caught func() syscall.Signal) {
	ctx, cancel := context.WithCancelCause(parent)
	signals := make(chan os.Signal, 2)
	signal.Notify(signals, syscall.SIGINT, syscall.SIGTERM)
	var got atomic.Int32
	go func() {
		s := (<-signals).(syscall.Signal)
		got.Store(int32(s))
		cancel(signalError{s})
		signal.Stop(signals)
	}()
	return ctx, func() syscall.Signal { return syscall.Signal(got.Load()) }
}

// untilHangup returns a context that also ends with the terminal, so that a run can leave its members in order. Later
// hangups are ignored, because the kernel and the shell each send one. Under nohup, all are.
func untilHangup(parent context.Context) (context.Context, context.CancelCauseFunc) {
	ctx, cancel := context.WithCancelCause(parent)
	hangups := make(chan os.Signal, 1)
	if !signal.Ignored(syscall.SIGHUP) {
		signal.Notify(hangups, syscall.SIGHUP)
	}
	go func() {
		select {
		case <-hangups:
			cancel(signalError{syscall.SIGHUP})
		case <-ctx.Done():
		}
	}()
	return ctx, cancel
}

// run parses the arguments, runs the command and reports its error.
func run(ctx context.Context, args []string, std streams) error {
	std.out, std.err = &safetext.Writer{To: std.out}, &safetext.Writer{To: std.err}
	app := &app{streams: std, call: call{args: args, began: now()}, tunnels: &tunnels{}, said: new(sync.Map)}
	root := newRoot(app)
	root.SetArgs(markBarePrefix(root, args))
	root.SetIn(std.in)
	root.SetOut(std.out)
	root.SetErr(std.err)
	cmd, err := root.ExecuteContextC(ctx)
	app.disconnectHosts()
	if err != nil && !errors.Is(err, errReported) && cmd.CommandPath() == "requorum check" {
		err = checkError{err}
	}
	if err != nil && !errors.Is(err, errReported) && !isBrokenPipe(err) {
		app.report(ctx, err)
	}
	return err
}

// isBrokenPipe reports whether an error means that the reader of stdout has ended, as with | head.
func isBrokenPipe(err error) bool {
	var path *fs.PathError
	return errors.As(err, &path) && path.Path == os.Stdout.Name() && errors.Is(err, syscall.EPIPE)
}

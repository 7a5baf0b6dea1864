// Package cli has what all commands share towards a person or a script: global flags, questions, output, the report of
// an error with the commands that lead out of it, and exit codes. It connects to no cluster, store or host.
package cli

import (
	"cmp"
	"context"
	"io"
	"log/slog"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/spf13/cobra"

	"github.com/requorum/requorum/internal/etcd"
	"github.com/requorum/requorum/internal/message"
	"github.com/requorum/requorum/internal/progress"
)

// Streams are the input and output of a command. Data goes to Out, text for people and progress to Err.
type Streams struct {
	In       io.Reader
	Out, Err io.Writer
}

// App has the global flags and the state that all commands share.
type App struct {
	Streams
	call
	session    *session
	ConfigFile string
	Output     string // table or json
	Quiet      bool
	Verbose    bool
	Logger     *slog.Logger              // of serve; nil: Log makes one
	said       *sync.Map                 // the warnings that were printed; can be nil
	failures   *progress.PrintedFailures // can be nil
	Named      string                    // the cluster that the command line names; can be empty

	// ListStored returns the clusters in the stores that the flags of a command name.
	ListStored func(*cobra.Command) ([]string, error)

	isImplied   bool // Named is the only configured cluster, and not on the command line
	mayBeMailed bool // the command is [ForCron], and stderr is no terminal

	root      *cobra.Command
	step      *Step                     // see BeginStep; nil for a whole command
	inherited map[string][]message.Flag // by the verb of a suggested command; nil before UseFlags

	// Reporter shows the stages of long work, as bars on a terminal and as lines elsewhere. Err writes through it, so
	// that no text gets into the bars. It is nil with -q, and shows nothing then.
	Reporter *progress.Reporter
}

// New returns the app for the arguments of a command line. Its streams replace control characters.
func New(args []string, std Streams) *App {
	std, session := newSession(std)
	std.Out, std.Err = &message.SafeWriter{To: std.Out}, &message.SafeWriter{To: std.Err}
	return &App{Streams: std, call: call{Args: args, Began: Now()}, session: session,
		said: new(sync.Map), failures: new(progress.PrintedFailures)}
}

// Attach gives the root command the global flags, and checks the command line before any command runs.
func (a *App) Attach(root *cobra.Command) {
	a.root = root
	a.addGlobalFlags(root)
	root.SetFlagErrorFunc(a.flagError)
	root.PersistentPreRunE = a.begin
}

// begin rejects mistakes that all commands have in common, and prepares the output.
func (a *App) begin(cmd *cobra.Command, args []string) error {
	outputs := strings.Fields("table json " + cmd.Annotations[MoreOutputs])
	if !slices.Contains(outputs, a.Output) && a.Output != "simple" { // etcdctl calls its default simple
		return message.Usage("-o %s: the output is %s", a.Output, message.JoinOr(outputs))
	}
	if err := cmp.Or(rejectMissingValue(cmd, MarkBarePrefix(cmd.Root(), a.Args)), rejectBlank(cmd, args)); err != nil {
		return err
	}
	a.readVariables(cmd)
	a.Flags, a.Named = cmd.Flags(), namedCluster(cmd)
	a.mayBeMailed = cmd.Annotations[ForCron] != "" && !IsTerminal(message.RawWriter(a.Err))
	a.startReporter()
	return a.rejectClusterAsPrefix(cmd, args)
}

// Context returns the context of the running command.
func (a *App) Context() context.Context { return a.root.Context() }

// JSON reports whether the result is printed as JSON.
func (a *App) JSON() bool { return a.Output == "json" }

// Log returns the log of the command, which is written to stderr.
func (a *App) Log() *slog.Logger {
	if a.Logger != nil {
		return a.Logger
	}
	level := slog.LevelWarn
	switch {
	case a.Verbose:
		level = slog.LevelDebug
	case a.Quiet:
		level = slog.LevelError
	}
	return newLineLog(a.Prose(a.Err), level, a.formatEntry)
}

// repeatsWarning reports whether a line of the log adds nothing to an earlier one.
func (a *App) repeatsWarning(message, line string) bool {
	if message == etcd.AuthDisabled && a.Named != "" { // whichever member reports it
		line = message
	}
	return a.repeats(line)
}

// repeats reports whether it was called with a text before. The detailed output and serve print everything.
func (a *App) repeats(text string) bool {
	if a.said == nil || a.IsDetailed() || a.Logger != nil {
		return false
	}
	_, seen := a.said.LoadOrStore(text, true)
	return seen
}

// IsDetailed reports whether the output also has lines for every step and check. The other lines must not depend on it.
func (a *App) IsDetailed() bool {
	always, _ := strconv.ParseBool(os.Getenv("REQUORUM_DETAIL"))
	return a.Verbose || always
}

// startReporter starts to show progress on stderr, unless -q is set. It needs the global flags.
func (a *App) startReporter() {
	if !a.Quiet {
		a.Reporter = a.NewReporter(a.Err)
		a.Err = &message.SafeWriter{To: a.Reporter}
	}
}

// NewReporter returns a reporter of progress for a stream.
func (a *App) NewReporter(to io.Writer) *progress.Reporter {
	r := progress.New(withColour(message.RawWriter(to)), columns(to))
	r.TextWidth = widthOf(to)
	r.Bars = withoutSession(message.RawWriter(to))
	r.ListsStages, r.Shorten = a.IsDetailed(), a.Shorten
	return r
}

// Now returns the time for commands. Scheduled work has a clock that tests can replace.
func Now() time.Time { return time.Now() }

package main

import (
	"cmp"
	"io"
	"log/slog"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/spf13/cobra"

	"github.com/requorum/requorum/internal/etcd/cluster"
	"github.com/requorum/requorum/internal/store/progress"
	"github.com/requorum/requorum/internal/text/safetext"
)

// streams are the input and output of a command. Data goes to out, text for people and progress to err.
type streams struct {
	in       io.Reader
	out, err io.Writer
}

// app has the global flags and the state that all commands share.
type app struct {
	streams
	call
	configFile string
	output     string // table or json
	quiet      bool
	verbose    bool
	logger     *slog.Logger // of serve; nil: log makes one
	said       *sync.Map    // the warnings and causes that were printed; can be nil
	named      string       // the cluster that the command line names; can be empty

	// reporter shows the stages of long work, as bars on a terminal and as lines elsewhere. err writes through it, so
	// that no text gets into the bars. It is nil with -q, and shows nothing then.
	reporter *progress.Reporter
}

// newApp returns the app for the arguments of a command line. Its streams replace control characters.
func newApp(args []string, std streams) *app {
	std.out, std.err = &safetext.Writer{To: std.out}, &safetext.Writer{To: std.err}
	return &app{streams: std, call: call{args: args, began: now()}, said: new(sync.Map)}
}

// attach gives the root command the global flags, and checks the command line before any command runs.
func (a *app) attach(root *cobra.Command) {
	a.addGlobalFlags(root)
	root.SetFlagErrorFunc(a.flagError)
	root.PersistentPreRunE = a.begin
}

// begin rejects mistakes that all commands have in common, and prepares the output.
func (a *app) begin(cmd *cobra.Command, args []string) error {
	outputs := strings.Fields("table json " + cmd.Annotations[moreOutputs])
	if !slices.Contains(outputs, a.output) && a.output != "simple" { // etcdctl calls its default simple
		return usage("-o %s: the output is %s", a.output, joinOr(outputs))
	}
	if err := cmp.Or(rejectMissingValue(cmd, markBarePrefix(cmd.Root(), a.args)), rejectBlank(cmd, args)); err != nil {
		return err
	}
	a.flags, a.named = cmd.Flags(), namedCluster(cmd)
	a.startReporter()
	return a.rejectClusterAsPrefix(cmd, args)
}

func (a *app) json() bool { return a.output == "json" }

// log returns the log of the command, which is written to stderr.
func (a *app) log() *slog.Logger {
	if a.logger != nil {
		return a.logger
	}
	level := slog.LevelWarn
	switch {
	case a.verbose:
		level = slog.LevelDebug
	case a.quiet:
		level = slog.LevelError
	}
	return slog.New(plainLog{mu: new(sync.Mutex), w: a.prose(a.err), level: level, repeats: a.repeatsWarning})
}

// repeatsWarning reports whether a line of the log adds nothing to an earlier one.
func (a *app) repeatsWarning(message, line string) bool {
	if message == cluster.AuthDisabled && a.named != "" { // whichever member reports it
		line = message
	}
	return a.repeats(line)
}

// repeats reports whether it was called with a text before. The detailed output and serve print everything.
func (a *app) repeats(text string) bool {
	if a.said == nil || a.isDetailed() || a.logger != nil {
		return false
	}
	_, seen := a.said.LoadOrStore(text, true)
	return seen
}

// isDetailed reports whether the output shows every step and check, and not only results and warnings.
func (a *app) isDetailed() bool {
	always, _ := strconv.ParseBool(os.Getenv("REQUORUM_DETAIL"))
	return a.verbose || always
}

// startReporter starts to show progress on stderr, unless -q is set. It needs the global flags.
func (a *app) startReporter() {
	if !a.quiet {
		a.reporter = a.newReporter(a.err)
		a.err = &safetext.Writer{To: a.reporter}
	}
}

func (a *app) newReporter(to io.Writer) *progress.Reporter {
	r := progress.New(safetext.Raw(to), columns(to))
	if !a.isDetailed() {
		r.Brief = a.finishText
	}
	return r
}

// now returns the time for commands. Scheduled work has a clock that tests can replace.
func now() time.Time { return time.Now() }

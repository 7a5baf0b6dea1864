package local

import (
	"context"
	"regexp"
	"strings"

	"github.com/requorum/requorum/restore/hostapi"
	"github.com/requorum/requorum/restore/machine"
)

// commands are the operator's own shell commands.
type commands struct{ *memberDirs }

func (c commands) status(ctx context.Context) (serviceStatus, error) {
	code, output, err := c.runShell(ctx, "status", c.member.Service.Status)
	return serviceStatus{active: err == nil && code == 0, output: output}, err
}

func (c commands) apply(ctx context.Context, a hostapi.Action) error {
	s := c.member.Service
	text := map[hostapi.Action]string{hostapi.ActInhibit: s.Inhibit, hostapi.ActStop: s.Stop, hostapi.ActAllow: s.Allow,
		hostapi.ActStart: s.Start}[a]
	if text == "" {
		return nil
	}
	if a != hostapi.ActStop {
		return c.mustRunShell(ctx, string(a), text)
	}
	code, output, err := c.runShell(ctx, "stop", text)
	if err != nil || code == 0 {
		return err
	}
	if u, err := c.findUse(ctx); err != nil || u.stopped() {
		return err // that there is nothing to stop is no failure
	}
	return c.exitError("stop", code, output)
}

var _ loggingService = commands{}

// redirection matches a file that a command writes its output to.
var redirection = regexp.MustCompile(`>\s*['"]?(/[^\s'";&|]+)`)

// lastRun reads the output of the start command, the files that it is redirected to, and etcd's own log files.
func (c commands) lastRun(ctx context.Context) endedRun {
	return c.readLogFiles(c.forecast(ctx), c.outputFiles()...)
}

// presentOutput reads the file that was written last.
func (c commands) presentOutput(context.Context) []string {
	var newest endedRun
	for _, path := range c.outputFiles() {
		run := readLogFile(machine.FindKeeper(path), path)
		if run.ended.After(newest.ended) {
			newest = run
		}
	}
	return newest.Output
}

// outputFiles returns the files that can have the output of the start command.
func (c commands) outputFiles() []string {
	files := []string{c.logPath("start")}
	for _, found := range redirection.FindAllStringSubmatch(c.expandStart(), -1) {
		files = append(files, found[1])
	}
	return files
}

// expandStart returns the start command on one line, with the values of requorum's own variables.
func (c commands) expandStart() string {
	m := c.member
	return strings.NewReplacer("$REQUORUM_MEMBER", m.Name, "${REQUORUM_MEMBER}", m.Name, "\\\n", "",
		"$REQUORUM_DATA_DIR", m.DataDir, "${REQUORUM_DATA_DIR}", m.DataDir).Replace(m.Service.Start)
}

func (c commands) forecast(context.Context) machine.Launch {
	return machine.LaunchOfCommand(c.expandStart(), c.data, c.configuredPath)
}

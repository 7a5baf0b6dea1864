package machine

import (
	"errors"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"

	"github.com/requorum/requorum/internal/disk"
	"github.com/requorum/requorum/internal/etcd"
	"github.com/requorum/requorum/internal/message"
	"github.com/requorum/requorum/restore/hostapi"
)

// Launch is how etcd would be started.
type Launch struct {
	Flags    *hostapi.Flags // nil if they are unknown
	Words    []string       // of the commands of a unit
	Version  string         // of etcd, where the service itself names it
	Problems []hostapi.Problem
	Owner    *Owner // the user of etcd, nil if that is unknown

	args    []string // of etcd, if all are known
	wrapped bool     // another program runs first, which may start another etcd
	files   []string // that may have the arguments; a later one overrides an earlier one
}

// AddProblem adds a reason why etcd would not start, or could not be restored.
func (l *Launch) AddProblem(check message.Code, format string, args ...any) {
	l.Problems = append(l.Problems, hostapi.Problem{Check: check, Detail: fmt.Sprintf(format, args...)})
}

// AddWarning adds a problem that is not in the way of a restore.
func (l *Launch) AddWarning(check message.Code, format string, args ...any) {
	l.Problems = append(l.Problems, hostapi.Problem{Check: check, Detail: fmt.Sprintf(format, args...), Warn: true})
}

// addCommand adds the settings of the command line that would start etcd, and why it would not start.
func (l *Launch) addCommand(args, env []string, from SettingsOrigin, nameDir DirNamer) {
	set, err := etcd.ParseFlags(args, env)
	if from.Shell {
		maps.DeleteFunc(set, func(_, value string) bool { return etcd.IsUnexpanded(value) })
	}

	var fileErr error
	l.Flags, fileErr = FlagsOf(set, from, nameDir)
	if from.Complete && err == nil {
		l.args, l.wrapped = args, from.Prepared
	}

	// Settings that are not seen may repair any error, and an earlier command may write the config file.
	mayGetFile := from.Prepared && err == nil
	mayStart := !from.Complete || mayGetFile
	err = errors.Join(err, fileErr)
	if err != nil {
		l.Problems = append(l.Problems, hostapi.Problem{Check: hostapi.FlagsCheck, Warn: mayStart, Origin: from.From,
			Detail: "etcd would not start by " + from.From + ": " + strings.ReplaceAll(err.Error(), "\n", "; ")})
	}
}

// FindFileWith returns the file of the service that has the first of these flags or variables that any has, or "".
func (l Launch) FindFileWith(flags ...string) string {
	for _, flag := range flags {
		written := regexp.MustCompile(`(?m)^\s*([^#;\s].*[\s"'=])?` + regexp.QuoteMeta(flag) + `([\s"'=\\]|$)`)
		for _, file := range slices.Backward(l.files) {
			if data, err := disk.ReadFile(file); err == nil && written.Match(data) {
				return file
			}
		}
	}
	return ""
}

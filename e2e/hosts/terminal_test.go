package hosts

import (
	"fmt"
	"regexp"
	"testing"
	"time"

	"github.com/requorum/requorum/internal/etcdtest/command"
)

// login returns the options with which root runs a command on the host.
func (h *debian) login(t testing.TB, env ...string) command.Options {
	return command.Options{Through: append([]string{"nsenter", "--all", "-t", h.init(t), "--",
		"env", "-i", "HOME=/root", "PATH=/usr/local/bin:/usr/sbin:/usr/bin"}, env...)}
}

var question = regexp.MustCompile(
	`Type (?:the cluster's name, ")?(\w+)(?:",)? to continue: |(?:Is it true that )?(.*?)[?.] \[yes/no\] `)

// converse runs a command on a terminal. It types the name of the cluster, and confirms the conditions that are true.
func converse(t testing.TB, o command.Options, isTrue func(condition string) bool, args ...string) command.Result {
	return answerQuestions(t, o, func(name, condition string) string {
		switch {
		case name != "":
			return name
		case isTrue(condition):
			return "yes"
		}
		return "no"
	}, args...)
}

// advisedRestart matches the way out of a race in Patroni, which any slow demotion can meet.
var advisedRestart = regexp.MustCompile("lasts,\\s+run\\s+`patronictl (restart [^`]+)`")

// answerQuestions runs a command on a terminal. A question has either a name to type, or a condition to confirm. An
// [advisedRestart] is typed once, in a second session.
func answerQuestions(t testing.TB, o command.Options, answer func(name, condition string) string,
	args ...string) command.Result {
	keyboard, terminal := command.OpenTerminal(t)
	secondSession, hasRestarted := o, false
	o.Through = append([]string{"sh", "-c", `exec "$@" <"$0"`, terminal}, o.Through...)
	c := command.Start(t, o, args...)
	for answered := 0; ; { // until the command ends, or its time is over
		select {
		case <-c.Ended():
			return c.Wait(t)
		case <-time.After(50 * time.Millisecond):
		}
		for _, asked := range question.FindAllStringSubmatch(c.Stderr.String(), -1)[answered:] {
			fmt.Fprintln(keyboard, answer(asked[1], asked[2]))
			answered++
		}
		if advised := advisedRestart.FindStringSubmatch(c.Stderr.String()); advised != nil && !hasRestarted {
			const config = `"$(grep -l ^scope: /etc/patroni/*.yml | head -1)"`
			t.Log(command.Run(t, secondSession, "sh", "-c", "patronictl -c "+config+" "+advised[1]+" --force"))
			hasRestarted = true
		}
	}
}

package stories

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"github.com/requorum/requorum/internal/etcdtest"
	"github.com/requorum/requorum/internal/etcdtest/command"
)

// nameQuestion matches an open line with the cluster's name, which waits for an answer.
var nameQuestion = regexp.MustCompile(`dcs.*: $`)

// patience is how long the operator waits for a command before killing it.
const patience = 40 * time.Second

// shortProcess is the environment of a command. It spends less processor time with one thread and few collections.
var shortProcess = []string{"GOMAXPROCS=1", "GOGC=400"}

// A call is one execution of requorum.
type call struct {
	args    []string
	pause   string // where the command waits: at the question, at a service command, or after a duration
	repeats *call  // the same command, which was interrupted after it had made its plan
	undoes  *call  // the restore-keys that printed this command

	started   time.Time
	ended     time.Time
	signalled bool
	before    view
	disturbed bool // an event has happened in the middle
	resumed   view // after that event; otherwise the same as before
	process   *command.Command
	terminal  *os.File
	command.Result
	output     output
	unreadable error // why stdout is not JSON
}

// A view is what exists at a site at one moment.
type view struct {
	serves    bool
	histories int
	history   history // the current one
	replicas  []replica
	disks     []replica
	backups   []replica
	captured  []replica
}

func (s *site) view() view {
	s.observe()
	return view{s.serves(), len(s.histories), *s.current(), s.replicas(), s.disks(), s.backups(), s.captured()}
}

func words(line string) []string { return strings.Fields(line) }

// name returns the command without its arguments, such as "runs prune".
func (c *call) name() string { return strings.Join(c.args[:max(1, slices.Index(c.args, "dcs"))], " ") }

func (c *call) has(flag string) bool { return slices.Contains(c.args, flag) }

// value returns the value of a flag, or "".
func (c *call) value(flag string) string {
	if i := slices.Index(c.args, flag); i >= 0 && i+1 < len(c.args) {
		return c.args[i+1]
	}
	return ""
}

func (c *call) done() bool { return c.Code == command.ExitOK || c.Code == command.ExitPartly }

// changesMembers reports whether the command stops and starts etcd.
func (c *call) changesMembers() bool {
	return slices.Contains(words("restore rollback replace-member repair"), c.name())
}

// operate runs a command as a confused operator in a changing world does: the command may be interrupted, disturbed by
// an event, or repeated, and a refusal may be answered without thought. operate returns the last call.
func (s *site) operate(args ...string) *call {
	c := &call{args: args}
	moment := fmt.Sprintf("0.%03d", 20+s.random.IntN(100+when(c.changesMembers(), 800)))
	switch n := s.random.IntN(100); {
	case n < 15:
		c.pause = moment
		if c.changesMembers() {
			c.pause = pick(s.random, moment, "inhibit", "stop", "start")
		}
		c = s.interrupt(c)
	case n < 25+when(c.changesMembers(), 10):
		switch c.pause = moment; {
		case c.name() == "repair": // it can have several questions
			c.pause = pick(s.random, "inhibit", "stop", "start")
		case c.changesMembers():
			c.pause = pick(s.random, "question", "question", "inhibit", "stop", "start")
		case c.name() == "restore-keys":
			c.pause = "question"
		}
		s.disturb(c, s.someEvent)
	default:
		s.finish(s.start(c))
	}
	if offers := c.offers(); len(offers) > 0 && (c.Code == command.ExitRefused || c.Code == command.ExitLocked) {
		if offer := pick(s.random, offers...); s.chance(60) {
			return s.follow(c, offer)
		}
	}
	if s.chance(7) {
		return s.run(args...)
	}
	return c
}

// run runs a command to its end.
func (s *site) run(args ...string) *call { return s.finish(s.start(&call{args: args})) }

// interrupt sends a signal to a command at its pause, and often repeats the command.
func (s *site) interrupt(c *call) *call {
	signal, repeat := pick(s.random, syscall.SIGKILL, syscall.SIGKILL, syscall.SIGINT), s.chance(60)
	if !s.reach(s.start(c)) {
		return s.finish(c)
	}
	s.note("signal %s", unix.SignalName(signal))
	c.process.Signal(s.t, signal)
	c.signalled = true
	if s.finish(c); !repeat {
		return c
	}
	again := &call{args: c.args}
	if !c.isTimed() && c.Code == -1 {
		again.repeats = c
	}
	return s.finish(s.start(again))
}

// disturb lets an event happen while a command waits at its pause.
func (s *site) disturb(c *call, event func()) {
	if s.reach(s.start(c)) {
		if !c.isTimed() { // the children of a stopped process continue
			s.checkLastCopies(c, s.view())
		}
		event()
		c.disturbed, c.resumed = true, s.view()
	}
	s.finish(c)
}

func (c *call) isTimed() bool { return strings.HasPrefix(c.pause, "0.") }

func (c *call) hasEnded() bool {
	select {
	case <-c.process.Ended():
		return true
	default:
		return false
	}
}

// start starts a command.
func (s *site) start(c *call) *call {
	c.before = s.view()
	c.resumed = c.before
	options := command.Options{Dir: s.home, Env: shortProcess}
	args := c.args
	switch {
	case c.pause == "question":
		args = filter(args, func(arg string) bool { return arg != "--yes" })
		var path string
		c.terminal, path = command.OpenTerminal(s.t)
		options.Through = []string{"sh", "-c", `exec "$@" <"$0"`, path}
	case c.pause != "" && !c.isTimed():
		s.must(os.WriteFile(filepath.Join(s.dir, "barrier-"+c.pause), nil, 0o600))
	}
	if s.hostname != "" {
		s.note("# the next command runs under the host name %s", s.hostname)
		options.Through = append(options.Through, "unshare", "-u", "sh", "-c", `hostname "$0" && exec "$@"`, s.hostname)
	}
	if c.name() == "backup" {
		s.note("touch backup-%d", len(s.backupStarts))
		s.backupStarts = append(s.backupStarts, time.Now())
	}
	if c.pause == "" {
		s.note("run %s %s", s.name, s.quote(args))
	} else {
		s.note("pause %s %s %s", c.pause, s.name, s.quote(args))
	}
	if c.name() != "serve" {
		args = slices.Concat(args, asJSON)
	}
	c.started = time.Now()
	c.process = command.Start(s.t, options, append([]string{program}, args...)...)
	return c
}

// reach waits until a command is at its pause. It returns false if the command has ended before.
func (s *site) reach(c *call) bool {
	delay, _ := time.ParseDuration(c.pause + "s")
	for time.Since(c.started) < patience {
		select {
		case <-c.process.Ended():
			return false
		case <-time.After(5 * time.Millisecond):
		}
		if c.isTimed() && time.Since(c.started) > delay {
			c.process.Signal(s.t, syscall.SIGSTOP)
			return true
		}
		if exists(s.dir+"/barrier-reached") || nameQuestion.MatchString(c.process.Stderr.String()) {
			return true
		}
	}
	return false
}

// finish lets a command continue, waits for its end, and judges it.
func (s *site) finish(c *call) *call {
	if c.pause != "" {
		s.note("resume")
	}
	for _, barrier := range glob(s.dir + "/barrier-*") {
		s.must(os.Remove(barrier))
	}
	c.process.Signal(s.t, syscall.SIGCONT)
	if c.terminal != nil {
		fmt.Fprintln(c.terminal, "dcs")
	}
	select {
	case <-c.process.Ended():
		c.Result = c.process.Wait(s.t)
	case <-time.After(patience):
		s.comment("the operator lost patience")
		c.Result = c.process.Kill(s.t)
	}
	c.ended, c.unreadable = time.Now(), decode(c.Stdout, &c.output)
	s.lastCommand = c.name()
	s.waitForServiceCommands()
	s.report(c)
	s.judge(c)
	return c
}

// withBarrier returns a service command that first waits while the file barrier-NAME exists.
func (s *story) withBarrier(original string) string {
	path := original + "-with-barrier"
	etcdtest.WriteScript(s.t, path, fmt.Sprintf(`#!/bin/sh
echo $$ >>%[1]s/pids
while [ -e %[1]s/barrier-%[2]s ]; do : >%[1]s/barrier-reached; sleep 0.05; done
exec %[3]s
`, s.dir, filepath.Base(original), original))
	return path
}

// waitForServiceCommands waits for the service commands that a killed requorum has left behind.
func (s *story) waitForServiceCommands() {
	pids, _ := os.ReadFile(s.dir + "/pids")
	deadline := time.Now().Add(5 * time.Second)
	for _, text := range words(string(pids)) {
		for pid, _ := strconv.Atoi(text); syscall.Kill(pid, 0) == nil && time.Now().Before(deadline); {
			time.Sleep(10 * time.Millisecond)
		}
	}
	s.must(os.RemoveAll(s.dir + "/pids"))
	s.must(os.RemoveAll(s.dir + "/barrier-reached"))
}

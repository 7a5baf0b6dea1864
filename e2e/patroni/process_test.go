package patroni

import (
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
)

// processes returns the processes of the node whose command line matches.
func (n *node) processes(matches func(commandLine string) bool) (pids []int) {
	namespace, err := os.Readlink(fmt.Sprintf("/proc/%d/ns/pid_for_children", n.program.PID()))
	if own, _ := os.Readlink("/proc/self/ns/pid"); err != nil || namespace == own {
		return nil // the node is switched off, or has no namespace yet
	}
	dirs, _ := filepath.Glob("/proc/[0-9]*") // the pattern is valid
	for _, dir := range dirs {
		if link, err := os.Readlink(dir + "/ns/pid"); err != nil || link != namespace {
			continue
		}
		text, _ := os.ReadFile(dir + "/cmdline") // empty if the process has ended
		if pid, err := strconv.Atoi(filepath.Base(dir)); err == nil &&
			matches(strings.ReplaceAll(string(text), "\x00", " ")) {
			pids = append(pids, pid)
		}
	}
	return pids
}

// signal sends a signal to the matching processes of the node, and reports whether there were any.
func (n *node) signal(s syscall.Signal, matches func(commandLine string) bool) bool {
	pids := n.processes(matches)
	for _, pid := range pids {
		_ = syscall.Kill(pid, s) // it may have ended since
	}
	return len(pids) > 0
}

func isPostmaster(line string) bool {
	return strings.HasPrefix(line, filepath.Join(binDir, "postgres")+" ")
}
func isPostgres(line string) bool { return isPostmaster(line) || strings.HasPrefix(line, "postgres: ") }
func isReceiver(line string) bool { return isPostgres(line) && strings.Contains(line, "walreceiver") }

func isPatroni(line string) bool {
	return !strings.HasPrefix(line, "sh ") && strings.HasSuffix(line, "/patroni.yml ")
}

// killPostgres kills every process of PostgreSQL. Patroni continues.
func (n *node) killPostgres() { n.signal(syscall.SIGKILL, isPostgres) }

// restartPostgres begins a fast shutdown of PostgreSQL. Patroni starts it again, unless the scope is paused.
func (n *node) restartPostgres() { n.signal(syscall.SIGINT, isPostmaster) }

// killPatroni kills Patroni, which the node starts again. PostgreSQL continues.
func (n *node) killPatroni() { n.signal(syscall.SIGKILL, isPatroni) }

// restartPatroni lets Patroni stop PostgreSQL and end. The node starts it again.
func (n *node) restartPatroni() { n.signal(syscall.SIGTERM, isPatroni) }

// freeze stops the WAL receiver until thaw. The node lags behind, and the primary cannot shut down before
// wal_sender_timeout has passed. A promotion of the node also waits for thaw.
func (n *node) freeze() {
	n.lab.t.Helper()
	n.lab.until("the WAL receiver of "+n.name, func() bool { return n.signal(syscall.SIGSTOP, isReceiver) })
}

// thaw ends freeze.
func (n *node) thaw() { n.signal(syscall.SIGCONT, isReceiver) }

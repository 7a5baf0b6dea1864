package stories

import (
	"maps"
	"os"
	"slices"
	"strings"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"github.com/requorum/requorum/internal/etcdtest/command"
)

// hasCapture reports whether the story's clusters have capture. Its actions have tables of their own, so that the other
// seeds keep their stories.
func (s *story) hasCapture() bool {
	if s.isFixed() {
		return s.fixed.hasCapture
	}
	return canCapture && s.seed >= 10000 && s.seed%2 == 1
}

var (
	serveStep = action{"serve captures changes", whileServing(15), (*site).serve}

	// captureEvents are further events.
	captureEvents = []action{
		{"captured changes are lost", whileCaptured(2), func(s *site) { s.must(os.Remove(s.someObject("rm %s"))) }},
		{"captured changes are damaged", whileCaptured(2), (*site).damageObject},
	}
)

func whileCaptured(weight int) func(*site) int {
	return func(s *site) int { return when(len(objectsIn(s.dir+"/store*")) > 0, weight) }
}

// someEvent lets an event happen while a command runs.
func (s *site) someEvent() {
	event := draw(s.random, slices.Concat(events, captureEvents), func(a action) int { return a.weight(s) })
	s.note("# meanwhile: %s", event.name)
	event.do(s)
	s.observe() // a write without a quorum would stay in a raft log, and in no ledger
}

// serve runs requorum serve during some writes and events, and then stops or kills it. Often the disks are lost, so
// that the captured changes are the last copy.
func (s *site) serve() {
	c := s.startServe()
	for range 2 + s.random.IntN(2) {
		s.write(1 + s.random.IntN(2))
		pick(s.random, func() {}, func() {}, func() {}, s.deleteKey, s.changeLeases, s.someEvent)()
		s.note("sleep 2")
		s.await(c, func() bool {
			h := s.current()
			return !s.serves() || h.newest(append(s.backups(), s.captured()...)) == len(h.entries)-1
		})
	}
	if s.write(s.random.IntN(2)); s.chance(40) {
		s.lose(s.Members...)
	}
	s.stopServe(c, pick(s.random, syscall.SIGTERM, syscall.SIGKILL))
}

func (s *site) startServe() *call {
	c := s.start(&call{args: words("serve --listen 127.0.0.1:0"), pause: "capture"})
	s.await(c, func() bool { return strings.Contains(c.process.Stderr.String(), " stream=") }) // a field of the log
	return c
}

func (s *site) stopServe(c *call, signal syscall.Signal) {
	s.compare(endsUnasked, c.hasEnded(), "")
	c.disturbed, c.signalled, c.resumed = true, true, s.view()
	s.note("signal %s", unix.SignalName(signal))
	c.process.Signal(s.t, signal)
	s.finish(c)
}

// await waits some seconds for serve. That can be in vain, because an unfinished restore or a missing store prevents
// the first backup.
func (s *site) await(c *call, done func() bool) {
	for deadline := time.Now().Add(5 * time.Second); !done() && time.Now().Before(deadline); {
		select {
		case <-c.process.Ended():
			return
		case <-time.After(100 * time.Millisecond):
		}
	}
}

// someObject returns the path of an object of changes, and notes a line of shell in which %s is this object.
func (s *site) someObject(shell string) string {
	s.unusual = true
	objects := objectsIn(s.dir + "/store*")
	path := pick(s.random, objects...)
	s.note(strings.Replace(shell, "%s", "$(object %d)", 1), 1+slices.Index(objects, path))
	return path
}

// damageObject cuts an object off, or overwrites its first segment after the header.
func (s *site) damageObject() {
	if s.chance(30) {
		s.must(os.Truncate(s.someObject("truncate -s 150 %s"), 150))
		return
	}
	f, err := os.OpenFile(s.someObject("damage %s 150 4"), os.O_WRONLY, 0)
	s.must(err)
	_, err = f.WriteAt([]byte("xxxx"), 150)
	s.must(err)
	s.must(f.Close())
}

// preservesCaptured reports whether one of the copies has the keys of a captured state, or what later writes have made
// of them. Its users are those of its backup.
func (s *story) preservesCaptured(copies []replica, r replica) bool {
	for _, site := range s.sites {
		for _, h := range site.histories {
			if i := h.index(r); i >= 0 && (h.newest(copies) >= i || s.preserves(copies, h.entries[i].state)) {
				return true
			}
		}
	}
	return slices.ContainsFunc(copies, func(c replica) bool { return maps.Equal(c.state.keys(), r.state.keys()) })
}

// checkCopiedChanges checks that the new store alone has each captured state, because the operator drops the old ones.
func (s *site) checkCopiedChanges(c *call, after view) {
	if c.Code != command.ExitOK || c.disturbed {
		return
	}
	store := s.dir + "/" + c.value("--to")
	copies := filter(after.backups, func(b replica) bool { return strings.HasPrefix(b.path, store+"/") })
	copies = append(copies, s.continueBackups(copies, objectsIn(store))...)
	for _, r := range c.before.captured {
		s.compare(copiesWithoutChange, !s.preservesCaptured(copies, r), "%s had %s", r.path, r.state)
	}
}

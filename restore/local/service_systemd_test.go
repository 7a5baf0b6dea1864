package local

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/requorum/requorum/internal/etcdtest/need"
	"github.com/requorum/requorum/restore/hostapi"
	"github.com/requorum/requorum/restore/machine"
)

// show makes a systemctl that answers with a text; it is the first in the PATH.
func show(t *testing.T, text string) {
	t.Helper()
	dir := t.TempDir()
	if err := os.WriteFile(filepath.Join(dir, "text"), []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(filepath.Join(dir, "systemctl"), []byte("#!/bin/sh\nexec cat "+dir+"/text\n"),
		0o700); err != nil {
		t.Fatal(err)
	}
	t.Setenv("PATH", dir+":"+os.Getenv("PATH"))
}

// newUnit returns the service of a member that has no data yet.
func newUnit(t *testing.T, name string) systemd {
	t.Helper()
	p, err := newMemberDirs(hostapi.Member{Name: "etcd1", DataDir: t.TempDir()}, "")
	if err != nil {
		t.Fatal(err)
	}
	return p.at(name)
}

// at is the place's unit.
func (d *memberDirs) at(unit string) systemd { return systemd{d, machine.UnitName(unit)} }

// Only a unit that systemd itself calls inactive or failed is down: one that waits to be restarted is not.
func TestUnitStates(t *testing.T) {
	for state, active := range map[string]bool{"active": true, "activating": true, "deactivating": true,
		"reloading":   true,
		"maintenance": true, "inactive": false, "failed": false} {
		show(t, "Id=etcd.service\nActiveState="+state+"\nSubState=x\nDropInPaths=\n")
		s, err := newUnit(t, "etcd").status(t.Context())
		if err != nil || s.active != active {
			t.Errorf("%s: active %v, %v", state, s.active, err)
		}
		if s.open == "" {
			t.Errorf("%s: a unit without the drop-in counts as forbidden to start", state)
		}
	}
	for name, text := range map[string]string{"nothing": "", "no state": "Id=etcd.service\n"} {
		show(t, text)
		var h *hostapi.HostError
		if _, err := newUnit(t, "etcd").status(t.Context()); !errors.As(err, &h) ||
			h.Code != hostapi.HostCommand {
			t.Errorf("a systemctl that says %s counts as an answer: %v", name, err)
		}
	}
	t.Setenv("PATH", t.TempDir())
	if _, err := newUnit(t, "etcd").status(t.Context()); err == nil {
		t.Error("a missing systemctl counts as an answer")
	}
}

// The ends of a unit that systemd starts again and again are counted, until it stays up.
func TestUnitEndsAgain(t *testing.T) {
	for _, c := range []struct {
		text  string
		exits int
		waits bool
	}{
		{"ActiveState=active\nSubState=running\n", 0, false}, // a systemd that does not count
		{"ActiveState=active\nSubState=running\nNRestarts=1\n", 1, false},
		{"ActiveState=activating\nSubState=auto-restart\nNRestarts=1\n", 2, true},
		{"ActiveState=activating\nSubState=auto-restart\nNRestarts=2\n", 3, true},
		{"ActiveState=activating\nSubState=auto-restart-queued\nNRestarts=3\n", 3, true},
		{"ActiveState=active\nSubState=running\nNRestarts=17\n", 17, false},
		{"ActiveState=activating\nSubState=start\nNRestarts=17\nExecMainStartTimestampMonotonic=1\n", 0, false},
	} {
		show(t, "Id=etcd.service\n"+c.text)
		s, err := newUnit(t, "etcd").status(t.Context())
		if err != nil || s.exits != c.exits || s.waits != c.waits || !s.active {
			t.Errorf("%q: %+v, %v", c.text, s, err)
		}
		if told := strings.Contains(s.output, "has ended"); told != (c.exits >= hostapi.EndsAgain) {
			t.Errorf("%q: %s", c.text, s.output)
		}
	}
}

// eventually does f again for a while: a program that is slow to answer is taken for one that does not.
func eventually(f func() error) (err error) {
	for deadline := time.Now().Add(time.Minute); ; {
		if err = f(); err == nil || time.Now().After(deadline) {
			return err
		}
	}
}

// A new member may be ready only after its promotion, so its start must not wait for that.
func TestLearnerNeedNotBeReady(t *testing.T) {
	show(t, "ActiveState=activating\nSubState=start\nMainPID=17\n")
	fakeJournal(t, "")
	p := &memberDirs{run: "r1", state: t.TempDir(),
		member: hostapi.Member{Name: "etcd1", Service: hostapi.Service{Systemd: "etcd", Timeout: startTimeout / 2}}}
	plan := hostapi.SavedPlan{Replace: &struct{}{}}
	if err := p.writeJournal(&hostapi.Journal{Run: p.run, Plan: plan}); err != nil {
		t.Fatal(err)
	}
	if err := p.at("etcd").apply(t.Context(), hostapi.ActStart); err != nil {
		t.Error(err)
	}
}

// A start ends as soon as it is known how: ready, or failed with etcd's last words.
func TestUnitStarts(t *testing.T) {
	for _, c := range []struct{ text, says string }{
		{"ActiveState=active\nSubState=running\n", ""},
		{"ActiveState=failed\nSubState=failed\nResult=exit-code\nExecMainStatus=2\n",
			"it is failed (exit-code), exit code 2"},
		{"ActiveState=activating\nSubState=auto-restart\nNRestarts=2\nResult=signal\nExecMainStatus=9\n",
			"it has ended 3 times (signal), exit code 9"},
		// That may be chance.
		{"ActiveState=activating\nSubState=auto-restart\nNRestarts=1\nResult=signal\n",
			"after 2s it is still activating"},
		{"ActiveState=inactive\nSubState=dead\nAssertResult=no\nConditionResult=yes\n",
			"a condition of the unit is not met"},
		{"ActiveState=inactive\nSubState=dead\nConditionResult=no\n", "a condition of the unit is not met"},
		{"ActiveState=inactive\nSubState=dead\nConditionResult=yes\nAssertResult=yes\nResult=success\n",
			"it is inactive (success)"},
		// It waits for another unit.
		{"ActiveState=inactive\nSubState=dead\nJob=17\nConditionResult=no\n", "after 2s it is still inactive"},
	} {
		show(t, c.text)
		fakeJournal(t, `{"MESSAGE":"panic: member has no quorum","_PID":"17"}`)
		p := &memberDirs{run: "r1", member: hostapi.Member{Name: "etcd1", Service: hostapi.Service{Systemd: "etcd"}}}
		if strings.HasPrefix(c.says, "after 2s") {
			p.member.Service.Timeout = 2 * time.Second
		}
		err := eventually(func() error {
			err := p.at("etcd").apply(t.Context(), hostapi.ActStart)
			var h *hostapi.HostError
			switch {
			case c.says == "":
				return err
			case !errors.As(err, &h) || !strings.Contains(h.What, c.says) ||
				!strings.Contains(h.What, "has ended with: panic: member has no quorum"):
				return errors.Join(fmt.Errorf("not %q", c.says), err)
			}
			return nil
		})
		if err != nil {
			t.Errorf("%q: %v", c.text, err)
		}
	}
}

// A stop that someone's start cancels is asked for again, until the unit is down.
func TestUnitStops(t *testing.T) {
	for _, c := range []struct {
		state string // after the stop was canceled
		calls int    // for stops, of which the third succeeds
	}{{"active", 3}, {"deactivating", 3}, {"inactive", 1}, {"failed", 1}} {
		dir := t.TempDir()
		script := "#!/bin/sh\ncase \"$*\" in\n*show*) echo LoadState=loaded; echo ActiveState=" + c.state + " ;;\n" +
			"*stop*) echo >>" + dir + "/calls; [ $(wc -l <" + dir + "/calls) = 3 ] || { echo 'Job for etcd.service " +
			"canceled.' >&2; exit 1; } ;;\nesac\n"
		if err := os.WriteFile(filepath.Join(dir, "systemctl"), []byte(script), 0o700); err != nil {
			t.Fatal(err)
		}
		t.Setenv("PATH", dir+":"+os.Getenv("PATH"))
		if err := eventually(func() error {
			return newUnit(t, "etcd").apply(t.Context(), hostapi.ActStop)
		}); err != nil {
			t.Errorf("%s: %v", c.state, err)
		}
		if calls, err := os.ReadFile(filepath.Join(dir, "calls")); err != nil || len(calls) != c.calls {
			t.Errorf("%s: %d stops, not %d; %v", c.state, len(calls), c.calls, err)
		}
	}
}

// Starts are allowed as soon as the drop-in is removed. If the process was killed before systemd reloaded its units,
// the next attempt reloads them, because a unit that needs a reload blocks the next restore.
func TestUnitIsReloaded(t *testing.T) {
	for drop, reloads := range map[string]bool{machine.UnitDir + "/none.service.d/" + inhibitor: true, "": false} {
		dir := t.TempDir()
		script := "#!/bin/sh\ncase \"$*\" in\n*show*) echo Id=none.service; echo DropInPaths=" + drop +
			" ;;\n*daemon-reload*) echo >" + dir + "/reloaded ;;\nesac\n"
		if err := os.WriteFile(filepath.Join(dir, "systemctl"), []byte(script), 0o700); err != nil {
			t.Fatal(err)
		}
		t.Setenv("PATH", dir+":"+os.Getenv("PATH"))
		if err := eventually(func() error {
			return newUnit(t, "none").apply(t.Context(), hostapi.ActAllow)
		}); err != nil {
			t.Fatal(err)
		}
		if _, err := os.Stat(filepath.Join(dir, "reloaded")); (err == nil) != reloads {
			t.Errorf("systemd has loaded %q, reloaded: %v", drop, err == nil)
		}
	}
}

// fakeJournal makes a journalctl that prints a text.
func fakeJournal(t *testing.T, text string) {
	t.Helper()
	dir := t.TempDir()
	if err := os.WriteFile(filepath.Join(dir, "lines"), []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(filepath.Join(dir, "journalctl"), []byte("#!/bin/sh\nexec cat '"+dir+"/lines'\n"),
		0o700); err != nil {
		t.Fatal(err)
	}
	t.Setenv("PATH", dir+":"+os.Getenv("PATH"))
}

// systemd changes the owner of everything in a StateDirectory, unless the directory itself has the right one.
func TestStateDirectoryOfANewMachine(t *testing.T) {
	need.Root(t)
	defer func(old string) { stateRoot = old }(stateRoot)
	stateRoot = t.TempDir()
	data := filepath.Join(stateRoot, "etcd", "default")
	if err := errors.Join(os.MkdirAll(data, 0o700), os.Mkdir(data+".requorum", 0o700),
		os.Mkdir(filepath.Join(stateRoot, "other"), 0o700), os.Chown(data, 997, 996)); err != nil {
		t.Fatal(err)
	}

	show(t, "ActiveState=active\nStateDirectory=other etcd\n")
	p, err := newMemberDirs(hostapi.Member{Name: "etcd1", DataDir: data}, "")
	if err == nil {
		err = p.at("etcd").start(t.Context())
	}
	if err != nil {
		t.Fatal(err)
	}
	for dir, want := range map[string]int{"etcd": 997, "etcd/default.requorum": 0, "other": 0} {
		if info, err := os.Stat(filepath.Join(stateRoot, dir)); err != nil || machine.OwnerOfFile(info).UID != want {
			t.Errorf("%s does not belong to user %d: %v", dir, want, err)
		}
	}
}

//go:build linux

package local

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/requorum/requorum/internal/etcd"
	"github.com/requorum/requorum/restore/hostapi"
)

const tornLog = `{"level":"fatal","msg":"discovery failed","error":"walpb: crc mismatch"}`

var tornEnd = etcd.Termination{Line: "discovery failed: walpb: crc mismatch", Fault: etcd.FaultData}

func isEnd(got *etcd.Termination, want etcd.Termination) bool {
	return got == nil && want == etcd.Termination{} || got != nil && *got == want
}

// The run that has ended counts, and not the one that systemd has begun since.
func TestEndOfUnit(t *testing.T) {
	wrote := func(run, text string) string {
		return fmt.Sprintf(`{"MESSAGE":%q,"_PID":"17","_SYSTEMD_INVOCATION_ID":%q,"PRIORITY":"6"}`+"\n", text, run)
	}
	result := func(run, result string) string {
		return fmt.Sprintf(`{"MESSAGE":"it failed","_PID":"1","INVOCATION_ID":%q,"UNIT_RESULT":%q}`+"\n", run, result)
	}
	const restarted, stopped = "ActiveState=activating\nSubState=start\nNRestarts=4\n", "ActiveState=inactive\n"
	failed := wrote("a", tornLog) + result("a", "exit-code")
	for name, c := range map[string]struct {
		unit, journal string
		want          etcd.Termination
		exits         int
	}{
		"restarted":          {restarted, failed + wrote("b", "loading"), tornEnd, 4},
		"late lines":         {restarted, result("a", "exit-code") + wrote("b", "loading") + wrote("a", tornLog), tornEnd, 4},
		"stopped since":      {stopped, failed, tornEnd, 4},
		"it has run since":   {stopped, failed + wrote("b", "serving"), etcd.Termination{}, 4},
		"it waited too long": {restarted, failed + wrote("b", "waiting") + result("b", "timeout"), etcd.Termination{}, 0},
		"no journal":         {stopped, "cut of", etcd.Termination{}, 4},
		"memory": {stopped, wrote("a", "loading") + result("a", "oom-kill"),
			etcd.Termination{Line: "the kernel has killed it for lack of memory", Fault: etcd.FaultMachine}, 4},
		"3.4": {stopped, strings.Replace(wrote("a", "wal: torn"), `"6"`, `"2"`, 1),
			etcd.Termination{Line: "wal: torn", Fault: etcd.FaultData}, 4},
	} {
		show(t, c.unit)
		fakeJournal(t, c.journal)
		p := &memberDirs{data: t.TempDir(), member: hostapi.Member{Service: hostapi.Service{Systemd: "etcd"}}}
		s := hostapi.State{Exits: 4}
		if p.inspectEnd(t.Context(), &s); !isEnd(s.LastEnd, c.want) || s.Exits != c.exits {
			t.Errorf("%s: %+v after %d exits, want %+v after %d", name, s.LastEnd, s.Exits, c.want, c.exits)
		}
	}
}

// The log of a start command is read, until a person changes etcd's files.
func TestEndInLogFile(t *testing.T) {
	r := newRig(t, t.TempDir())
	log := filepath.Join(t.TempDir(), "etcd.log")
	r.member.Service.Start = "run-etcd >>" + log + " 2>&1 &"
	err := errors.Join(os.MkdirAll(filepath.Join(r.member.DataDir, "member"), 0o700),
		os.WriteFile(log, []byte(tornLog+"\n"), 0o600))
	for age, want := range map[time.Duration]etcd.Termination{-time.Hour: tornEnd, time.Hour: {}} {
		err = errors.Join(err, os.Chtimes(log, time.Time{}, time.Now().Add(-age)))
		s, inspectErr := r.h.Inspect(t.Context(), hostapi.InspectRequest{Member: r.member, End: true})
		if err = errors.Join(err, inspectErr); err != nil || !isEnd(s.LastEnd, want) {
			t.Errorf("a log of the age %s: %+v, %v", age, s.LastEnd, err)
		}
	}
}

func TestEndOfStaticPod(t *testing.T) {
	r, _, _ := newPods(t)
	logs := t.TempDir()
	dir := filepath.Join(logs, "kube-system_etcd-cp1_e948", "etcd")
	for _, text := range []string{"2026-01-02T03:04:05.6Z stderr F " + tornLog, fmt.Sprintf(`{"log":%q}`, tornLog+"\n")} {
		if err := errors.Join(os.MkdirAll(dir, 0o700), os.WriteFile(dir+"/4.log", []byte(text), 0o600)); err != nil {
			t.Fatal(err)
		}
		if end := r.pod().readLastRun(t.Context(), logs).End(); !isEnd(end, tornEnd) {
			t.Errorf("%s: %+v", text, end)
		}
	}
}

package patroni

import (
	"context"
	"maps"
	"strings"
	"testing"
	"time"

	"github.com/requorum/requorum/agents"
	"github.com/requorum/requorum/agents/agentstest"
)

func TestFailsafeReturns(t *testing.T) {
	for _, own := range []string{`{"ttl":30}`, `{"failsafe_mode":false,"ttl":30}`, `{"failsafe_mode":"on"}`} {
		during := withFailsafe(withFailsafe([]byte(own)))
		if !parseConfig(during).isOn(failsafeSetting) {
			t.Errorf("%s: failsafe mode is off in %s", own, during)
		}
		if after := withOwnFailsafe(during); !maps.Equal(settingsOf(after), settingsOf([]byte(own))) {
			t.Errorf("%s has become %s", own, after)
		}
	}
}

func (l *lab) keeper() (*Scope, agents.Restored) {
	o := Options{Poll: 10 * time.Millisecond}
	for _, n := range l.nodes {
		o.REST = append(o.REST, n.server.URL)
	}
	return newScopeAgent(l.t, o), agents.Restored{Live: l.etcd, Change: l.etcd.Change}
}

func TestKeepWaitsForEveryNode(t *testing.T) {
	const on, both = `{"failsafe_mode":true}`, `{"db1":"a","db2":"b"}`
	for name, test := range map[string]struct {
		config, failsafe string // of db2
		hangs, isReady   bool
	}{
		"ready":           {config: on, failsafe: both, isReady: true},
		"old settings":    {config: `{"ttl":30}`, failsafe: both},
		"no list":         {config: on},
		"a removed node":  {config: on, failsafe: `{"db1":"a","db2":"b","db3":"c"}`},
		"its loop stands": {config: on, failsafe: both, hangs: true},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			l := newLab(t, 2, "4.1.4")
			l.nodes[0].config, l.nodes[0].failsafe = on, both
			l.nodes[1].config, l.nodes[1].failsafe, l.nodes[1].sees = test.config, test.failsafe, !test.hangs
			scope, etcd := l.keeper()
			patience := time.Second
			if test.isReady {
				patience = time.Minute
			}
			ctx, cancel := context.WithTimeout(t.Context(), patience)
			defer cancel()
			err := scope.Keep(ctx, etcd)
			if (err == nil) != test.isReady || err != nil && !strings.Contains(err.Error(), "db2") {
				t.Errorf("Keep: %v", err)
			}
			isOn := func() bool {
				s, err := scope.readLive(t.Context(), etcd)
				return err == nil && s.config.isOn(failsafeSetting)
			}
			if !isOn() {
				t.Error("failsafe mode was not switched on")
			}
			if err := scope.EndKeeping(t.Context(), etcd); err != nil || isOn() {
				t.Errorf("the setting has not returned: %v", err)
			}
		})
	}
}

func TestWhyNotKept(t *testing.T) {
	for want, change := range map[string]func(*lab){
		"":                    func(*lab) {},
		"db2 does not answer": func(l *lab) { l.nodes[1].server.Close() },
		"needs 3.0":           func(l *lab) { l.nodes[1].version = "2.1.7" },
		"it is paused":        func(l *lab) { l.etcd.Put(dir+"config", `{"pause":true}`, 0) },
		"it has no leader":    func(l *lab) { l.etcd.Delete(dir + "leader") },
	} {
		l := newLab(t, 2, "4.1.4")
		change(l)
		scope, etcd := l.keeper()
		if why := scope.WhyNotKept(t.Context(), etcd); !strings.Contains(why, want) || (why == "") != (want == "") {
			t.Errorf("got %q, want %q", why, want)
		}
	}
}

func TestDemotionIsForeseen(t *testing.T) {
	const on, off = `{"failsafe_mode":true}`, `{"retry_timeout":7}`
	for name, test := range map[string]struct {
		config string // of the nodes; the backup has failsafe mode on
		change func(*lab)
		want   string
	}{
		"failsafe mode":    {on, func(*lab) {}, ""},
		"no failsafe mode": {off, func(*lab) {}, "7 s (retry_timeout), because failsafe mode is off"},
		"a silent node":    {on, func(l *lab) { l.nodes[1].server.Close() }, "does not answer"},
		"demoted already":  {off, func(l *lab) { l.nodes[0].role = "replica" }, ""},
	} {
		l, backup := newLab(t, 2, "4.1.4"), agentstest.NewBackup().Put(dir+"config", on, 0)
		l.nodes[0].config, l.nodes[1].config = test.config, test.config
		test.change(l)
		scope, _ := l.keeper()
		gate, err := scope.Gate(t.Context(), agents.Known{Keys: backup.Keys})
		got := scope.Readiness(gate, backup).Demotion
		if err != nil || !strings.Contains(got, test.want) || (got == "") != (test.want == "") {
			t.Errorf("%s: got %q, want %q: %v", name, got, test.want, err)
		}
	}
}

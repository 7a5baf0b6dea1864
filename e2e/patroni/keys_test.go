package patroni

import (
	"context"
	"encoding/json"
	"fmt"
	"strings"
	"time"
)

// peek reads a key of the scope once. It returns "" if the key is absent, or if etcd does not answer soon.
func (l *lab) peek(name string) string {
	ctx, cancel := context.WithTimeout(l.t.Context(), time.Second)
	defer cancel()
	resp, err := l.client().Get(ctx, l.key(name))
	if err != nil || len(resp.Kvs) == 0 {
		return ""
	}
	return string(resp.Kvs[0].Value)
}

// changed returns a value of the key config with one setting changed. A nil value removes the setting.
func (l *lab) changed(config, name string, value any) string {
	l.t.Helper()
	var settings map[string]any
	if err := json.Unmarshal([]byte(config), &settings); err != nil {
		l.t.Fatalf("config is %s: %v", config, err)
	}
	settings[name] = value
	if value == nil {
		delete(settings, name)
	}
	text, err := json.Marshal(settings)
	if err != nil {
		l.t.Fatal(err)
	}
	return string(text)
}

// leftovers returns what is wrong with the keys of a scope that should have these settings and no trace of a hold, or
// "". Patroni needs a few rounds to write sync and status.
func (l *lab) leftovers(settings string) (wrong string) {
	l.t.Helper()
	var mode struct {
		Synchronous any `json:"synchronous_mode"`
	}
	if err := json.Unmarshal([]byte(settings), &mode); err != nil {
		l.t.Fatal(err)
	}
	within(time.Minute, func() bool {
		var sync struct{ Leader string }
		var status struct{ Optime uint64 }
		_ = json.Unmarshal([]byte(l.get("sync")), &sync) // an absent key names no node
		_ = json.Unmarshal([]byte(l.get("status")), &status)
		leader, config := l.leader(), l.get("config")
		r, _ := leader.ask("/patroni")
		want := leader.name
		if mode.Synchronous == nil || mode.Synchronous == false {
			want = ""
		}
		switch {
		case !sameSettings(l.t, config, settings):
			wrong = fmt.Sprintf("config is %s, want %s", config, settings)
		case sync.Leader != want:
			wrong = fmt.Sprintf("sync is %s, want the leader %q", l.get("sync"), want)
		case status.Optime > uint64(r.Xlog.Location):
			wrong = fmt.Sprintf("status is %s, which is ahead of the primary: %s", l.get("status"), r)
		case strings.Trim(l.get("failover"), "{}") != "":
			wrong = "failover is " + l.get("failover")
		default:
			wrong = ""
		}
		return wrong == ""
	})
	return wrong
}

// protected returns the settings with the ignore_slots that the scope has now. A restore adds this setting if it cannot
// read the settings of the nodes.
func (l *lab) protected(settings string) string {
	l.t.Helper()
	var now struct {
		Ignored any `json:"ignore_slots"`
	}
	if err := json.Unmarshal([]byte(l.get("config")), &now); err != nil {
		l.t.Fatal(err)
	}
	return l.changed(settings, "ignore_slots", now.Ignored)
}

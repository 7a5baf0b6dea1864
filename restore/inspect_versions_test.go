package restore

import (
	"testing"

	"github.com/requorum/requorum/internal/etcd"
	"github.com/requorum/requorum/restore/hostapi"
)

func TestOlderEtcdCannotJoin(t *testing.T) {
	for name, c := range map[string]struct {
		own, other, downgrade string
		isRefused             bool
	}{
		"an older minor version": {own: "3.5.35", other: "3.6.16", isRefused: true},
		"an older patch":         {own: "3.6.1", other: "3.6.16"},
		"a newer version":        {own: "3.7.3", other: "3.6.16"},
		"an unknown version":     {other: "3.6.16"},
		"during an upgrade":      {own: "3.5.35", other: "3.5.30"},
		"during a downgrade":     {own: "3.5.35", other: "3.6.16", downgrade: "3.5.0"},
	} {
		o := &observation{states: map[string]hostapi.State{"a": {Version: c.own}}, healthy: []string{"b", "c"},
			statuses: []etcd.MemberStatus{{Endpoint: "b", Version: "3.6.16"},
				{Endpoint: "c", Version: c.other, Downgrade: c.downgrade}}}
		if err := failedChecks(checkJoiningVersion(o,
			hostapi.Member{Name: "a", ClientURL: "a"})); (err != nil) != c.isRefused {
			t.Errorf("%s: %v", name, err)
		}
	}
}

func TestOnlySoundVersionsAreKilled(t *testing.T) {
	for version, want := range map[string]bool{"": false, "3.4.31": false, "3.4.32": true, "3.5.13": false, "3.5.14": true,
		"3.6.0": true} {
		installed := observation{states: map[string]hostapi.State{"a": {Active: true, Version: version}}}
		upgraded := observation{states: map[string]hostapi.State{"a": {Active: true, Version: "3.7.3"}},
			statuses: []etcd.MemberStatus{{Version: version}}}
		untagged := observation{states: map[string]hostapi.State{"a": {Active: true}}, statuses: upgraded.statuses}
		if installed.survivesKill() != want || untagged.survivesKill() != want || upgraded.survivesKill() != want {
			t.Errorf("whether etcd %q may be killed must be %v", version, want)
		}
	}
}

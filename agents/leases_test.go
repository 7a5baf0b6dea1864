package agents_test

import (
	"slices"
	"testing"
	"time"

	"github.com/requorum/requorum/agents"
	"github.com/requorum/requorum/agents/agentstest"
)

func TestHowLongLeasedKeysStay(t *testing.T) {
	const (
		lease               = 0x694d
		lock, other, server = "/job/694d", "/job/owner", "/k8s/masterleases/10.0.0.1"
		removed, unchanged  = 0, -1
	)
	type timing = agents.Timing
	owner := []agents.Configured{{Name: "a", Agent: fake{edits: []agents.Edit{{Key: lock}, {Key: other}}}}}
	for name, c := range map[string]struct {
		key    string
		ttl    int64 // 0: the backup lacks the lease
		timing timing
		agents []agents.Configured
		drop   []string
		want   int64 // the TTL of the new lease
	}{
		"data loses its age":          {key: other, ttl: 3000, timing: timing{AgeSeconds: 100}, want: 2900},
		"a long TTL":                  {key: other, ttl: 86400, timing: timing{AgeSeconds: 400}, want: 86000},
		"it may have been renewed":    {key: other, ttl: 90, timing: timing{AgeSeconds: 9000}, want: 90},
		"for ten minutes at most":     {key: other, ttl: 3000, timing: timing{AgeSeconds: 9000}, want: 600},
		"less the downtime":           {key: other, ttl: 90, timing: timing{AgeSeconds: 90, DowntimeSeconds: 35}, want: 60},
		"both terms have passed":      {key: other, ttl: 90, timing: timing{AgeSeconds: 95, DowntimeSeconds: 95}},
		"an earlier state":            {key: other, ttl: 90, timing: timing{AgeSeconds: 30, IsEarlier: true}, want: 60},
		"expired in an earlier state": {key: other, ttl: 90, timing: timing{AgeSeconds: 90, IsEarlier: true}},
		"expired in a copy":           {key: other, ttl: 90, timing: timing{AgeSeconds: 90, IsCopy: true}},
		"ended since a past state":    {key: other, ttl: 1, timing: timing{IsEarlier: true}},
		"its TTL was not captured":    {key: other, ttl: 1, want: 60},
		"its lease is missing":        {key: other, want: 60},
		"--drop-leased":               {key: other, ttl: 90, drop: []string{"/job"}},
		"an agent's key":              {key: other, ttl: 90, agents: owner},
		"an API server":               {key: server, ttl: 15},
		"an old plan":                 {key: other, ttl: 3599, timing: timing{IsLegacy: true}},
		"long in an old plan":         {key: other, ttl: 3600, timing: timing{IsLegacy: true}, want: unchanged},

		"a lock has no age":           {key: lock, ttl: 9000, timing: timing{AgeSeconds: 9000, IsEarlier: true}, want: 9000},
		"a lock within the margin":    {key: lock, ttl: 90, timing: timing{DowntimeSeconds: 5}, want: 90},
		"a lock after a short outage": {key: lock, ttl: 90, timing: timing{DowntimeSeconds: 35}, want: 60},
		"a lock that is almost over":  {key: lock, ttl: 90, timing: timing{DowntimeSeconds: 94}, want: 2},
		"a lock after a long outage":  {key: lock, ttl: 90, timing: timing{DowntimeSeconds: 95}},
		"a lock with an unknown TTL":  {key: lock, ttl: 1, want: 60},
		"a lock in a copy":            {key: lock, ttl: 90, timing: timing{IsCopy: true}},
		"an agent's lock":             {key: lock, ttl: 90, agents: owner, want: 90},
		"an agent's dropped lock":     {key: lock, ttl: 90, agents: owner, drop: []string{"/job"}},
		"a lock in an old plan":       {key: lock, ttl: 90, timing: timing{IsLegacy: true}, want: 90},
	} {
		kv := agentstest.NewBackup().Put(c.key, "", lease)
		if c.ttl > 0 {
			kv.Grant(lease, c.ttl)
		}
		d, err := agents.Ghosts(kv, c.agents, agents.Options{Timing: c.timing, DropLeased: c.drop})
		if err != nil || len(d.Refusals) > 0 {
			t.Fatalf("%s: %v, with the questions %v", name, err, d.Refusals)
		}
		got := int64(unchanged)
		if slices.ContainsFunc(d.Edits, func(e agents.Edit) bool { return e.Key == c.key }) {
			got = removed
		} else if moved, ok := d.NewLeases[c.key]; ok {
			got = moved.TTL
		}
		if got != c.want || c.ttl > 0 && slices.Contains(d.DropLeases, lease) != (got != unchanged) {
			t.Errorf("%s: the key stays for %d s, want %d; the leases %x are dropped", name, got, c.want, d.DropLeases)
		}
	}
}

// An owner that can still renew its lease would not notice that its key has expired under another one.
func TestKeysKeepALeaseThatStays(t *testing.T) {
	kv := agentstest.NewBackup().Grant(0xa, 90).Put("/a/owner", "", 0xa).Put("/cache/a", "", 0xa).Put("/job/a", "", 0xa)
	d, err := agents.Ghosts(kv, nil, agents.Options{KeepLeased: []string{"/cache/"}})
	if err != nil || len(d.Edits)+len(d.NewLeases)+len(d.DropLeases) > 0 || d.Locks["/job/a"].Seconds != 90 {
		t.Errorf("the decision is %+v: %v", d, err)
	}
}

// checkpointed is a backup whose leases have 103 s left.
type checkpointed struct{ *agentstest.Backup }

func (checkpointed) RemainingTTL(int64) (int64, bool) { return 103, true }

func TestCheckpointsShortenOnlyTheTimeOfData(t *testing.T) {
	const lock, other = "/job/a", "/session"
	now := time.Now()
	before := func(seconds time.Duration) time.Time { return now.Add(-seconds * time.Second) }
	for name, c := range map[string]struct {
		key       string
		timing    agents.Timing
		isEarlier bool
		want      int64
	}{
		"data":              {other, agents.TimingAt(now, before(3), before(3)), true, 100},
		"data has expired":  {other, agents.TimingAt(now, before(103), before(103)), true, 0},
		"a past state":      {other, agents.TimingAt(now, before(200), before(3)), true, 100},
		"it may be a lock":  {other, agents.TimingAt(now, before(3), before(3)), false, 420},
		"a recognised lock": {lock, agents.TimingAt(now, before(3), before(3)), true, 420},
		"an earlier plan":   {other, agents.Timing{AgeSeconds: 3}, true, 417},
	} {
		c.timing.IsEarlier = c.isEarlier
		kv := checkpointed{agentstest.NewBackup().Grant(0xa, 420).Put(c.key, "", 0xa)}
		d, err := agents.Ghosts(kv, nil, agents.Options{Timing: c.timing})
		if got := d.NewLeases[c.key].TTL; got != c.want || err != nil {
			t.Errorf("%s: the key stays for %d s, want %d: %v", name, got, c.want, err)
		}
	}
}

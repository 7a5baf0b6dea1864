package local

import (
	"testing"
	"time"
)

func TestStoppedFor(t *testing.T) {
	now := time.Now()
	for name, c := range map[string]struct {
		inactive, uptime time.Duration
		lastWrite        time.Time
		want             time.Duration
	}{
		"idle since the boot":    {0, 24 * time.Hour, now.Add(-time.Hour), 0},
		"not started since boot": {0, time.Minute, now.Add(-time.Hour), time.Minute},
		"the unit has ended":     {time.Minute, 24 * time.Hour, now.Add(-time.Hour), time.Minute},
		"run by hand afterwards": {time.Hour, 24 * time.Hour, now.Add(-time.Minute), time.Minute},
		"wiped, with a unit":     {time.Minute, time.Hour, time.Time{}, time.Minute},
		"wiped, without a unit":  {0, time.Hour, time.Time{}, 0},
	} {
		if got := stoppedFor(c.inactive, c.uptime, c.lastWrite, now); got != c.want {
			t.Errorf("%s: %s, want %s", name, got, c.want)
		}
	}
}

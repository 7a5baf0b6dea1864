package local

import (
	"os"
	"strings"
	"time"
)

// stoppedFor returns for how long a stopped member is proven not to have served, or 0.
//
// The last write to the raft log alone proves nothing, because an idle member renews leases without a write. But a
// member writes when it begins to serve, so a log that is older than the boot shows that it has not served since.
func stoppedFor(inactive, uptime time.Duration, lastWrite, now time.Time) time.Duration {
	sinceWrite := now.Sub(lastWrite)
	switch {
	case lastWrite.IsZero():
		return inactive
	case inactive > 0:
		return max(0, min(inactive, sinceWrite)) // someone may have run etcd without its unit
	case sinceWrite > uptime:
		return uptime
	}
	return 0
}

// uptime returns the time since the boot of the member's machine, or 0 if it is unknown.
func (d *memberDirs) uptime() time.Duration {
	if d.member.ServiceProperties().SharesOnlyVolume { // its etcd may have run on another node
		return 0
	}
	text, _ := os.ReadFile("/proc/uptime") // without it, the time is unknown
	seconds, _, _ := strings.Cut(string(text), " ")
	uptime, _ := time.ParseDuration(seconds + "s")
	return uptime
}

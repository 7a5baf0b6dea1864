package check

import (
	"testing"
	"time"

	"github.com/requorum/requorum/internal/diagnosis"
	"github.com/requorum/requorum/internal/etcd"
)

// Between `member add` and its start, a member has no client URL. It counts like one that reboots.
func TestJoiningMember(t *testing.T) {
	added := []etcd.Member{{ID: 4, PeerURLs: []string{"http://4:2380"}}}
	o := three(func(o *diagnosis.Survey) { o.Voters, o.Joining = 4, added })
	const want = "warning member_down http://4:2380, warning quorum"
	if found := judged(o, usual); said(found) != want || !contains(found[0].What, "has not started") {
		t.Errorf("judged as %+v, want %s", found, want)
	}

	patient := usual
	patient.Reboot = 5 * time.Minute
	tracker := NewTracker("dcs", patient)
	for ; o.Time.Sub(start) < patient.Reboot; o.Time = o.Time.Add(time.Minute) {
		if open := track(tracker, o); len(open) > 0 {
			t.Fatalf("after %s, serve reports %s", o.Time.Sub(start), said(open))
		}
	}
	if got := said(track(tracker, o)); got != want {
		t.Errorf("a member that never starts is reported as %q, want %s", got, want)
	}
}

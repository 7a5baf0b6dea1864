package service

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/requorum/requorum/backup/capture"
	"github.com/requorum/requorum/check"
	"github.com/requorum/requorum/internal/etcd"
	"github.com/requorum/requorum/internal/message"
	"github.com/requorum/requorum/storage"
)

// A store that is behind is one problem with the same words, whatever its answers are, and ends when it has caught up.
func TestCaptureAlert(t *testing.T) {
	began := time.Now()
	alert := captureAlert{cluster: "dcs", began: began, grace: time.Minute}
	for second := 0; second <= 300; second += 5 {
		now := began.Add(time.Duration(second) * time.Second)
		offsite := capture.StoreStatus{Name: "offsite", Obstacle: fmt.Errorf("HTTP 403, request %d", second)}
		if second == 300 {
			offsite.Stored = now
		}
		found := alert.judge(capture.Status{Stores: []capture.StoreStatus{{Name: "main", Stored: now}, offsite}}, now)
		if isDue := second >= 60 && second < 300; isDue != (len(found) == 1) {
			t.Fatalf("after %d s: %v", second, found)
		}
		for _, p := range found {
			if !strings.Contains(p.What, "from store offsite may") || !strings.HasSuffix(p.What, "request 60") {
				t.Fatalf("after %d s: %s", second, p.What)
			}
		}
	}
}

// A lost quorum explains the alert only if it is all that keeps the stores behind.
func TestCauseOfTheCaptureAlert(t *testing.T) {
	noMember := capture.StoreStatus{Name: "main", Obstacle: &etcd.Unusable{}}
	noStore := capture.StoreStatus{Name: "offsite", Obstacle: &storage.Error{Kind: storage.ErrUnreachable}}
	for _, tc := range []struct {
		stores []capture.StoreStatus
		want   message.Code
	}{
		{[]capture.StoreStatus{noMember}, check.ProblemQuorum},
		{[]capture.StoreStatus{noStore}, ""},
		{[]capture.StoreStatus{noMember, noStore}, ""},
	} {
		alert := captureAlert{cluster: "dcs", grace: time.Minute}
		if found := alert.judge(capture.Status{Stores: tc.stores}, time.Now()); found[0].Cause != tc.want {
			t.Errorf("%s: the cause is %q, want %q", found[0].What, found[0].Cause, tc.want)
		}
	}
}

// After an outage, capture gets time to begin again before people are notified.
func TestCaptureAlertFadesAfterAnOutage(t *testing.T) {
	now, waits := time.Now(), errors.New("the changes wait for their first backup")
	a := captureAlert{began: now.Add(-time.Hour), grace: time.Minute}
	for i, obstacle := range []error{etcd.ErrUnreachable, waits, waits} {
		now = now.Add(40 * time.Second)
		found := a.judge(capture.Status{Stores: []capture.StoreStatus{{Name: "main", Obstacle: obstacle}}}, now)
		if len(found) != 1 || found[0].Fading != (i == 1) {
			t.Errorf("step %d: %+v", i, found)
		}
	}
}

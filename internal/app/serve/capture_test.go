package serve

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/requorum/requorum/internal/upkeep/capture"
)

// A store that is behind is one problem with the same words, whatever its answers are, and ends when it has caught up.
func TestCaptureAlert(t *testing.T) {
	began := time.Now()
	alert := captureAlert{cluster: "dcs", began: began, patience: time.Minute}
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

package restore

import (
	"strings"
	"testing"
)

func TestGapWithoutAnyLog(t *testing.T) {
	r := restoration{Options: &Options{Members: make([]Placed, 1)}}
	if got := r.describeGap(nil); !strings.HasPrefix(got, "no member's raft log") {
		t.Errorf("got %q", got)
	}
}

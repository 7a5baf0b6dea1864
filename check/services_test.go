package check

import (
	"testing"
	"time"

	"github.com/requorum/requorum/internal/archive"
)

func TestFindRivals(t *testing.T) {
	for machines, want := range map[string]string{
		"": "", "aaa": "", "aabb": "", "abc": "", // the service has moved
		"aba": "ab", "abab": "ab", "bbaab": "ab", "cabab": "ab",
		"abac": "",
	} {
		var seen []archive.Sighting
		for i, name := range machines {
			seen = append(seen, archive.Sighting{Machine: string(name), Time: time.Unix(int64(i), 0)})
		}
		if first, second := findConcurrentServices(seen); first+second != want {
			t.Errorf("after %s, the rivals are %q and %q", machines, first, second)
		}
	}
}

func TestSwitchedOffIsAProblem(t *testing.T) {
	var result Result
	Target{Name: "dcs", SwitchedOff: []string{"alerts"}}.checkService(&result)
	if result.finish(""); result.OK || result.Problems[0].Name != switchedOff {
		t.Errorf("got %+v", result)
	}
}

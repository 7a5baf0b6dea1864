package readiness

import (
	"fmt"
	"testing"
)

func TestEqualNotesAreShownOnce(t *testing.T) {
	note := func(member, what string) Finding {
		return Finding{Check: "flags", State: Note, Member: member, What: what}
	}
	p := Part{Subject: Hosts, Findings: []Finding{note("m1", "same"), note("m2", "other"), note("m3", "same")}}
	if got, want := fmt.Sprint(p.Shown()), "[m1, m3: flags: same m2: flags: other]"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

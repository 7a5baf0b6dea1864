package readiness

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/requorum/requorum/internal/store/failure"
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

func TestOneObstacleIsWrittenOnce(t *testing.T) {
	r := New("dcs", "", time.Time{})
	r.Add(Hosts, tryAgain("plan", "no login"))
	r.Add(Clients, tryAgain("plan", "no login"))
	var out strings.Builder
	r.Write(&out, nil, new(failure.Printed).Shorten)
	if text := out.String(); strings.Count(text, "no login") != 1 || !strings.HasSuffix(text, "clients   not tried\n") {
		t.Errorf("got:\n%s", text)
	}
}

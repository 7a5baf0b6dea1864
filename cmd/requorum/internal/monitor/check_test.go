package monitor

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/requorum/requorum/agents"
	"github.com/requorum/requorum/check"
	"github.com/requorum/requorum/cmd/requorum/internal/cli"
	"github.com/requorum/requorum/internal/message"
)

func TestDefaultOutputOfCheck(t *testing.T) {
	lost := message.Finding{Severity: "critical", What: "lost", Advice: "restore",
		Offer: message.Of(message.Run("restore", "dcs")), IsRemedy: true}
	c := &check.Result{Cluster: "dcs", First: "copy it", Notes: []string{"paused"}, NeverSeen: "two disks",
		Problems: []message.Finding{lost, {Severity: "warning", What: "old"}, lost},
		Agents: []agents.Verdict{{Name: "patroni main", Verdict: agents.Converged, OK: true,
			Checks: []agents.Check{{Name: "leader registered anew", OK: true}}}}}
	var out strings.Builder
	a := &cli.App{Out: &out}
	brief := *c
	brief.Problems = slices.Clone(c.Problems)
	preferRepair(a, &brief)
	showCheck(a, &brief)
	const want = `, 3 problems
FIRST: copy it
critical: lost
  try: requorum repair dcs
warning: old
critical: lost
note: paused
patroni main: its nodes follow one leader
`
	if !strings.HasSuffix(out.String(), want) {
		t.Errorf("got:\n%s\nwant it to end with:\n%s", &out, want)
	}
	a.Verbose = true
	plain := out.String()
	out.Reset()
	preferRepair(a, c)
	showCheck(a, c)
	added := out.String()
	for line := range strings.Lines(plain) {
		if !strings.Contains(added, line) {
			t.Errorf("-v changes the line %q:\n%s", line, &out)
		}
	}
	if !strings.Contains(added, "requorum restore dcs") || !strings.Contains(added, "registered anew") ||
		!strings.Contains(added, "two disks") {
		t.Errorf("-v must add the exact command, and the checks:\n%s", &out)
	}
}

func TestOnlyAnOldProofOfReadinessIsNoted(t *testing.T) {
	a := &cli.App{}
	if got := describeOldProof(a, 25*time.Hour); got != "" {
		t.Errorf("a daily check that is an hour late gets the note %q", got)
	}
	if got := describeOldProof(a, 30*24*time.Hour); !strings.Contains(got, "config check") {
		t.Errorf("the proof of last month gets the note %q", got)
	}
}

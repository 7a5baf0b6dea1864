package keys

import (
	"fmt"
	"strings"
	"testing"

	"github.com/requorum/requorum/cmd/requorum/internal/cli"
	"github.com/requorum/requorum/cmd/requorum/internal/wiring"
	"github.com/requorum/requorum/internal/history"
	"github.com/requorum/requorum/repair/undelete"
)

// Values that differ look different, and a long one does not fill the screen.
func TestQuoteAround(t *testing.T) {
	for value, want := range map[string]string{"": "``", "a ": "`a `", "\xfe\x1b": `"\xfe\x1b"`, "a\nb": `"a\nb"`} {
		if got := quoteAround([]byte(value), 0); got != want {
			t.Errorf("%q is shown as %s, want %s", value, got, want)
		}
	}

	padding := strings.Repeat("x", 100_000)
	got := quoteAround([]byte(padding+"changed"+padding), len(padding))
	if len(got) > 500 || !strings.Contains(got, "changed") || strings.Count(got, "...") != 2 {
		t.Errorf("a long value is shown as %s", got)
	}
}

// A repair names the keys that it writes. Of many created keys it names the first, but every overwritten one.
func TestRemedyNamesItsWrites(t *testing.T) {
	steps := make([]undelete.KeyStep, fewCreations+3)
	for i := range steps {
		steps[i].Before = new(history.Key)
		steps[i].Before.Key = fmt.Sprint("/app/", i)
	}
	last := &steps[len(steps)-1]
	last.After = last.Before

	var out strings.Builder
	terminal := keysTerminal{Env: &wiring.Env{App: &cli.App{Out: &out}}, isBrief: true}
	if err := terminal.showSteps(steps, undelete.WriteIfConfirmed); err != nil {
		t.Fatal(err)
	}
	for _, want := range []string{"create     /app/0\n", "2 more keys", "overwrite  " + last.Key()} {
		if !strings.Contains(out.String(), want) {
			t.Errorf("%q is not in\n%s", want, &out)
		}
	}
}

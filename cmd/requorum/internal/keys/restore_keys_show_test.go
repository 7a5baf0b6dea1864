package keys

import (
	"strings"
	"testing"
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

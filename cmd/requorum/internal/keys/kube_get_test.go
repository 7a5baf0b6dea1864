package keys

import (
	"bufio"
	"fmt"
	"strings"
	"testing"
)

// The table of a million objects must not be in memory, and must have one heading and every row.
func TestObjectTableKeepsFewRows(t *testing.T) {
	const objects = 2*tableRows + 5
	var out strings.Builder
	table := objectTable{w: bufio.NewWriter(&out), hasNamespaces: true}
	for i := range objects {
		if table.add([4]string{"default", fmt.Sprint("web-", i), "-", "7"}); len(table.rows) > tableRows {
			t.Fatalf("it keeps %d rows", len(table.rows))
		}
	}
	table.flush()
	if err := table.w.Flush(); err != nil {
		t.Fatal(err)
	}

	lines := strings.Split(strings.TrimSuffix(out.String(), "\n"), "\n")
	if len(lines) != 1+objects {
		t.Fatalf("%d lines, want a heading and %d rows", len(lines), objects)
	}
	for i, line := range lines[1:] {
		if name := strings.Fields(line)[1]; name != fmt.Sprint("web-", i) {
			t.Fatalf("row %d is %q", i, line)
		}
	}
}

package main

import (
	"strings"
	"testing"
)

func TestTableFits(t *testing.T) {
	long := strings.Repeat("x", 90)
	for detail, last := range map[string]string{"": "\n  why: " + long, "1": "  " + long} {
		t.Setenv("REQUORUM_DETAIL", detail)
		var out strings.Builder
		a := &app{streams: streams{out: &out}}
		err := a.table([]string{"ID", "WHY"}, [][]string{{"ä", "new"}, {"b0123456789a", long}})
		want := "ID            WHY\nä             new\nb0123456789a" + last + "\n"
		if err != nil || out.String() != want {
			t.Errorf("got %q, %v; want %q", out.String(), err, want)
		}
	}
}

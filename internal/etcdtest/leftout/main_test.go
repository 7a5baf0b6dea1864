package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/requorum/requorum/internal/etcdtest/need"
)

func TestLeftOut(t *testing.T) {
	write := func(events string) string {
		path := filepath.Join(t.TempDir(), "events")
		if err := os.WriteFile(path, []byte(events), 0o600); err != nil {
			t.Fatal(err)
		}
		return path
	}
	const passed = `{"Package": "a", "Test": "TestA", "Output": "ok"}`
	first := write(passed + `{"Package": "b", "Test": "TestB/3.4", "Output": "b.go:1: ` + need.LeftOut + `root\n"}`)
	for command, want := range map[string]string{"summary": "  root  ", "packages": "b", "pattern": `^TestB$/^3\.4$`} {
		var out strings.Builder
		if err := run(&out, []string{command, first}); err != nil || !strings.Contains(out.String(), want) {
			t.Errorf("%s prints %q, want %q: %v", command, &out, want, err)
		}
	}
	if err := run(nil, []string{"confirm", first, write(`{"Package": "b", "Test": "TestB/3.4"}`)}); err != nil {
		t.Error(err)
	}
	if run(nil, []string{"confirm", first, write(passed)}) == nil {
		t.Error("a test that neither run has started is not reported")
	}
}

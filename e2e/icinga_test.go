package e2e

import (
	"encoding/json"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/requorum/requorum/internal/etcdtest"
)

// The test stands in for Icinga and sudo: it runs the command of the manual if the manual's rule allows it, and reads
// the state from the exit code and the first line.
func TestIcingaExample(t *testing.T) {
	t.Parallel()
	page := read(t, "../docs/setup/notifications.md")
	list := regexp.MustCompile(`(?m)^  command = (\[.*\])$`).FindSubmatch(page)
	rule := regexp.MustCompile(`nagios ALL=\(root\) NOPASSWD: ([^'\n]+)`).FindSubmatch(page)
	var argv []string
	if list == nil || rule == nil || json.Unmarshal(list[1], &argv) != nil {
		t.Fatal("the manual has no CheckCommand, or no rule for sudo")
	}
	if allowed := strings.Fields("/usr/bin/sudo -n " + string(rule[1])); !slices.Equal(argv, allowed) {
		t.Fatalf("Icinga runs %q, and sudo allows %q", argv, allowed)
	}

	s := newSite(t, siteOptions{etcd: etcdtest.Options{Members: 1}})
	args := argv[3:]
	config := &args[slices.Index(args, "/etc/requorum/requorum.yaml")]
	expect := func(want string) {
		t.Helper()
		r := s.run(args...)
		state := map[int]string{0: "OK", 1: "WARNING", 2: "CRITICAL", 3: "UNKNOWN"}[r.Code]
		if state != want || want != "UNKNOWN" && !strings.HasPrefix(r.Stdout, want+": dcs: ") {
			t.Errorf("exit code %d, want %s:\n%s%s", r.Code, want, r.Stdout, r.Stderr)
		}
	}

	*config = filepath.Join(s.dir, "missing.yaml")
	expect("UNKNOWN")
	*config = filepath.Join(s.dir, "requorum.yaml")
	s.put(1, 3)
	s.backup()
	expect("OK")
	s.Kill(t)
	expect("CRITICAL")
}

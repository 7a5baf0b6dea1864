// Package need lets a test state what it needs from outside of Go, or that it takes long.
//
// `make test` leaves such tests out on every machine, and `make test-full` then runs exactly these. A plain `go test`
// runs each test for which this machine has what it needs.
package need

import (
	"os"
	"os/exec"
	"slices"
	"strings"
	"testing"
)

// LeftOut begins the message of a test that `make test` skips. The rest of the message is what the test needs.
const LeftOut = "left out, because it needs "

// GoOnly reports whether `make test` runs the tests.
func GoOnly() bool { return os.Getenv("REQUORUM_GO_ONLY") != "" }

// Full leaves the test to `make test-full`. what is a noun for the summary of `make test`, such as "Patroni".
func Full(t testing.TB, what string) {
	t.Helper()
	if GoOnly() {
		t.Skip(LeftOut + what)
	}
}

// Time leaves a long scenario to `make test-full`, unless it is one of the named tests or a part of one.
func Time(t testing.TB, except ...string) {
	t.Helper()
	if name, _, _ := strings.Cut(t.Name(), "/"); !slices.Contains(except, name) {
		Full(t, "time for further disasters")
	}
}

// Root skips the test unless it runs as root.
func Root(t testing.TB) {
	t.Helper()
	Full(t, "root")
	if os.Geteuid() != 0 {
		t.Skip("needs root")
	}
}

// Programs skips the test unless these programs are in the PATH.
func Programs(t testing.TB, names ...string) {
	t.Helper()
	Full(t, "programs of the system")
	for _, name := range names {
		if _, err := exec.LookPath(name); err != nil {
			t.Skipf("%v: make test-full installs it", err)
		}
	}
}

// Package need is the one way to gate a test. A test states its tier, and what it needs from outside of Go.
//
// The environment variable REQUORUM_TIER selects the tier of a run: test, ci or nightly. A plain `go test` is in the
// tier test, and -short selects [Quick].
package need

import (
	"flag"
	"fmt"
	"os"
	"os/exec"
	"testing"
)

// A Level is a tier of tests. A run of one tier includes the tests of the lower tiers.
type Level int

const (
	Quick   Level = iota // `make check`: no server, and little data; a test without a gate is in this tier
	Test                 // `make test`: needs only Go
	CI                   // `.ci/run`
	Nightly              // `make nightly`
)

// LeftOut begins the message of a test that `make test` leaves to the tier ci. The rest is what the test needs.
const LeftOut = "left out, because it needs "

// Reaches reports whether this run includes the tests of a tier.
func Reaches(tier Level) bool { return current() >= tier }

func current() Level {
	if testing.Testing() && flag.Parsed() && testing.Short() {
		return Quick
	}
	switch name := os.Getenv("REQUORUM_TIER"); name {
	case "test", "":
		return Test
	case "ci":
		return CI
	case "nightly":
		return Nightly
	default:
		panic(fmt.Sprintf("REQUORUM_TIER=%s: the tiers are test, ci and nightly", name))
	}
}

// Tier skips the test unless this run reaches its tier.
func Tier(t testing.TB, tier Level) {
	t.Helper()
	switch {
	case Reaches(tier):
	case tier == Test:
		t.Skip("make test runs it")
	case tier == CI:
		Extra(t, "time for further disasters")
	default:
		t.Skip("make nightly runs it")
	}
}

// Extra states that the test needs more than Go, and so belongs to the tier ci or a higher one. what is a noun for the
// summary of `make test`, such as "Patroni".
func Extra(t testing.TB, what string) {
	t.Helper()
	if !Reaches(CI) {
		t.Skip(LeftOut + what)
	}
}

// Missing ends a test because this machine lacks what the test needs. The test is skipped, but a nightly run fails,
// because a lab that has not run has not passed.
func Missing(t testing.TB, format string, args ...any) {
	t.Helper()
	if Reaches(Nightly) {
		t.Fatalf(format, args...)
	}
	t.Skipf(format, args...)
}

// Root states that the test must run as root.
func Root(t testing.TB) {
	t.Helper()
	Extra(t, "root")
	if os.Geteuid() != 0 {
		Missing(t, "needs root")
	}
}

// Programs states that the test runs these programs, which are paths or names in the PATH.
func Programs(t testing.TB, names ...string) {
	t.Helper()
	Extra(t, "programs of the system")
	for _, name := range names {
		if _, err := exec.LookPath(name); err != nil {
			Missing(t, "%v: make packages installs it", err)
		}
	}
}

// Provided returns an environment variable in which the target of a lab names what it has installed or built.
func Provided(t testing.TB, variable string) string {
	t.Helper()
	Extra(t, "the servers of a lab")
	value := os.Getenv(variable)
	if value == "" {
		Missing(t, "%s is not set: run this test with the target of its lab in e2e/labs.mk", variable)
	}
	return value
}

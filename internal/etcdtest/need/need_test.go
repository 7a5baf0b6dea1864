package need

import (
	"runtime"
	"testing"
)

// ending records how a gate ends a test.
type ending struct {
	testing.TB
	how string
}

func (*ending) Helper()                 {}
func (e *ending) Skip(...any)           { e.end("skipped") }
func (e *ending) Skipf(string, ...any)  { e.end("skipped") }
func (e *ending) Fatalf(string, ...any) { e.end("failed") }

func (e *ending) end(how string) {
	e.how = how
	runtime.Goexit()
}

func outcome(gate func(testing.TB)) string {
	e, ended := &ending{how: "run"}, make(chan struct{})
	go func() {
		defer close(ended)
		gate(e)
	}()
	<-ended
	return e.how
}

func TestGates(t *testing.T) {
	Tier(t, Test)
	for name, c := range map[string]struct {
		gate func(testing.TB)
		want [3]string // in the tiers test, ci and nightly
	}{
		"tier test":         {func(t testing.TB) { Tier(t, Test) }, [3]string{"run", "run", "run"}},
		"tier ci":           {func(t testing.TB) { Tier(t, CI) }, [3]string{"skipped", "run", "run"}},
		"tier nightly":      {func(t testing.TB) { Tier(t, Nightly) }, [3]string{"skipped", "skipped", "run"}},
		"a program":         {func(t testing.TB) { Programs(t, "sh") }, [3]string{"skipped", "run", "run"}},
		"a missing program": {func(t testing.TB) { Programs(t, "/absent") }, [3]string{"skipped", "skipped", "failed"}},
	} {
		for i, tier := range []string{"test", "ci", "nightly"} {
			t.Setenv("REQUORUM_TIER", tier)
			if got := outcome(c.gate); got != c.want[i] {
				t.Errorf("a test that needs %s is %s in the tier %s, want %s", name, got, tier, c.want[i])
			}
		}
	}
}

// In the tier ci, a plain `go test ./...` would boot hosts, and exceed Go's time limit.
func TestDefaultTier(t *testing.T) {
	Tier(t, Test)
	t.Setenv("REQUORUM_TIER", "")

	if got := current(); got != Test {
		t.Errorf("the default tier is %d, want %d", got, Test)
	}
}

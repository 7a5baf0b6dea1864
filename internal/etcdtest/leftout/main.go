// Command leftout reads the output of `go test -json`, and finds the tests that `make test` has left out.
//
//	leftout summary FILE       counts these tests by what they need
//	leftout packages FILE      prints their packages
//	leftout pattern FILE       prints the value of `go test -run` that selects them
//	leftout confirm FILE REST  fails unless the run in REST has started each of them
package main

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"regexp"
	"slices"
	"strings"

	"github.com/requorum/requorum/internal/etcdtest/need"
)

var errUsage = errors.New("usage: leftout summary|packages|pattern FILE, or leftout confirm FILE REST")

func main() {
	if err := run(os.Stdout, os.Args[1:]); err != nil {
		fmt.Fprintln(os.Stderr, "leftout:", err)
		os.Exit(1)
	}
}

func run(w io.Writer, args []string) error {
	if len(args) < 2 {
		return errUsage
	}
	first, err := read(args[1])
	if err != nil {
		return err
	}
	switch {
	case args[0] == "summary":
		first.printSummary(w)
	case args[0] == "packages":
		fmt.Fprintln(w, strings.Join(first.packages(), " "))
	case args[0] == "pattern":
		fmt.Fprintln(w, first.pattern())
	case args[0] == "confirm" && len(args) == 3:
		rest, err := read(args[2])
		if err != nil {
			return err
		}
		return first.confirm(rest)
	default:
		return errUsage
	}
	return nil
}

// testID names a test or a subtest.
type testID struct{ Package, Test string }

// testRun is what one `go test` has done.
type testRun struct {
	started map[testID]bool
	leftOut map[testID]string // with what each test needs
}

func read(path string) (testRun, error) {
	f, err := os.Open(path)
	if err != nil {
		return testRun{}, err
	}
	defer f.Close()
	r := testRun{started: map[testID]bool{}, leftOut: map[testID]string{}}
	for events := json.NewDecoder(f); events.More(); {
		var event struct {
			testID
			Output string
		}
		if err := events.Decode(&event); err != nil {
			return testRun{}, fmt.Errorf("read %s: %w", path, err)
		}
		r.started[event.testID] = true
		if _, what, found := strings.Cut(event.Output, need.LeftOut); found {
			r.leftOut[event.testID] = strings.TrimSpace(what)
		}
	}
	return r, nil
}

func (r testRun) printSummary(w io.Writer) {
	counts := map[string]int{}
	for _, what := range r.leftOut {
		counts[what]++
	}
	fmt.Fprintln(w, "\nLeft out: the linter, the race detector, and the tests that need")
	for _, what := range slices.Sorted(maps.Keys(counts)) {
		fmt.Fprintf(w, "  %-32s %3d\n", what, counts[what])
	}
	fmt.Fprintln(w, "`make test-full` adds them.")
}

func (r testRun) packages() []string {
	var all []string
	for id := range r.leftOut {
		all = append(all, id.Package)
	}
	slices.Sort(all)
	return slices.Compact(all)
}

func (r testRun) pattern() string {
	var all []string
	for id := range r.leftOut {
		all = append(all, "^"+strings.ReplaceAll(regexp.QuoteMeta(id.Test), "/", "$/^")+"$")
	}
	slices.Sort(all)
	return strings.Join(all, "|")
}

func (r testRun) confirm(rest testRun) error {
	var missing []error
	for id := range r.leftOut {
		if !rest.started[id] {
			missing = append(missing, fmt.Errorf("%s in %s has not run: its name must be the same in every run",
				id.Test, id.Package))
		}
	}
	return errors.Join(missing...)
}

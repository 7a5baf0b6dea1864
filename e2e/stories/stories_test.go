package stories

import (
	"cmp"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"

	"github.com/requorum/requorum/internal/etcdtest/command"
	"github.com/requorum/requorum/internal/etcdtest/need"
)

// fixedSeeds are the stories of an ordinary test run, beside the tours.
const fixedSeeds = "3,16,20,269,10007,14026,30016"

// longRun is the number of seeds from which a run also plays the tours.
const longRun = 30

// program is the requorum that runs.
var program string

// canCapture is false if the program is older than capture.
var canCapture = true

func TestMain(m *testing.M) {
	os.Exit(command.Main(m, func(built, _ string) { program = built }))
}

// TestStories plays the story of each seed, and fails with a shell script for each story that violates an invariant.
// It also fails if a comparison was never reached, although its fixed story was played.
//
// REQUORUM_STORIES are the seeds, such as 7,100-159. REQUORUM_STORIES_WITH is the commit whose program runs instead of
// this tree's. REQUORUM_STORIES_SHRINK=no prints a failing story as it was played. The story of a single seed is also
// printed if it passes.
func TestStories(t *testing.T) {
	need.Tier(t, need.CI)
	commit := os.Getenv("REQUORUM_STORIES_WITH")
	if commit != "" {
		program = command.AtCommit(t, commit)
		canCapture = exec.Command("git", "cat-file", "-e", commit+":e2e/capture_test.go").Run() == nil
	}
	list := os.Getenv("REQUORUM_STORIES")
	seeds := parseSeeds(t, cmp.Or(list, fixedSeeds))
	if list == "" || len(seeds) >= longRun {
		seeds = append(seeds, filter(tours, func(seed int) bool { return !slices.Contains(seeds, seed) })...)
	}

	var mu sync.Mutex
	found, reached, scripts := map[string][]int{}, tally{}, map[int]string{}
	t.Cleanup(func() {
		fmt.Print(reached, summary(len(scripts), found))
		if commit != "" { // its JSON can lack what a judge reads
			return
		}
		for seed, script := range scripts {
			if missed := reached.missedBy(seed); len(missed) > 0 {
				t.Errorf("no story has checked these violations, although seed %d must: %s", seed, strings.Join(missed, "; "))
				fmt.Print(script)
			}
		}
	})
	for _, seed := range seeds {
		t.Run(strconv.Itoa(seed), func(t *testing.T) {
			if fixedStories[seed].needsRoot {
				need.Root(t)
			}

			t.Parallel()
			s := play(t, seed, nil)
			mu.Lock()
			scripts[seed] = s.script()
			for c, count := range s.reached {
				reached[c] += count
			}
			for _, kind := range s.violations {
				found[kind] = append(found[kind], seed)
			}
			mu.Unlock()

			if len(s.violations) == 0 {
				if len(seeds) == 1 {
					fmt.Print(s.script())
				}
				return
			}
			if os.Getenv("REQUORUM_STORIES_SHRINK") != "no" && !s.isFixed() {
				s = shrink(t, s)
			}
			t.Errorf("seed %d violates %s", seed, strings.Join(s.violations, "; "))
			fmt.Print(s.script()) // t.Log would indent it
		})
	}
}

// parseSeeds returns the seeds of a list such as 7,100-159.
func parseSeeds(t *testing.T, list string) (seeds []int) {
	t.Helper()
	for part := range strings.SplitSeq(list, ",") {
		ends := strings.SplitN(part, "-", 2)
		first, err1 := strconv.Atoi(ends[0])
		last, err2 := strconv.Atoi(ends[len(ends)-1])
		if err1 != nil || err2 != nil || last < first {
			t.Fatalf("seeds %q: expected numbers and ranges, such as 7,100-159", list)
		}
		for seed := first; seed <= last; seed++ {
			seeds = append(seeds, seed)
		}
	}
	return seeds
}

// summary lists each kind of violation with the seeds that found it, ordered by invariant.
func summary(stories int, found map[string][]int) string {
	var b strings.Builder
	fmt.Fprintf(&b, "%d stories, %d kinds of violation\n", stories, len(found))
	for _, kind := range slices.Sorted(maps.Keys(found)) {
		fmt.Fprintf(&b, "  %s: seeds %v\n", kind, slices.Sorted(slices.Values(found[kind])))
	}
	return b.String()
}

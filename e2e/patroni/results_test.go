package patroni

import (
	"fmt"
	"maps"
	"os"
	"runtime"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"
)

// An outcome is what a scenario has shown.
type outcome struct {
	version     string  // of Patroni
	verdict     string  // of the last restore or rollback, or ""
	seconds     float64 // its RTO: until the agents were proven
	writable    float64 // from the start of the restore until the primary accepted writes, 0 for unknown
	lost, acked int     // rows
	parts       string  // of the time until the primary accepted writes, "" if they were not measured
}

var (
	outcomes     = map[string]outcome{} // by test
	outcomesLock sync.Mutex
)

// record adds to the outcome of a test.
func record(t *testing.T, add func(*outcome)) {
	outcomesLock.Lock()
	defer outcomesLock.Unlock()
	o := outcomes[t.Name()]
	add(&o)
	outcomes[t.Name()] = o
}

// printMachine prints what the times depend on.
func printMachine() {
	load, _ := os.ReadFile("/proc/loadavg") // "" if the file is missing
	average, _, _ := strings.Cut(string(load), " ")
	fmt.Printf("\n%d processors, load %s at the end\n\n", runtime.NumCPU(), average)
}

// printComparison prints a table of what was done by hand, and with requorum after the same disaster.
func printComparison() {
	printMachine()
	fmt.Print("| scenario | Patroni | by hand: writable after s | lost rows | requorum: writable after s | " +
		"lost rows |\n" +
		"| --- | --- | --- | --- | --- | --- |\n")
	for _, test := range slices.Sorted(maps.Keys(outcomes)) {
		scenario, byHand := strings.CutPrefix(test, "TestDanger")
		if !byHand {
			continue
		}
		fmt.Printf("| %s | %s |", scenario, outcomes[test].version)
		for _, o := range []outcome{outcomes[test], outcomes["Test"+scenario]} {
			if o.acked == 0 {
				fmt.Print(" | |")
				continue
			}
			fmt.Printf(" %s | %d of %d |", o.writableText(), o.lost, o.acked)
		}
		fmt.Println()
	}
	printParts()
}

// printParts prints the times that tests have measured in parts.
func printParts() {
	fmt.Println()
	for _, test := range slices.Sorted(maps.Keys(outcomes)) {
		if o := outcomes[test]; o.parts != "" {
			fmt.Printf("%s: %s\n", strings.TrimPrefix(test, "Test"), o.parts)
		}
	}
}

// measureParts records where the time until the primary accepted writes went: steps are what was done until etcd was
// there, at the time opened.
func (l *lab) measureParts(steps string, opened time.Time) {
	l.t.Helper()
	log, err := os.ReadFile(l.leader().log())
	if err != nil {
		l.t.Fatal(err)
	}
	var promoted, ready time.Time
	for line := range strings.Lines(string(log)) {
		at, err := time.Parse("2006-01-02 15:04:05.000 MST", line[:min(len(line), len("2006-01-02 15:04:05.000 UTC"))])
		switch {
		case err != nil: // a line of Patroni
		case strings.Contains(line, "received promote request"):
			promoted = at
		case strings.Contains(line, "is ready to accept connections"):
			ready = at
		}
	}
	if promoted.Before(opened) || ready.Before(promoted) {
		l.t.Errorf("etcd was there at %s, PostgreSQL was promoted at %s and ready at %s", opened, promoted, ready)
	}
	parts := fmt.Sprintf("%s; election by Patroni %.1f s; promotion of PostgreSQL %.1f s", steps,
		promoted.Sub(opened).Seconds(), ready.Sub(promoted).Seconds())
	l.t.Log(parts)
	record(l.t, func(o *outcome) { o.parts = parts })
}

// writableText returns the time until the primary accepted writes, or "" if it is unknown.
func (o outcome) writableText() string {
	if o.writable == 0 {
		return ""
	}
	return fmt.Sprintf("%.1f", o.writable)
}

// printOutcomes prints a table of the results.
func printOutcomes() {
	printMachine()
	fmt.Print("| scenario | Patroni | verdict | writable after s | proven after s | lost rows |\n" +
		"| --- | --- | --- | --- | --- | --- |\n")
	for _, test := range slices.Sorted(maps.Keys(outcomes)) {
		o := outcomes[test]
		proven := ""
		if o.verdict != "" {
			proven = fmt.Sprintf("%.0f", o.seconds)
		}
		fmt.Printf("| %s | %s | %s | %s | %s | %d of %d |\n", strings.TrimPrefix(test, "Test"), o.version, o.verdict,
			o.writableText(), proven, o.lost, o.acked)
	}
	printParts()
}

// count ends the writer, and returns the primary and how many acknowledged rows it lacks.
func (l *lab) count() (p *node, lost int) {
	l.t.Helper()
	acked := l.writer.stop()
	p = l.leader()
	lost = p.lacks(acked)
	l.t.Logf("Patroni %s: %s leads in the end, and lacks %d of %d acknowledged rows", l.version, p.name, lost,
		len(acked))
	if len(acked) < 50 {
		l.t.Errorf("only %d rows were written: the test shows nothing", len(acked))
	}
	record(l.t, func(o *outcome) { o.version, o.lost, o.acked = l.version, lost, len(acked) })
	return p, lost
}

// accounted fails the test if the primary lacks an acknowledged row, or if another node than the named ones leads.
// Without names any node may lead.
func (l *lab) accounted(names ...string) {
	l.t.Helper()
	p, lost := l.count()
	if lost > 0 {
		l.t.Errorf("%d acknowledged rows are lost", lost)
	}
	if len(names) > 0 && !slices.Contains(names, p.name) {
		l.t.Errorf("%s leads, not %s", p.name, strings.Join(names, " or "))
	}
}

// lossy fails the test if the primary has all acknowledged rows, because the test then shows no danger.
func (l *lab) lossy() {
	l.t.Helper()
	if _, lost := l.count(); lost == 0 {
		l.t.Error("no row is lost: the test shows nothing")
	}
}

// printResults prints the table of the tests that have run: the comparison with a restore by hand, the seeds that were
// asked for, or the scenarios.
func printResults() {
	isByHand := func(test string) bool { return strings.HasPrefix(test, "TestDanger") }
	switch {
	case slices.ContainsFunc(slices.Collect(maps.Keys(outcomes)), isByHand):
		printComparison()
	case os.Getenv("REQUORUM_LAB_SEEDS") == "":
		printOutcomes()
	}
	printSeeds()
}

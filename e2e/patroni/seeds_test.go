package patroni

import (
	"cmp"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/requorum/requorum/agents"
	"github.com/requorum/requorum/internal/etcdtest/command"
)

// fixedSeeds are played if no others are asked for. Their stories are short. With the program of racingCommit,
// the seeds 72, 140, 262, 317 and 394 have lost rows.
const fixedSeeds = "5,317"

// TestSeeds plays the stories of the seeds that `make lab SEEDS=…` names.
func TestSeeds(t *testing.T) {
	t.Parallel()
	seeds, err := parseSeeds(cmp.Or(os.Getenv("REQUORUM_LAB_SEEDS"), fixedSeeds))
	if err != nil {
		t.Fatal(err)
	}
	for _, seed := range seeds {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			t.Parallel()
			s := draw(seed)
			if s.synchronous == "quorum" && patroni.version < "4" {
				s.synchronous = "true" // Patroni 3 has no quorum commit
			}
			t.Logf("seed %d: %s", seed, s)
			row, begun := &seedRow{story: s}, time.Now()
			t.Cleanup(func() {
				if t.Failed() && len(row.problems) == 0 {
					row.problems = []string{"the play broke off"}
				}
				row.took = time.Since(begun)
				seedRows.Store(seed, row)
			})
			p := newPlay(t, s)
			p.disaster()
			p.judge(p.operate(), row)
		})
	}
}

// judge counts the rows, and fails the test unless the play has ended as it should.
func (p *play) judge(results []command.Result, row *seedRow) {
	p.t.Helper()
	fail := func(format string, args ...any) {
		p.t.Helper()
		row.problems = append(row.problems, fmt.Sprintf(format, args...))
		p.t.Errorf(format, args...)
	}
	var output strings.Builder
	for _, r := range results {
		row.exits = append(row.exits, strings.Replace(strconv.Itoa(r.Code), "-1", "killed", 1))
		fmt.Fprintln(&output, r)
	}
	if err := os.WriteFile(filepath.Join(p.dir, "requorum.log"), []byte(output.String()), 0o644); err != nil {
		p.t.Fatal(err)
	}
	if problem := p.wrongEnd(results); problem != "" {
		fail("%s", problem)
		p.t.Logf("the last command:\n%s", results[len(results)-1])
	}
	p.switchOn(func(*node) bool { return true })
	p.endLag()
	want := p.writer.count() + 10
	if !within(time.Minute, func() bool { return p.writer.count() >= want }) {
		p.standing("after")
		fail("no writable primary")
		return
	}
	acked, leader := p.writer.stop(), p.leader()
	lost := missing(missing(acked, leader.rows()), p.excused)
	p.standing("after")
	row.lost, row.same = fmt.Sprintf("%d of %d", len(lost), len(acked)), "yes"
	record(p.t, func(o *outcome) { o.version, o.lost, o.acked = p.version, len(lost), len(acked) })
	if len(lost) > 0 {
		fail("%d rows lost", len(lost))
	}
	switch {
	case p.gone == p.last:
		row.same = fmt.Sprintf("gone, with %d rows", len(p.excused))
	case leader != p.last:
		row.same = "no"
		fail("%s leads, not %s", leader.name, p.last.name)
	}
	if strings.Contains(output.String(), "sets ignore_slots") {
		silences := func(e event) bool { // Patroni does not answer after a start without etcd
			return (e.action == patroniKilled || e.action == patroniRestarted) &&
				(e.step <= inOutage || e.step == planned && e.onPrimary)
		}
		if p.story.loss != powerFailure && p.gone == nil && !slices.ContainsFunc(p.story.events, silences) {
			fail("the settings of the nodes were not read")
		}
		p.settings = p.protected(p.settings)
	}
	if wrong := p.leftovers(p.settings); wrong != "" {
		p.t.Log(wrong)
		fail("%s is wrong", strings.Fields(wrong)[0])
	}
}

// wrongEnd returns what is wrong with the exit codes of the commands, or "".
func (p *play) wrongEnd(results []command.Result) string {
	p.t.Helper()
	last := results[len(results)-1]
	refused := func(r command.Result) bool { return r.Code == command.ExitRefused }
	switch {
	case refused(last) && len(results) > 1 && results[len(results)-2].Code == -1 && !p.openedAt.IsZero() &&
		strings.Contains(last.Stderr, "cluster dcs is healthy"):
		return "" // requorum was killed after its run had ended; the keys show whether that is true
	case p.program == program && slices.ContainsFunc(results, refused):
		return "refused"
	case last.Code == command.ExitOK:
		return ""
	case last.Code != command.ExitAgents:
		return fmt.Sprintf("exit code %d", last.Code)
	}
	r := reported(p.t, last)
	verdict := r.verdict(p.t).Verdict
	switch {
	case r.unfinished():
		return "unfinished"
	case p.gone == p.last, p.gone != nil && verdict != agents.DataLossSuspected:
		return "" // the proof lacks a node
	}
	return verdict
}

// parseSeeds parses a list such as 7,100-159.
func parseSeeds(list string) (seeds []uint64, err error) {
	for part := range strings.SplitSeq(list, ",") {
		from, to, isRange := strings.Cut(part, "-")
		if !isRange {
			to = from
		}
		first, errFirst := strconv.ParseUint(from, 10, 63)
		last, errLast := strconv.ParseUint(to, 10, 63)
		if errFirst != nil || errLast != nil || last < first || last-first >= 10_000 {
			return nil, fmt.Errorf("SEEDS=%s: give numbers, or ranges of up to 10,000, such as 7,100-159", list)
		}
		for seed := first; seed <= last; seed++ {
			seeds = append(seeds, seed)
		}
	}
	return seeds, nil
}

func TestParseSeeds(t *testing.T) {
	t.Parallel()
	if got, err := parseSeeds("7,10-12"); err != nil || !slices.Equal(got, []uint64{7, 10, 11, 12}) {
		t.Errorf("%v, %v", got, err)
	}
	for _, list := range []string{"", "a", "3-", "-3", "5-4", "1,,2", "0-10000"} {
		if got, err := parseSeeds(list); err == nil {
			t.Errorf("%q gives %v", list, got)
		}
	}
}

// A seedRow is a row of the table of seeds.
type seedRow struct {
	story      story
	lost, same string // "" if no primary was there to count on
	exits      []string
	took       time.Duration
	problems   []string
}

// seedRows has a *seedRow for each seed that was played.
var seedRows sync.Map

// printSeeds prints the table of the seeds that were played.
func printSeeds() {
	rows := map[uint64]*seedRow{}
	for seed, row := range seedRows.Range {
		rows[seed.(uint64)] = row.(*seedRow)
	}
	if len(rows) == 0 {
		return
	}
	fmt.Print("\n| seed | story | lost rows | same primary | exit codes | s | result |\n" +
		"| --- | --- | --- | --- | --- | --- | --- |\n")
	failed := 0
	for _, seed := range slices.Sorted(maps.Keys(rows)) {
		r, result := rows[seed], "ok"
		if len(r.problems) > 0 {
			result = "FAILED: " + strings.Join(r.problems, "; ")
			failed++
		}
		fmt.Printf("| %d | %s | %s | %s | %s | %.0f | %s |\n", seed, r.story, r.lost, r.same,
			strings.Join(r.exits, ", "), r.took.Seconds(), result)
	}
	fmt.Printf("\n%d of %d seeds failed\n", failed, len(rows))
}

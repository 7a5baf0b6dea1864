package local

import (
	"cmp"
	"context"
	"encoding/json"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/requorum/requorum/internal/etcd"
	"github.com/requorum/requorum/restore/machine"
)

// This file reads the runs of a unit in the journal.

var _ loggingService = systemd{}

func (s systemd) lastRun(ctx context.Context) endedRun {
	p, err := s.show(ctx, "Id", "ActiveState", "SubState", "NRestarts")
	isRunning := p.IsUp() && !p.IsRestarting()
	if err != nil || isRunning && p.CountRestarts() == 0 {
		return endedRun{}
	}

	runs := parseRuns(machine.ReadJournal(ctx, cmp.Or(p.Get("Id"), s.unit), etcd.MaxOutputLines))
	if last := len(runs) - 1; last >= 0 && p.IsUp() && !runs[last].hasEnded() {
		runs = runs[:last]
	}
	if len(runs) == 0 {
		return endedRun{}
	}
	return runs[len(runs)-1].endedRun
}

func (s systemd) presentOutput(ctx context.Context) []string {
	p, err := s.show(ctx, "Id")
	if err != nil {
		return nil
	}

	runs := parseRuns(machine.ReadJournal(ctx, cmp.Or(p.Get("Id"), s.unit), etcd.MaxOutputLines))
	if len(runs) == 0 {
		return nil
	}
	return runs[len(runs)-1].Output
}

// A journalEntry is a line of a unit's process, or one of systemd about the unit.
type journalEntry struct {
	Message  string `json:"MESSAGE"`
	Priority string `json:"PRIORITY"`
	Micros   string `json:"__REALTIME_TIMESTAMP"`
	PID      string `json:"_PID"`
	OwnRun   string `json:"_SYSTEMD_INVOCATION_ID"` // if a process of the unit wrote

	// systemd has these.
	Run        string `json:"INVOCATION_ID"`
	ExitStatus string `json:"EXIT_STATUS"`
	Result     string `json:"UNIT_RESULT"`
}

// A unitRun is one start of a unit.
type unitRun struct {
	endedRun
	id string // "" before systemd 232
}

func (r unitRun) hasEnded() bool { return r.Status != "" || r.End() != nil }

// parseRuns returns the runs in the output of journalctl, the oldest first. The last lines of a process can follow the
// report of its end, and the start of the next run.
func parseRuns(journal string) (runs []*unitRun) {
	for line := range strings.Lines(journal) {
		var e journalEntry
		if json.Unmarshal([]byte(line), &e) != nil { // no text
			continue
		}
		id, at := cmp.Or(e.Run, e.OwnRun), len(runs)-1
		if id != "" {
			at = slices.IndexFunc(runs, func(r *unitRun) bool { return r.id == id })
		}
		if at < 0 {
			at, runs = len(runs), append(runs, &unitRun{id: id})
		}
		runs[at].add(e)
	}
	return runs
}

func (r *unitRun) add(e journalEntry) {
	if micros, err := strconv.ParseInt(e.Micros, 10, 64); err == nil && (e.PID != "1" || e.ExitStatus != "") {
		r.ended = time.UnixMicro(micros)
	}
	switch {
	case e.PID != "1" && e.Priority != "" && e.Priority <= "2":
		r.Output = append(r.Output, "<"+e.Priority+">"+e.Message)
	case e.PID != "1":
		r.Output = append(r.Output, e.Message)
	case e.ExitStatus != "":
		r.Status = e.Message
	case e.Result == "oom-kill":
		r.Exit, r.Status = etcd.ExitOutOfMemory, e.Message
	case e.Result == "timeout":
		r.hasTimedOut, r.Status = true, e.Message
	case e.Result != "" && r.Exit == etcd.ExitNoFailure:
		r.Exit, r.Status = etcd.ExitFailure, cmp.Or(r.Status, e.Message)
	}
}

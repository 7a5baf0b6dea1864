package main

import (
	"fmt"
	"time"

	"github.com/requorum/requorum/drills"
	"github.com/requorum/requorum/internal/clock"
	"github.com/requorum/requorum/internal/printed"
	"github.com/requorum/requorum/internal/state"
	"github.com/requorum/requorum/storage/catalog"
)

// drillWriter writes the report of a drill for a person.
type drillWriter struct {
	drills.Report
	of *target
}

// showDrill prints the report of a drill.
func (t *target) showDrill(r drills.Report) {
	w := drillWriter{r, t}
	verdict := map[drills.Outcome]string{
		drills.Proven: "restore proven", drills.Missed: "restore proven, AN OBJECTIVE WAS MISSED",
		drills.Failed: "FAILED",
	}[r.Outcome]
	if asked, _ := state.ParseRef(r.Source.Asked, now()); !asked.Moment.IsZero() {
		verdict += fmt.Sprintf(", for revision %d, the last known state at %s", r.Source.Revision, r.Source.Asked)
	} else if asked.Revision > r.Source.Revision {
		verdict += fmt.Sprintf(", for revision %d, NOT for revision %d", r.Source.Revision, asked.Revision)
	}
	if r.Source.Asked != "" && r.Source.Note != "" {
		verdict += " (" + r.Source.Note + ")"
	}
	w.line("drill %s of %s: %s", r.ID, r.Cluster, verdict)
	if r.Source.ID != "" {
		w.line("  source    %s of %s, revision %d, %d keys, %s", r.Source.ID, r.Source.Time.Format(time.RFC3339),
			r.Source.Revision, r.Source.Keys, catalog.Size(r.Source.Bytes))
	}
	w.steps()
	w.losses()
	for _, v := range r.Agents {
		w.line("  agent     %s: %s", v.Name, v.Verdict)
	}
	for _, q := range r.Questions {
		w.line("  question  a restore will ask: %s; %s (%s)", q.What, q.Risk, q.Flag)
	}
	w.objectives()
	if f := r.Failure; f != nil {
		w.line("  failed    step %s (exit code %d)", f.Step, f.Code)
		w.line("  expected  %s", f.Expected)
		w.line("  found     %s", f.Found)
		w.line("  try       %s", f.Try)
	}
	for _, n := range r.Notes {
		w.line("  note      %s", n)
	}
	w.files()
}

func (w drillWriter) line(format string, args ...any) { printed.Linef(w.of.out, format, args...) }

func (w drillWriter) steps() {
	for _, s := range w.Steps {
		mark, detail := "ok", ""
		if !s.OK {
			mark = "FAILED"
		}
		if len(s.Evidence) > 0 {
			detail = shorten(s.Evidence[0], 110)
		}
		w.line("  %-6s %-9s %6.2f s  %s", mark, s.Name, s.Seconds, detail)
	}
}

// losses writes what the measured RPO and RTO do not include.
func (w drillWriter) losses() {
	age := func(seconds float64) string { return catalog.Age(clock.Seconds(seconds)) }
	if w.LossSeconds > 0 {
		w.line("  loss      at most %s: the longest time between two backups of the last days", age(w.LossSeconds))
	}
	if w.ReactionSeconds > 0 {
		w.line("  reaction  %s from the loss to the start of the drill, which RPO and RTO do not include",
			age(w.ReactionSeconds))
	}
}

func (w drillWriter) objectives() {
	for _, o := range w.Objectives {
		switch {
		case o.Measured == 0:
			w.line("  %-9s not measured", o.Name)
		case !o.Judged:
			w.line("  %-9s %.1f s", o.Name, o.Measured)
		case o.Met:
			w.line("  %-9s %.1f s, met (%.0f s asked for)", o.Name, o.Measured, o.Asked)
		default:
			w.line("  %-9s %.1f s, MISSED (%.0f s asked for)", o.Name, o.Measured, o.Asked)
		}
	}
}

// files writes where the report is stored, and the commands that continue from here.
func (w drillWriter) files() {
	if w.Kind == drills.Live && w.Restore != nil {
		w.line("  rollback  %s rollback %s %s", w.of.command(), w.Cluster, w.Restore.Run)
	}
	signed := "not signed"
	if w.SignedBy != "" {
		signed = "signed"
	}
	w.line("  report    %s/%s, %s", w.of.cluster.Path, w.Report.Report, signed)
	w.line("  page      requorum drills show %s --html FILE", w.ID)
}

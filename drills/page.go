package drills

import (
	"bytes"
	_ "embed"
	"fmt"
	"html/template"
	"math"
	"strings"
	"time"

	"github.com/requorum/requorum/internal/decide"
	"github.com/requorum/requorum/internal/diagnosis"
	"github.com/requorum/requorum/internal/message"
	"github.com/requorum/requorum/internal/timeout"
	"github.com/requorum/requorum/storage/catalog"
)

//go:embed page.html
var pageText string

//go:embed style.html
var styleText string

// newPage parses the template of a page. The styles, and the table of controls, are those of all pages.
func newPage(name, text string) (*template.Template, error) {
	return template.New(name).Funcs(template.FuncMap{
		"seconds": seconds, "bytes": formatSize, "number": formatNumber, "when": formatTime, "plain": message.PlainName,
		"step": message.StepTitle, "unproven": message.DescribeUnproven, "state": diagnosis.StateOf,
		"clock": func(t time.Time) string { return t.UTC().Format("15:04:05") },
		"day":   func(t time.Time) string { return t.UTC().Format(time.DateOnly) },
		"short": func(s string) string { return s[:min(len(s), 16)] },
		"objective": func(name string) string {
			if name == "drill_age" {
				return "Age of the drill before"
			}
			return strings.ToUpper(name)
		},
	}).Parse(styleText + text)
}

// Page returns the report as an HTML page for people. It has no scripts and loads nothing.
func (r *Report) Page() ([]byte, error) {
	t, err := newPage("page", pageText)
	if err != nil {
		return nil, err
	}
	var b bytes.Buffer
	if err := t.Execute(&b, view{Report: r}); err != nil {
		return nil, fmt.Errorf("page of drill %s: %w", r.ID, err)
	}
	return b.Bytes(), nil
}

// view adds to a report what the page shows. The template calls its methods.
type view struct{ *Report }

// Controls returns the requirements for which the report is evidence.
func (view) Controls() []Control { return Controls }

// Headline returns the result in a few words.
func (v view) Headline() string {
	if v.Outcome.Restored() && v.Readiness.HasFailed() {
		return "Data restored, but a real restore would not work"
	}
	switch v.Outcome {
	case Proven:
		return "Restore proven"
	case Missed:
		if v.past().Failed == finishStep {
			return "Restore proven, but only partly done"
		}
		return "Restore proven, an objective was missed"
	}
	return "Drill failed"
}

// Class returns the CSS class of the result.
func (v view) Class() string {
	if v.Readiness.HasFailed() {
		return "bad"
	}
	switch v.Outcome {
	case Proven:
		return "good"
	case Missed:
		return "fair"
	}
	return "bad"
}

// Summary describes the drill in a few sentences.
func (v view) Summary() string {
	outage, where := "", v.Kind.Place()
	switch v.Quorum {
	case decide.QuorumYes:
		where += ", the running cluster untouched"
	case decide.QuorumNo:
		outage = "etcd was down when the drill began: the real cluster had no quorum. "
	case decide.QuorumUnknown:
		outage = "It is unknown whether etcd was running when the drill began. "
	}
	if v.Source.ID == "" {
		return outage + "There was nothing to restore."
	}

	s := fmt.Sprintf("%sBackup %s of %s%s (revision %s, %s keys, %s)", outage, v.Source.ID, formatTime(v.Source.Time),
		v.Source.describeChanges(), formatNumber(v.Source.Revision), formatNumber(v.Source.Keys), formatSize(v.Source.Bytes))
	if v.RTOSeconds == 0 {
		return s + " was to be rebuilt " + where + "; the restore was not proven."
	}
	return s + fmt.Sprintf(" was rebuilt as %s %s, and proven after %s. %s", catalog.Count(len(v.Members), "member"),
		where, seconds(v.RTOSeconds), v.describeLoss())
}

// describeLoss returns the RPO of a proven restore as a sentence.
func (v view) describeLoss() string {
	rpo, lost := seconds(v.RPOSeconds), "when the drill began"
	switch {
	case v.Kind == Live:
		return "The restore has lost " + rpo + " of writes."
	case v.ReactionSeconds > 0:
		lost = "at " + formatTime(v.Started.Add(-timeout.Seconds(v.ReactionSeconds)))
	case v.Quorum == decide.QuorumNo:
		return "A restore from it would lose at most the writes of the last " + rpo + "."
	}
	return fmt.Sprintf("Had the cluster been lost %s, the writes of the last %s would have been lost.", lost, rpo)
}

// Value returns what was measured for an objective.
func (v view) Value(o Objective) string {
	if !v.IsMeasured(o) {
		return "not measured"
	}
	return seconds(o.Measured)
}

// WithoutObjective returns why a value has no limit. A drill that has failed does not read the objectives.
func (v view) WithoutObjective(name string) string {
	if v.Outcome == Failed {
		return "not judged, because the drill failed"
	}
	return "to judge it, set objectives." + name + " in requorum.yaml"
}

// tile is a measured value at the top of the page.
type tile struct {
	Name, Value, Detail, Class string
	Share                      int // in percent of the objective, at most 100; -1 without an objective
}

// Tiles returns the values at the top of the page.
func (v view) Tiles() []tile {
	rto := v.objectiveTile("rto", "Restore time (RTO)", v.RTOSeconds)
	if v.RTOSeconds == 0 {
		rto.Value = "not proven"
	} else if v.RTOBasis != "" {
		rto.Detail += "; " + v.LastRestore.Text()
	}
	loss := v.objectiveTile("rpo", "Data loss (RPO)", v.RPOSeconds)
	if v.LossSeconds > 0 {
		loss.Detail += fmt.Sprintf("; at most %s, between two backups of the last %d days",
			seconds(v.LossSeconds), gapDays)
	}
	reaction := tile{Name: "Reaction time", Value: "not measured", Detail: "until people begin the restore", Share: -1}
	if v.ReactionSeconds > 0 {
		reaction.Value, reaction.Detail = seconds(v.ReactionSeconds), "from the loss to the start of the drill"
	}
	keys := tile{Name: "Keys", Value: formatNumber(v.Source.Keys), Detail: "in the backup", Share: -1}
	if c := v.Content; c != nil {
		keys = tile{
			Name: "Keys compared", Value: formatNumber(c.Compared), Share: -1, Class: "good",
			Detail: fmt.Sprintf("%s different, %s removed as planned", formatNumber(c.Different),
				formatNumber(c.Removed)),
		}
		if c.Different > 0 {
			keys.Class = "bad"
		}
	}
	return []tile{rto, loss, reaction, keys}
}

// objectiveTile compares a measured value, in seconds, with the objective of this name.
func (v view) objectiveTile(objective, name string, measured float64) tile {
	t := tile{Name: name, Value: v.Value(Objective{Name: objective, Measured: measured}),
		Detail: v.WithoutObjective(objective), Share: -1}
	for _, o := range v.Objectives {
		if o.Name != objective || o.Asked == 0 {
			continue
		}
		t.Detail = "objective: " + seconds(o.Asked)
		if o.Judged && v.IsMeasured(o) {
			t.Share = int(math.Min(100, math.Ceil(100*o.Measured/o.Asked)))
			t.Class = map[bool]string{true: "good", false: "bad"}[o.Met]
		}
	}
	return t
}

// evidence is one thing that the drill has proven, or has failed to prove.
type evidence struct {
	OK           bool
	Name, Detail string
}

// Evidence returns the results of the comparisons on which the verdict rests. Those that the drill has not reached are
// left out.
func (v view) Evidence() (all []evidence) {
	if check := v.Step("check"); check != nil && check.OK && v.Source.HashKV != "" {
		all = append(all, evidence{true, "Backup", "the checksum and the contents match its manifest"})
	}
	if len(v.Members) > 0 {
		all = append(all, v.memberEvidence())
	}
	if c := v.Content; c != nil {
		all = append(all, evidence{c.Different == 0, "Keys", fmt.Sprintf("%s compared with the untouched backup, %s "+
			"different", formatNumber(c.Compared), formatNumber(c.Different))})
	}
	for _, a := range v.Agents {
		all = append(all, evidence{a.OK, a.Name, message.PlainName(a.Verdict)})
	}
	if c := v.Compared; c != nil && c.Hash != "not comparable" {
		all = append(all, evidence{c.Hash == "equal", "Running cluster", "its HashKV is " + c.Hash})
	}
	return all
}

func (v view) memberEvidence() evidence {
	healthy, hashes := 0, map[string]bool{}
	for _, m := range v.Members {
		if m.Healthy {
			healthy++
		}
		hashes[m.Hash] = true
	}
	e := evidence{healthy == len(v.Members), "Members", fmt.Sprintf("%d of %d healthy", healthy, len(v.Members))}
	if hash := v.Members[0].Hash; e.OK && len(hashes) == 1 && hash != "unknown" {
		e.Detail += ", with HashKV " + hash
	}
	return e
}

// bar is a step in the timeline. X and Width are in thousandths of the timeline's width.
type bar struct {
	Step
	X, Width float64
	Class    string
}

// Timeline returns the steps as bars.
func (v view) Timeline() []bar {
	total := v.Ended.Sub(v.Started).Seconds()
	if total <= 0 {
		total = 1
	}
	var bars []bar
	for _, s := range v.Steps {
		b := bar{
			Step: s, Class: "step",
			X:     1000 * math.Max(0, s.Started.Sub(v.Started).Seconds()) / total,
			Width: math.Max(4, 1000*s.Seconds/total),
		}
		b.X = math.Min(b.X, 1000-b.Width)
		if s.Restore {
			b.Class = "restore"
		}
		if !s.OK {
			b.Class = "bad"
		}
		bars = append(bars, b)
	}
	return bars
}

// Axis returns the labels below the timeline.
func (v view) Axis() []string {
	total := v.Ended.Sub(v.Started).Seconds()
	return []string{"0", seconds(total / 4), seconds(total / 2), seconds(total * 3 / 4), seconds(total)}
}

// chart shows one value of this drill and the previous ones.
type chart struct {
	Name        string
	Scale       []string // the labels, from the top
	Columns     []column
	Objective   float64 // distance from the top in thousandths of the height; -1 without an objective
	Asked       string
	First, Last string
	HasFailed   bool // a column stands for a failed drill, and for no value
}

type column struct {
	X, Y, Width, Height float64
	Class, Title        string
}

// Charts returns the charts of RTO and RPO.
func (v view) Charts() []chart {
	all := append(append([]Past{}, v.Trend...), v.Report.past())
	if len(all) < 2 {
		return nil
	}
	var charts []chart
	for _, name := range []string{"rto", "rpo"} {
		const layout = "2006-01-02 15:04"
		c := chart{
			Name: strings.ToUpper(name), Objective: -1,
			First: all[0].Started.UTC().Format(layout), Last: all[len(all)-1].Started.UTC().Format(layout),
		}
		value := func(p Past) float64 {
			if name == "rto" {
				return p.RTOSeconds
			}
			return p.RPOSeconds
		}
		top := 0.0
		for _, p := range all {
			top = math.Max(top, value(p))
		}
		for _, o := range v.Objectives {
			if o.Name == name && o.Asked > 0 && o.Asked < 4*top { // a much higher objective would make all columns tiny
				top = math.Max(top, o.Asked)
				c.Objective, c.Asked = o.Asked, seconds(o.Asked)
			}
		}
		if top == 0 {
			continue
		}
		top *= 1.08
		if c.Objective > 0 {
			c.Objective = 1000 * (1 - c.Objective/top)
		}
		c.Scale = []string{seconds(top), seconds(top / 2), "0"}
		slot := 1000 / math.Max(float64(len(all)), 8)
		for i, p := range all {
			h := 1000 * value(p) / top
			class := map[Outcome]string{Proven: "good", Missed: "fair"}[p.Outcome]
			title := fmt.Sprintf("%s: %s %s", formatTime(p.Started), c.Name, seconds(value(p)))
			if class == "" {
				c.HasFailed = true
				class, h, title = "bad", 1000, fmt.Sprintf("%s: failed at %s", formatTime(p.Started),
					message.StepTitle(p.Failed))
			}
			if i == len(all)-1 {
				class += " now"
			}
			c.Columns = append(c.Columns, column{
				X: float64(i)*slot + slot*0.15, Y: 1000 - h, Width: slot * 0.7, Height: h, Class: class, Title: title,
			})
		}
		charts = append(charts, c)
	}
	return charts
}

// formatSize formats a number of bytes for a person, without line breaks.
func formatSize(n int64) string { return strings.ReplaceAll(catalog.Size(n), " ", "\u202f") }

// formatNumber separates groups of three digits with narrow spaces.
func formatNumber(n int64) string {
	text := fmt.Sprint(n)
	for i := len(text) - 3; i > 0 && text[i-1] != '-'; i -= 3 {
		text = text[:i] + "\u202f" + text[i:]
	}
	return text
}

func formatTime(t time.Time) string {
	if t.IsZero() {
		return "never"
	}
	return t.UTC().Format("2006-01-02 15:04:05 UTC")
}

package service

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/requorum/requorum/storage/catalog"
)

// historyHours is how many hours the picture on the page shows.
const historyHours = 7 * 24

// recordedHour sums up the records of runs that started in one hour.
type recordedHour struct{ backup, failedBackup, drill, failedDrill bool }

// History shows what happened to a cluster in the last days, by the hour.
type History struct {
	From  time.Time // of the first hour
	hours [historyHours]recordedHour
}

// NewHistory sums up the records of the last days until now.
func NewHistory(runs []catalog.Run, now time.Time) *History {
	h := &History{From: now.UTC().Truncate(time.Hour).Add(-(historyHours - 1) * time.Hour)}
	for _, r := range runs {
		i := int(r.Started.Sub(h.From) / time.Hour)
		if r.Started.Before(h.From) || i >= historyHours {
			continue
		}
		hour, ok := &h.hours[i], r.Outcome == string(ok) || r.Outcome == string(partly)
		switch {
		case r.Kind == "backup" && ok:
			hour.backup = true
		case r.Kind == "backup":
			hour.failedBackup = true
		case r.Kind == catalog.DrillRecords && ok:
			hour.drill = true
		case r.Kind == catalog.DrillRecords:
			hour.failedDrill = true
		}
	}
	return h
}

// Outage is a time in which a cluster did not serve.
type Outage struct{ From, Until time.Time } // Until is zero while it lasts

// trackOutages adds what an observation shows to the outages of the last days.
func trackOutages(outages []Outage, down bool, now time.Time) []Outage {
	outages = slices.DeleteFunc(outages, func(o Outage) bool {
		return !o.Until.IsZero() && now.Sub(o.Until) > historyHours*time.Hour
	})
	open := len(outages) > 0 && outages[len(outages)-1].Until.IsZero()
	switch {
	case down && !open:
		return append(outages, Outage{From: now})
	case !down && open:
		outages[len(outages)-1].Until = now
	}
	return outages
}

// historyBar is a bar in the picture. X and Width are in hours.
type historyBar struct {
	X, Width float64
	Class    string
	Title    string
}

// picture returns the bars for backups, gaps, drills and outages. rpo is the objective, or 0: then there are no gaps.
func (h *History) picture(outages []Outage, rpo time.Duration, now time.Time) []historyBar {
	var marks []historyBar
	add := func(i int, class, what string) {
		if last := len(marks) - 1; last >= 0 && marks[last].Class == class && marks[last].X+
			marks[last].Width == float64(i) {
			marks[last].Width++
			return
		}
		at := h.From.Add(time.Duration(i) * time.Hour)
		marks = append(marks, historyBar{float64(i), 1, class, what + ", " + at.Format("2006-01-02 15:04 UTC")})
	}
	last := -1 // hour of the last backup
	for i, hour := range h.hours {
		if h.From.Add(time.Duration(i) * time.Hour).After(now) {
			break
		}
		switch {
		case hour.backup:
			last = i
			add(i, "backup", "backups from")
		case last >= 0 && rpo > 0 && time.Duration(i-last)*time.Hour > rpo:
			add(i, "gap", "no backup within the objective from")
		case hour.failedBackup:
			add(i, "failed", "failed backup")
		}
	}
	for i, hour := range h.hours {
		switch {
		case hour.failedDrill:
			add(i, "drill failed", "failed drill")
		case hour.drill:
			add(i, "drill", "drill")
		}
	}
	for _, o := range outages {
		until := o.Until
		if until.IsZero() {
			until = now
		}
		x := max(0, o.From.Sub(h.From).Hours())
		marks = append(marks, historyBar{x, max(0.7, until.Sub(h.From).Hours()-x), "outage",
			fmt.Sprintf("outage from %s to %s",
				o.From.UTC().Format("2006-01-02 15:04"), until.UTC().Format("2006-01-02 15:04 UTC"))})
	}
	return marks
}

// Lane returns the vertical position of a bar.
func (m historyBar) Lane() int {
	switch {
	case m.Class == "outage":
		return 24
	case strings.HasPrefix(m.Class, "drill"):
		return 12
	}
	return 0
}

package service

import (
	"cmp"
	"fmt"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/requorum/requorum/storage/catalog"
)

// A zoom is a length of the timeline.
type zoom struct {
	name   string // in URLs and on the page
	length time.Duration
	step   time.Duration // between the moments that a click can choose
	tick   time.Duration // between the labels of the axis
	layout string        // of these labels
}

// zooms are ordered by their lengths.
var zooms = []zoom{
	{"10m", 10 * time.Minute, 5 * time.Second, 2 * time.Minute, "15:04"},
	{"1h", time.Hour, 30 * time.Second, 10 * time.Minute, "15:04"},
	{"24h", 24 * time.Hour, 10 * time.Minute, 4 * time.Hour, "15:04"},
	{"7d", week, time.Hour, 24 * time.Hour, "Jan 2"},
}

// A window is the time that a timeline or a trend shows.
type window struct {
	zoom
	From, Until time.Time
}

// windowAt returns the window that ends now, or an earlier one if that lacks the moment.
func (z zoom) windowAt(moment, now time.Time) window {
	from := now.Add(-z.length)
	if moment.Before(from) {
		from = moment.Truncate(z.length)
	}
	return window{z, from.UTC(), from.Add(z.length).UTC()}
}

// x returns the position of a time in percent of the width. Times outside the window are at its ends.
func (w window) x(t time.Time) float64 {
	return min(100, max(0, 100*t.Sub(w.From).Seconds()/w.length.Seconds()))
}

func (w window) overlaps(from, until time.Time) bool {
	return !from.After(w.Until) && !until.Before(w.From)
}

// A shape is something on a timeline. X and Width are in percent of its width.
type shape struct {
	X, Width           float64
	Class, Title, Link string
}

func (w window) shape(from, until time.Time, class, title string) shape {
	return shape{X: w.x(from), Width: w.x(until) - w.x(from), Class: class, Title: title}
}

// Axis returns the labels of the times. None is so near an end that it would stand outside.
func (w window) Axis() (labels []shape) {
	for t := w.From.Truncate(w.tick); t.Before(w.Until); t = t.Add(w.tick) {
		if x := w.x(t); x > 4 && x < 96 {
			labels = append(labels, shape{X: x, Title: t.Format(w.layout)})
		}
	}
	return labels
}

// Caption names the window.
func (w window) Caption() string {
	return w.From.Format(shortLayout) + " to " + w.Until.Format(shortLayout) + " UTC"
}

// shortLayout is for the times on a timeline, whose caption names the zone.
const shortLayout = "Jan 2 15:04"

// A timelineView shows the moments of a cluster that can be restored. The template calls its methods.
type timelineView struct {
	window
	Choice *choice // nil if no moment is chosen
	// IsPreview means that the timeline is one link to the page of its cluster, because the links of all moments of many
	// clusters would take megabytes.
	IsPreview bool

	cluster ClusterState
	now     time.Time
}

// newTimeline returns the timeline that ends now, with the shortest zoom that shows all backups.
func newTimeline(c ClusterState, now time.Time) timelineView {
	oldest := now
	if len(c.Past.Backups) > 0 {
		oldest = c.Past.Backups[0].Time
	}
	i := slices.IndexFunc(zooms, func(z zoom) bool { return now.Sub(oldest) <= z.length || z.length == week })
	return timelineView{window: zooms[i].windowAt(now, now), cluster: c, now: now}
}

// periods returns the ranges of list with what capture has stored since the listing, the oldest first.
func (c ClusterState) periods() catalog.Ranges {
	all := slices.Clone(c.Ranges)
	if len(all) == 0 || c.StoredUntil == nil {
		return all
	}

	if newest := &all[len(all)-1]; newest.State == catalog.RangeExact && c.StoredUntil.After(newest.Until) {
		newest.Until = *c.StoredUntil
	}
	return all
}

// datedPeriods returns the periods, each with both times. The time of the cluster's first or last backup replaces a
// missing time, so that all that may be unknown is shown as unknown.
func (t timelineView) datedPeriods() catalog.Ranges {
	all, backups := t.cluster.periods(), t.cluster.Past.Backups
	if len(backups) == 0 {
		return all
	}
	if len(all) == 0 { // a store was not listed
		all = catalog.Ranges{{State: catalog.RangeUnknown, Until: t.now}}
	}
	for i := range all {
		all[i].From = cmp.Or(all[i].From, backups[0].Time)
		all[i].Until = cmp.Or(all[i].Until, backups[len(backups)-1].Time)
	}
	return all
}

// rangeWords describes the states of ranges.
var rangeWords = map[catalog.RangeState]string{
	catalog.RangeExact: "every revision", catalog.RangeGap: "gap", catalog.RangeUnknown: "unknown",
}

// Periods returns the bars of the ranges.
func (t timelineView) Periods() (bars []shape) {
	for _, r := range t.datedPeriods() {
		if t.overlaps(r.From, r.Until) {
			title := fmt.Sprintf("%s from %s to %s", rangeWords[r.State], when(r.From), when(r.Until))
			bars = append(bars, t.shape(r.From, r.Until, string(r.State), title))
		}
	}
	return bars
}

// BackupPath returns an SVG path with a vertical line for each backup that has failed its verification, or has not.
func (t timelineView) BackupPath(failed bool) string {
	var path strings.Builder
	for _, b := range t.cluster.Past.Backups {
		if b.Failed == failed && t.overlaps(b.Time, b.Time) {
			fmt.Fprintf(&path, "M%.2f 0v1", t.x(b.Time))
		}
	}
	return path.String()
}

// Outages returns the bars of the times in which the cluster did not serve.
func (t timelineView) Outages() (bars []shape) {
	for _, o := range t.cluster.Outages {
		if until := cmp.Or(o.Until, t.now); t.overlaps(o.From, until) {
			bars = append(bars, t.shape(o.From, until, "outage", "outage from "+when(o.From)+" to "+when(until)))
		}
	}
	return bars
}

// Slots returns the links that choose moments. Each chooses the time at its left edge.
func (t timelineView) Slots() (slots []shape) {
	if t.IsPreview {
		return []shape{{Width: 100, Link: t.Path()}}
	}
	for at := t.From.Truncate(t.step).Add(t.step); !at.After(t.Until); at = at.Add(t.step) {
		slot := t.shape(at, at.Add(t.step), "", when(at))
		slot.Link = t.link(at.Format(time.RFC3339), t.zoom)
		slots = append(slots, slot)
	}
	return slots
}

// Path returns the address of the cluster's page.
func (t timelineView) Path() string { return "/clusters/" + url.PathEscape(t.cluster.Cluster) }

// link returns the address that chooses a value of --at, and shows it with a zoom.
func (t timelineView) link(at string, z zoom) string {
	return t.Path() + "?" + url.Values{"at": {at}, "zoom": {z.name}}.Encode() + "#timeline"
}

// Zoom returns the name of the zoom.
func (t timelineView) Zoom() string { return t.name }

// Zooms returns the links to all zooms, the longest first. They keep the chosen moment.
func (t timelineView) Zooms() (links []shape) {
	at := ""
	if t.Choice != nil {
		at = t.Choice.At
	}
	for _, z := range slices.Backward(zooms) {
		link := shape{Title: z.name, Link: t.link(at, z)}
		if z == t.zoom {
			link.Class = "current"
		}
		links = append(links, link)
	}
	return links
}

// Newest returns the link that chooses the last stored moment, or "".
func (t timelineView) Newest() string {
	last := t.lastStored(t.now)
	if last.IsZero() {
		return ""
	}
	for _, b := range slices.Backward(t.cluster.Past.Backups) {
		if !b.Failed && b.Time.Equal(last) { // its time is rounded down, and would select the backup before it
			return t.link(b.ID, t.zoom)
		}
	}
	return t.link(last.UTC().Format(time.RFC3339), t.zoom)
}

// A timelineEvent is a gap, a mass deletion or a restore. Its Title is the label of its flag.
type timelineEvent struct {
	shape
	Time, Text, LinkText string

	Row       int  // of its label; -1 if there is no room
	IsFlipped bool // the label is left of the flag

	at time.Time
}

// Limits of the events of a timeline.
const (
	shownEvents = 6  // in the list below it
	shownGaps   = 2  // of these; without capture, a cluster can have a gap before each backup
	labelWidth  = 15 // in percent
	labelRows   = 2
)

func (t timelineView) event(at time.Time, class, label, text string) timelineEvent {
	return timelineEvent{shape: t.shape(at, at, class, label), Time: at.UTC().Format(shortLayout), Text: text, at: at}
}

// Flags returns the mass deletions and the restores, the oldest first.
func (t timelineView) Flags() (flags []timelineEvent) {
	for _, d := range t.cluster.Past.Deletions {
		e := t.event(d.Time, "deletion", catalog.Count(d.Deleted, "key")+" deleted",
			fmt.Sprintf("%d of %d keys were deleted", d.Deleted, d.Of))
		e.Link, e.LinkText = t.link(fmt.Sprint(d.Before), t.zoom), "choose the state before"
		flags = append(flags, e)
	}
	for _, r := range t.cluster.Past.Restores {
		text := describeRestore(r)
		if r.Outcome != string(ok) {
			text += ": " + restoreResult(r).Text
		}
		flags = append(flags, t.event(r.Started, "restore", r.Kind, text))
	}
	flags = slices.DeleteFunc(flags, func(e timelineEvent) bool { return !t.overlaps(e.at, e.at) })
	slices.SortStableFunc(flags, func(a, b timelineEvent) int { return a.at.Compare(b.at) })
	placeLabels(flags)
	return flags
}

// placeLabels gives each flag the first row in which its label covers no earlier flag or label.
func placeLabels(flags []timelineEvent) {
	var ends [labelRows]float64
	for i := range flags {
		f := &flags[i]
		left := f.X
		if f.IsFlipped = f.X > 100-labelWidth; f.IsFlipped {
			left -= labelWidth
		}
		if f.Row = slices.IndexFunc(ends[:], func(end float64) bool { return end <= left }); f.Row >= 0 {
			ends[f.Row] = left + labelWidth
		}
	}
}

// Events returns the last gaps, mass deletions and restores, the oldest first.
func (t timelineView) Events() []timelineEvent {
	var events []timelineEvent
	for _, r := range t.datedPeriods() {
		if r.State == catalog.RangeGap && t.overlaps(r.From, r.Until) {
			text := fmt.Sprintf("gap of %s, until %s", brief(r.Until.Sub(r.From)), r.Until.UTC().Format(shortLayout))
			events = append(events, t.event(r.From, "gap", "", text))
		}
	}
	if n := len(events); n > shownGaps {
		events = events[n-1:]
		events[0].Text += ", and " + catalog.Count(n-1, "earlier gap")
	}

	events = append(events, t.Flags()...)
	slices.SortStableFunc(events, func(a, b timelineEvent) int { return a.at.Compare(b.at) })
	return events[max(0, len(events)-shownEvents):]
}

// Has reports whether the timeline has a bar of a class, which the legend then explains.
func (t timelineView) Has(class string) bool {
	return slices.ContainsFunc(append(t.Periods(), t.Outages()...), func(s shape) bool { return s.Class == class })
}

// Outage is a time in which a cluster did not serve.
type Outage struct{ From, Until time.Time } // Until is zero while it lasts

// trackOutages adds what an observation shows to the outages of the last days.
func trackOutages(outages []Outage, down bool, now time.Time) []Outage {
	outages = slices.DeleteFunc(outages, func(o Outage) bool { return !o.Until.IsZero() && now.Sub(o.Until) > week })
	open := len(outages) > 0 && outages[len(outages)-1].Until.IsZero()
	switch {
	case down && !open:
		return append(outages, Outage{From: now})
	case !down && open:
		outages[len(outages)-1].Until = now
	}
	return outages
}

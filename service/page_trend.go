package service

import (
	"fmt"
	"math"
	"strconv"
	"strings"
	"time"

	"github.com/requorum/requorum/storage/catalog"
)

// A trend is a chart of one value of the backups. Its scale begins at 0. Heights are in percent, from the top.
type trend struct {
	window
	Name, Value string
	Top, Middle string  // the labels of the scale
	Points      string  // of an SVG polyline; "" without a backup
	Area        string  // of the SVG polygon below it
	Limit       float64 // the height of the quota; -1 if it is unknown or far above the values
}

// Trends returns the charts of the database size and of the number of keys.
func (c card) Trends() []trend {
	w := newTimeline(c.ClusterState, c.now).window
	size := newTrend(w, c.Past.Backups, func(b PastBackup) int64 { return b.Bytes }, c.fullest().Quota, catalog.Size)
	size.Name, size.Value = "Database", c.Database()
	keys := newTrend(w, c.Past.Backups, func(b PastBackup) int64 { return b.Keys }, 0,
		func(n int64) string { return strconv.FormatInt(n, 10) })
	keys.Name, keys.Value = "Keys", "unknown"
	for _, b := range c.Past.Backups {
		if b.Bytes > 0 {
			keys.Value = fmt.Sprintf("%d in the backup of %s", b.Keys, since(c.now.Sub(b.Time).Truncate(time.Second)))
		}
	}
	return []trend{size, keys}
}

// newTrend returns the chart of a value. The scale includes limit unless that would make the line flat.
func newTrend(w window, backups []PastBackup, value func(PastBackup) int64, limit int64, format func(int64) string,
) trend {
	var shown []PastBackup
	var highest int64
	for _, b := range backups {
		if b.Bytes > 0 && w.overlaps(b.Time, b.Time) {
			shown, highest = append(shown, b), max(highest, value(b))
		}
	}
	t := trend{window: w, Limit: -1}
	if len(shown) == 0 {
		return t
	}

	top := roundUp(highest)
	y := func(n int64) float64 { return 100 - 100*float64(n)/float64(top) }
	if limit > 0 && limit <= 5*highest {
		top = max(limit, highest)
		t.Limit = y(limit)
	}
	var points []string
	for _, b := range shown {
		points = append(points, fmt.Sprintf("%.2f,%.1f", w.x(b.Time), y(value(b))))
	}
	t.Top, t.Middle = format(top), format(top/2)
	t.Points = points[0] + " " + strings.Join(points, " ") // a line needs two points, even if it is only a dot
	t.Area = fmt.Sprintf("%.2f,100 %s %.2f,100", w.x(shown[0].Time), t.Points, w.x(shown[len(shown)-1].Time))
	return t
}

// roundUp returns a round, even number above n.
func roundUp(n int64) int64 {
	unit := max(2, int64(math.Pow10(int(math.Log10(float64(max(n, 1)))))/2.5))
	return (n/unit + 1) * unit
}

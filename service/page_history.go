package service

import (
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

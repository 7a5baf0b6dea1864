package check

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/requorum/requorum/internal/archive"
	"github.com/requorum/requorum/internal/history"
	"github.com/requorum/requorum/internal/message"
	"github.com/requorum/requorum/storage/catalog"
	"github.com/requorum/requorum/storage/repository"
)

// This file finds what a rebuild can leave wrong with the service: settings that are off, and a second service.

// The names of problems that only check reports.
const (
	switchedOff = "switched_off"
	twoServices = "two_services"
)

const (
	recordsSince   = 150 * time.Minute // each service records the revision once an hour
	changesSince   = 10 * time.Minute
	recentRevision = 1000 // how far back the captured changes are listed
)

// FindServices returns the traces of services that the stores have now, oldest first. res has the members.
func (t Target) FindServices(ctx context.Context, res *Result) []archive.Sighting {
	repo, err := t.load(ctx, res)
	if err != nil {
		return nil
	}
	res.History.ForgetChanges()
	return t.findServices(ctx, res.History, repo.ListRecords(ctx, time.Now().Add(-recordsSince)), res.Survey.Revision)
}

// findServices returns the recent traces of services in the stores, oldest first: captured changes or, in an idle
// cluster, the hourly records. revision is the running cluster's revision, or 0.
func (t Target) findServices(ctx context.Context, h *history.History, records repository.RecordList,
	revision int64) (seen []archive.Sighting) {
	if t.Capture > 0 && revision > 0 {
		seen = h.StoredChanges(ctx, max(0, revision-recentRevision)).FindMachines(ctx, time.Now().Add(-changesSince))
	}

	if len(seen) == 0 {
		listed := listedOf(records, catalog.WatchRecords, time.Now().Add(-recordsSince))
		hourly, _ := records.Read(ctx, listed) // check reports such a store
		for _, r := range hourly {
			seen = append(seen, archive.Sighting{Machine: r.Host, Time: r.Started})
		}
	}

	slices.SortStableFunc(seen, func(a, b archive.Sighting) int { return a.Time.Compare(b.Time) })
	return seen
}

// sinceLastChoice leaves out the traces from before a person has chosen between two writers, and has stopped one.
func sinceLastChoice(lines []catalog.Line, seen []archive.Sighting) []archive.Sighting {
	for _, line := range lines {
		if line.Sole {
			chosenBy := line.Time.Add(time.Second) // its time is rounded down
			seen = slices.DeleteFunc(seen, func(s archive.Sighting) bool { return s.Time.Before(chosenBy) })
		}
	}
	return seen
}

// findConcurrentServices returns the last two machines if their services work side by side. A service that was moved
// has all of its traces before those of its successor. seen is sorted by time.
func findConcurrentServices(seen []archive.Sighting) (first, second string) {
	var turns []string
	for _, s := range seen {
		turns = append(turns, s.Machine)
	}
	turns = slices.Compact(turns)

	last := len(turns) - 1
	if last < 2 || turns[last] != turns[last-2] {
		return "", ""
	}
	return min(turns[last], turns[last-1]), max(turns[last], turns[last-1])
}

// checkService adds the problems of the service's set-up.
func (t Target) checkService(r *Result) {
	if len(t.AwaitedFiles) > 0 {
		r.warn(switchedOff, "alerts or heartbeats are not sent without "+strings.Join(t.AwaitedFiles, ", "),
			message.Run("check", t.Name).After("put each file back, so that the service can read it"))
	}
	for _, what := range t.SwitchedOff {
		r.warn(switchedOff, what+": switched off since the configuration was recovered, because a secret was missing",
			message.Run("check", t.Name).After("move that setting from the comment at the end of the configuration into "+
				"its section, supply its secret, and restart the service; or delete the comment to give it up"))
	}

	if len(r.services) > 0 {
		t.checkRivals(r)
	}
}

// checkRivals warns if the services of two machines work for the cluster.
func (t Target) checkRivals(r *Result) {
	if first, second := findConcurrentServices(sinceLastChoice(r.History.Lines, r.services)); first != "" {
		r.warn(twoServices, "the services on "+first+" and "+second+" both work for this cluster, and send each alert twice",
			message.Run("check", t.Name).After("stop one of them, as with systemctl disable --now requorum"))
	}
}

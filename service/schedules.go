package service

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"github.com/requorum/requorum/cluster"
	"github.com/requorum/requorum/config"
	"github.com/requorum/requorum/schedules"
	"github.com/requorum/requorum/storage/catalog"
	"github.com/requorum/requorum/storage/repository"
)

// Scheduled is one schedule of a cluster. It is the JSON contract of schedules.
type Scheduled struct {
	Cluster  string     `json:"cluster"`
	Kind     string     `json:"kind"`
	Schedule string     `json:"schedule"`
	Last     *time.Time `json:"last"`
	// Of the last; outcomeUnknown where not all records could be read and none was found.
	Outcome string      `json:"outcome,omitempty"`
	Next    []time.Time `json:"next"`
}

const outcomeUnknown = "unknown"

// A ScheduleList has the schedules of several clusters.
type ScheduleList struct {
	Schedules []Scheduled // never nil
	Unread    error       // of the stores whose records could not be read
}

// ListSchedules returns the last run of each schedule of the clusters, and the next count runs after now.
func ListSchedules(ctx context.Context, clusters []*cluster.Cluster, now time.Time, count int) (ScheduleList, error) {
	list := ScheduleList{Schedules: []Scheduled{}}
	for _, c := range clusters {
		repo, err := c.Repository(ctx)
		if err != nil {
			return ScheduleList{}, err
		}
		rows, err := Upcoming(ctx, c.Settings, repo, now, count)
		list.Schedules, list.Unread = append(list.Schedules, rows...), errors.Join(list.Unread, err)
	}
	return list, nil
}

// schedule is one configured schedule with the kind of its runs and of their records.
type schedule struct {
	kind   Kind
	record string
	schedules.Schedule
}

// parseSchedules returns the configured schedules.
func parseSchedules(c config.Schedules) ([]schedule, error) {
	var set []schedule
	for _, s := range []struct {
		kind   Kind
		record string
		crons  config.Crons
	}{{KindSnapshot, "backup", c.Snapshot}, {KindVerify, "verify", c.Verify}, {KindExpire, "expire",
		c.Expire}, {KindDrill, "drill", c.Drill}, {KindDefrag, defragRecords, c.Defrag}} {
		if len(s.crons) == 0 {
			continue
		}
		parsed, err := schedules.Parse(s.crons.Strings()...)
		if err != nil {
			return nil, err
		}
		set = append(set, schedule{s.kind, s.record, parsed})
	}
	return set, nil
}

// Upcoming returns for each schedule when it last ran, and when serve will run it next. If there is an error about
// the last runs, the other results are valid.
func Upcoming(ctx context.Context, cl *config.Cluster, repo *repository.Repository, now time.Time,
	count int) ([]Scheduled, error) {
	set, err := parseSchedules(cl.Schedules)
	if err != nil || len(set) == 0 {
		return []Scheduled{}, err
	}
	// Most ran within two days. A quarterly drill did within 120, and a rarer one since it was last due; a listing of
	// that may be long.
	recently := now.AddDate(0, 0, -2)
	runs, err := repo.Recorded(ctx, recently)
	since := recently
	for _, s := range set {
		if _, ok := lastRun(runs, s.record, now); !ok {
			since = slices.MinFunc([]time.Time{since, now.AddDate(0, 0, -120), s.Previous(now)}, time.Time.Compare)
		}
	}
	if since.Before(recently) {
		var further error
		runs, further = repo.Recorded(ctx, since)
		err = cmp.Or(err, further)
	}
	rows := []Scheduled{}
	for _, s := range set {
		row := Scheduled{Cluster: cl.Name, Kind: string(s.kind), Schedule: s.String()}
		if last, ok := newest(runs, s.record); ok {
			row.Last, row.Outcome = &last.Started, last.Outcome
		} else if err != nil {
			row.Outcome = outcomeUnknown
		}
		counted, ok := lastRun(runs, s.record, now)
		if !ok && err != nil {
			counted.Started = now // that it is due now would be a guess
		}
		offset := s.Offset(runKey(cl.Name, s.kind), time.Duration(cl.Schedules.Jitter), now)
		next := s.Due(counted.Started, now, offset)
		if next.Before(now) {
			next = now.UTC().Truncate(time.Second)
		}
		for range max(count, 1) {
			row.Next = append(row.Next, next)
			next = s.Next(next).Add(offset)
		}
		rows = append(rows, row)
	}
	return rows, err
}

// newest returns the newest record of a kind, including failed runs.
func newest(runs []catalog.Run, kind string) (last catalog.Run, ok bool) {
	for _, r := range runs {
		if r.Kind == kind {
			last, ok = r, true
		}
	}
	return last, ok
}

// Package defrag frees space in the databases of a cluster that serves. It keeps no journal, because each step can be
// repeated.
//
// Its names can change. Programs use package requorum.
package defrag

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"

	"github.com/requorum/requorum/internal/dbfile"
	"github.com/requorum/requorum/internal/etcd"
	"github.com/requorum/requorum/internal/history"
	"github.com/requorum/requorum/storage/catalog"
)

// options are what a run needs of its cluster and its operator.
type options struct {
	Cluster string
	Client  *etcd.Client
	Quota   int64 // of members that report none, or 0

	Compact    bool // first remove the history that a backup has, and end a NOSPACE alarm afterwards
	AcceptRisk bool // of the defects of old versions of etcd, and of a store without backups

	// UsedStores are the stores that are known to be the real ones. Any other can be the mount point of a missing disk.
	UsedStores []string

	// FreeBytes returns the free space beside the database of a member, or why that is unknown.
	FreeBytes func(ctx context.Context, member string) (int64, error)
	// Confirm receives a plan without refusals. Nothing is done unless it returns true.
	Confirm func(context.Context, Report) (bool, error)
	// Backup takes a proven backup, and returns it with the stores that have it.
	Backup func(context.Context) (catalog.Manifest, []string, error)
	// Limit returns how far the history may be compacted after a backup: see [FindLimit].
	Limit func(context.Context, catalog.Manifest) (Limit, error)
	// Done reports a finished step to a person.
	Done func(step string)
	Log  *slog.Logger
}

// A Report is the plan, and what was done of it. It is the JSON contract of defrag.
type Report struct {
	Cluster string           `json:"cluster"`
	Members []Member         `json:"members"`            // in the order of the work
	LeftOut []string         `json:"left_out,omitempty"` // learners, and members that serve at no configured endpoint
	Pauses  bool             `json:"pauses"`             // the others are no quorum while one member is defragmented
	NoSpace bool             `json:"nospace"`            // the alarm was raised at the start
	Compact bool             `json:"compact"`
	Live    *dbfile.LiveSize `json:"live,omitempty"` // with Compact

	Backup    string   `json:"backup,omitempty"`
	Compacted *Limit   `json:"compacted,omitempty"`
	Disarmed  bool     `json:"disarmed"`
	Warnings  []string `json:"warnings,omitempty"`
}

// A Member has the sizes of one database, in bytes.
type Member struct {
	Name     string `json:"name"`
	Endpoint string `json:"endpoint"`
	Version  string `json:"version"`
	Size     int64  `json:"db_bytes"`
	InUse    int64  `json:"in_use_bytes"`
	Quota    int64  `json:"quota_bytes,omitempty"` // 0 if unknown
	Free     *int64 `json:"free_bytes"`            // on its disk; nil if unknown
	After    int64  `json:"after_bytes,omitempty"` // 0 until it is defragmented
}

// Expected estimates the size of a member's database after the run, rather too high.
func (r Report) Expected(m Member) int64 {
	if r.Live == nil || r.Compacted != nil && r.Compacted.Deletion != "" {
		return m.InUse
	}
	const emptyFile = 32 << 10
	return min(m.InUse, 2*r.Live.Bytes+emptyFile) // a value of just over half a page takes a whole one
}

// IsWorthwhile reports whether a member would free at least 32 MiB, and a third of its file.
func (r Report) IsWorthwhile() bool {
	return slices.ContainsFunc(r.Members, func(m Member) bool { return m.Size-r.Expected(m) >= max(32<<20, m.Size/3) })
}

// findMembers adds the members that serve, the leader last, and limits the client to them.
func (r *run) findMembers(ctx context.Context) error {
	all, err := r.Client.Status(ctx)
	if err != nil {
		return err
	}
	if usable, rejected := etcd.Choose(all); len(usable) == 0 {
		return &etcd.Unusable{Rejected: rejected}
	}
	r.Client, all = r.Client.Majority(all)
	serving := r.Client.Serving(ctx, all)
	if len(serving) == 0 {
		return fmt.Errorf("no member of %s serves: %w", r.Cluster, etcd.ErrNoLeader)
	}
	if i := slices.IndexFunc(serving, etcd.MemberStatus.IsLeader); i >= 0 {
		serving = slices.Concat(serving[:i], serving[i+1:], serving[i:i+1])
	}
	if hasAlarm(serving[0].Alarms, etcd.AlarmCorrupt) {
		return r.adviseCheck(errors.New("the cluster has a CORRUPT alarm, which must be repaired first"))
	}
	r.report.NoSpace = hasAlarm(serving[0].Alarms, etcd.AlarmNoSpace)
	r.Client, r.clusterID = r.Client.Only(serving), serving[0].ClusterID
	quotas := map[string]int64{}
	for _, s := range r.Client.Spaces(ctx, r.Quota) {
		quotas[s.Endpoint] = s.Quota
	}
	for _, s := range serving {
		r.report.Members = append(r.report.Members, Member{Name: s.Label(), Endpoint: s.Endpoint, Version: s.Version,
			Size: s.DBSize, InUse: s.DBSizeInUse, Quota: quotas[s.Endpoint]})
	}
	_, listed, err := r.Client.CurrentMembers(ctx)
	r.report.addOthers(listed, serving)
	return err
}

// addOthers adds the members that are left out, and whether the cluster pauses.
func (r *Report) addOthers(listed []etcd.Member, serving []etcd.MemberStatus) {
	voters := 0
	for _, m := range listed {
		if !m.IsLearner {
			voters++
		}
		if !slices.ContainsFunc(serving, func(s etcd.MemberStatus) bool { return s.MemberID == m.ID }) {
			r.LeftOut = append(r.LeftOut, cmp.Or(m.Name, etcd.HexID(m.ID)))
		}
	}
	r.Pauses = len(serving)-1 < history.Majority(voters)
}

func hasAlarm(alarms []etcd.Alarm, kind string) bool {
	return slices.ContainsFunc(alarms, func(a etcd.Alarm) bool { return a.Type == kind })
}

// measure adds the free space on the disks and, for a compaction, the size of the live keys.
func (r *run) measure(ctx context.Context) error {
	for i, m := range r.report.Members {
		if free, err := r.FreeBytes(ctx, m.Name); err != nil {
			r.report.Warnings = append(r.report.Warnings, fmt.Sprintf("the free disk space of %s is unknown: %v", m.Name, err))
		} else {
			r.report.Members[i].Free = &free
		}
	}
	if !r.Compact {
		return nil
	}
	_, keys, err := r.Client.Scan(ctx, "", "")
	if err == nil {
		r.report.Live, err = dbfile.MeasureKeys(keys)
	}
	return err
}

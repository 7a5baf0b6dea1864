package defrag

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/requorum/requorum/internal/etcd"
	"github.com/requorum/requorum/internal/message"
	"github.com/requorum/requorum/internal/timeout"
	"github.com/requorum/requorum/storage/catalog"
)

var (
	// ErrPartly means that the members that serve are defragmented, and more remains to be done.
	ErrPartly = errors.New("partly done")
	// ErrSkipped means that a schedule has left the work to a person.
	ErrSkipped = errors.New("a schedule defragments only three or more members, all of which serve")
)

// catchUpTime is how long a member may need for the writes that it has missed.
const catchUpTime = 2 * time.Minute

type run struct {
	options
	report    Report
	clusterID uint64
}

// defragmentAll is the work of [Run].
func defragmentAll(ctx context.Context, o options) (Report, error) {
	r := &run{options: o, report: Report{Cluster: o.Cluster, Compact: o.Compact}}
	err := r.findMembers(ctx)
	if err == nil {
		err = r.planAndAct(ctx)
	}
	return r.report, err
}

// defragmentIfWorthwhile is the work of [RunScheduled].
func defragmentIfWorthwhile(ctx context.Context, o options) (Report, error) {
	o.Confirm = func(context.Context, Report) (bool, error) { return true, nil }
	r := &run{options: o, report: Report{Cluster: o.Cluster}}
	err := r.findMembers(ctx)
	switch {
	case err != nil, !r.report.IsWorthwhile():
	case r.report.Pauses, len(r.report.LeftOut) > 0:
		err = ErrSkipped
	default:
		err = r.planAndAct(ctx)
	}
	return r.report, err
}

func (r *run) planAndAct(ctx context.Context) error {
	if err := r.measure(ctx); err != nil {
		return err
	}
	if err := errors.Join(r.refuse(r.report), r.refuseUnusedStores(r.UsedStores)); err != nil {
		return err
	}
	r.report.warnOfDefects()
	if confirmed, err := r.Confirm(ctx, r.report); err != nil || !confirmed {
		return err
	}
	backup, stores, err := r.Backup(ctx)
	if err != nil {
		return fmt.Errorf("nothing was changed, because the backup failed: %w", err)
	}
	r.report.Backup = backup.ID
	r.Done(fmt.Sprintf("backup %s has revision %d", backup.ID, backup.Revision))
	if err := r.refuseUnusedStores(stores); err != nil {
		return err
	}
	if r.Compact {
		if err := r.compact(ctx, backup); err != nil {
			return err
		}
	}
	for i := range r.report.Members {
		if err := r.defragment(ctx, &r.report.Members[i]); err != nil {
			return err
		}
	}
	if err := r.endAlarm(ctx); err != nil {
		return err
	}
	if len(r.report.LeftOut) > 0 {
		return r.adviseCheck(fmt.Errorf("%w: not defragmented: %s", ErrPartly, strings.Join(r.report.LeftOut, ", ")))
	}
	return nil
}

// compact asks every member, because a request waits only for the file of the member that receives it.
func (r *run) compact(ctx context.Context, backup catalog.Manifest) error {
	limit, err := r.Limit(ctx, backup)
	if err != nil {
		return err
	}
	if _, err := r.awaitMembers(ctx); err != nil {
		return err
	}
	for _, m := range r.report.Members {
		if err := r.Client.Compact(ctx, m.Endpoint, limit.Revision); err != nil {
			return err
		}
	}
	r.report.Compacted = &limit
	step := fmt.Sprintf("the history before revision %d is compacted", limit.Revision)
	if limit.Deletion != "" {
		step += "; the rest stays, because many keys were deleted then"
	}
	r.Done(step)
	return nil
}

func (r *run) defragment(ctx context.Context, m *Member) error {
	if m.Free != nil { // the backup may be on the same disk
		if free, err := r.FreeBytes(ctx, m.Name); err == nil {
			m.Free = &free
		}
	}
	if err := r.refuse(r.report); err != nil {
		return err
	}
	serving, err := r.awaitMembers(ctx)
	if err != nil {
		return err
	}
	isThis := func(s etcd.MemberStatus) bool { return s.Endpoint == m.Endpoint }
	// A stalled leader lets the leases of all clients expire, also of those that use other members.
	if i := slices.IndexFunc(serving, isThis); serving[i].IsLeader() && len(serving) > 1 {
		next := serving[(i+1)%len(serving)]
		if err := r.Client.MoveLeader(ctx, m.Endpoint, next.MemberID); err != nil {
			return err
		}
		r.Done(fmt.Sprintf("%s leads in place of %s", next.Label(), m.Name))
	}
	if err := r.Client.Defragment(ctx, m.Endpoint); err != nil {
		return r.adviseCheck(fmt.Errorf("%w; once %s has ended the attempt, remove any member/snap/db.tmp.* in its "+
			"data dir", err, m.Name))
	}
	if serving, err = r.awaitMembers(ctx); err != nil {
		return err
	}
	m.After = serving[slices.IndexFunc(serving, isThis)].DBSize
	r.Done(fmt.Sprintf("%s is defragmented, from %s to %s", m.Name, catalog.Size(m.Size), catalog.Size(m.After)))
	return nil
}

// awaitMembers returns the status of all members of the plan, as soon as each has applied all writes.
func (r *run) awaitMembers(ctx context.Context) ([]etcd.MemberStatus, error) {
	late := r.adviseCheck(errors.New("a member no longer serves, so no further one is defragmented"))
	ctx, cancel := context.WithTimeoutCause(ctx, catchUpTime, late)
	defer cancel()
	for {
		all, err := r.Client.Status(ctx)
		if err != nil {
			return nil, err
		}
		if serving := r.Client.Serving(ctx, all); len(serving) == len(all) {
			if serving[0].ClusterID != r.clusterID {
				return nil, r.adviseCheck(errors.New("the cluster was rebuilt meanwhile"))
			}
			return serving, nil
		}
		if timeout.Sleep(ctx, 200*time.Millisecond) != nil {
			return nil, context.Cause(ctx)
		}
	}
}

// endAlarm ends a NOSPACE alarm if every member has room. A write alone proves nothing, because a full member raises
// the alarm again only when it applies the write.
func (r *run) endAlarm(ctx context.Context) error {
	alarms, err := r.Client.Alarms(ctx)
	if err != nil || !hasAlarm(alarms, etcd.AlarmNoSpace) {
		return err
	}
	if !r.Compact {
		return &message.Error{Err: fmt.Errorf("%w: the NOSPACE alarm is still raised", ErrPartly),
			Offer: message.Of(message.Run("defrag", r.Cluster).With(message.Switch("--compact")))}
	}
	for _, m := range r.report.Members {
		if m.Quota > 0 && m.After > m.Quota/100*95 { // the next few writes would fill it
			return r.report.refuseTooLarge(m)
		}
	}
	if err := r.Client.DisarmNoSpace(ctx); err != nil {
		return err
	}
	if _, err := r.Client.Probe(ctx); err != nil {
		return r.adviseCheck(err)
	}
	if alarms, err = r.Client.Alarms(ctx); err != nil {
		return err
	}
	if hasAlarm(alarms, etcd.AlarmNoSpace) {
		return r.adviseCheck(errors.New("the NOSPACE alarm has returned, because a member is still full: " +
			"are all members among the endpoints?"))
	}
	r.report.Disarmed = true
	r.Done("the NOSPACE alarm has ended, and the cluster takes writes")
	r.warnIfNearlyFull()
	return nil
}

func (r *run) warnIfNearlyFull() {
	for _, m := range r.report.Members {
		if m.Quota > 0 && m.After > m.Quota/100*80 {
			warning := fmt.Sprintf("%s is still at %d %% of its quota: %s; delete keys, or raise --quota-backend-bytes",
				m.Name, 100*m.After/m.Quota, r.report.Live)
			r.report.Warnings = append(r.report.Warnings, warning)
			r.Log.Warn(warning)
			return
		}
	}
}

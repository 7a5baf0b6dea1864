package backup

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/requorum/requorum/internal/etcd"
	"github.com/requorum/requorum/internal/history"
	"github.com/requorum/requorum/internal/message"
	"github.com/requorum/requorum/storage/catalog"
)

// clusterState is the state of the cluster before its backup.
type clusterState struct {
	usable  []etcd.MemberStatus // members that can be backed up, best first
	members []etcd.Member
	line    catalog.Line // of the backup
	newLine bool         // the line is not stored yet

	difference etcd.Difference // between the members, as far as they were compared
	isLarge    bool            // a member must not be asked for its hash

	asked    time.Time // when the members had reported their revisions
	revision int64     // the highest of them

	gaps    history.Gaps     // for the manifest
	earlier catalog.Timeline // the backups of the line
}

// checkHolds looks for a restore of this cluster. Its data may be discarded soon, and its members may be half restored.
func (r *backupRun) checkHolds() error {
	if r.Run == "" { // else the caller is that restore
		r.unreadHolds = r.history.HoldsErr
	}
	for _, h := range r.history.Holds {
		if h.Run == r.Run || !history.PausesBackups(h, r.history.Lines) { // without its line, the hold counts
			continue
		}
		if r.RefuseHeld {
			return fmt.Errorf("%w: run %s of %s, since %s: no scheduled backup of %s is taken meanwhile "+
				"(if that process has died, continue with: %s)",
				ErrHeld, h.Run, h.Owner, h.Started.UTC().Format(time.RFC3339), r.Cluster, h.GoOn())
		}
		r.warn("a restore is running (run %s of %s, since %s): this backup may contain a half restored cluster",
			h.Run, h.Owner, h.Started.UTC().Format(time.RFC3339))
	}
	return nil
}

// warnOfUnreadHolds reports a failure of checkHolds once. It is called when a store has taken the data, because a run
// without a backup has an error that names the cause, and the warning would only be in its way.
func (r *backupRun) warnOfUnreadHolds() {
	err := r.unreadHolds
	if err == nil {
		return
	}

	r.unreadHolds = nil
	r.isNew(err) // later failures of these stores need no warning
	r.warn("it is unknown whether a restore of the cluster is running: %v", err)
}

// chooseMembers asks all members for their status, chooses those that can be backed up, and determines the line of the
// backup.
func (r *backupRun) chooseMembers(ctx context.Context) (*clusterState, error) {
	done := r.startStage(StageChoose, 0)
	defer done("")
	all, err := r.Client.Status(ctx)
	if err != nil {
		return nil, err
	}
	usable, rejected := etcd.Choose(all)
	if len(usable) == 0 {
		return nil, &etcd.Unusable{Rejected: rejected}
	}
	r.Client, all = r.Client.Majority(all)
	for _, m := range rejected {
		r.warn("%s cannot be backed up: %s", m.Name, m.Why)
	}
	d := r.Client.CompareData(ctx, all)
	if d.What != "" {
		usable = d.Agreeing(usable)
		found := fmt.Sprintf("members have different data, and %s is backed up: %s", usable[0].Label(), d.What)
		r.alert(ctx, message.Ending(found+"; for the repair: ", "check", r.Cluster))
	}
	for _, a := range usable[0].Alarms { // every member has the same list
		r.warn("the cluster has a %s alarm about member %016x", a.Type, a.MemberID)
	}
	s := &clusterState{usable: usable, difference: d, isLarge: slices.ContainsFunc(all, etcd.MemberStatus.IsLarge)}
	if s.members, err = r.Client.Members(ctx); errors.Is(err, etcd.ErrProxy) {
		r.warn("%v", err) // the database lists them
	} else if err != nil {
		return nil, err
	}
	// A member may be a few entries behind another one. Only the highest revision of all members decides about the
	// line. Otherwise, a backup of the slower member would look like one of a rebuilt cluster.
	r.seen = &catalog.Seen{ClusterID: etcd.HexID(usable[0].ClusterID), Time: r.Now().UTC()}
	for _, m := range usable {
		r.seen.Revision, r.seen.RaftTerm = max(r.seen.Revision, m.Revision), max(r.seen.RaftTerm, m.RaftTerm)
	}
	s.asked, s.revision = r.seen.Time, r.seen.Revision

	var found []string
	h := r.history
	var choosing sync.WaitGroup
	choosing.Go(func() {
		s.line, s.newLine, found, err = r.Repository.ContinueListed(ctx, *r.seen, h.Lines, h.LinesErr, h.Snaps, h.SnapsErr)
	})
	continuity := h.RelateRunning(ctx, history.Running{Client: r.Client, Statuses: all}, r.Now())
	if choosing.Wait(); err != nil {
		return nil, err
	}

	var alerts []message.Sentence
	for _, text := range found {
		alerts = append(alerts, message.Text(text))
	}
	alerts = r.compareHistory(ctx, s, continuity, alerts)
	alerts = append(alerts, r.compareClusters(ctx, s)...)
	for _, a := range alerts {
		r.alert(ctx, a)
	}
	if !s.newLine {
		r.seen.Line = s.line.Line
	}
	return s, nil
}

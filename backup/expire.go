package backup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"time"

	"github.com/requorum/requorum/internal/archive"
	"github.com/requorum/requorum/internal/history"
	"github.com/requorum/requorum/internal/message"
	"github.com/requorum/requorum/storage"
	"github.com/requorum/requorum/storage/catalog"
	"github.com/requorum/requorum/storage/repository"
)

// ExpireOptions configure [Expire].
type ExpireOptions struct {
	Repository *repository.Repository

	// ClusterID returns etcd's id of the configured cluster, "" if no member responds. It is asked only if two clusters
	// may share the repository's name; nil knows none.
	ClusterID func(ctx context.Context) string
	// OtherCluster returns why the configured cluster may be another one than that of the newest backup; "" if it is
	// not, or if that is unknown. Nil knows nothing.
	OtherCluster func(ctx context.Context, h *history.History) string
	// Spool takes the captured changes that a cautious expiry searches for mass deletions.
	Spool Spool

	// DeleteAfter is how long a backup that no rule keeps is marked before it is deleted. Zero deletes it at once,
	// marked or not.
	DeleteAfter time.Duration

	// ChangesFor is how long captured changes are kept. Zero keeps all.
	ChangesFor time.Duration
	// Cautious changes nothing if the expiry looks like a mistake ([ErrUnusual]), gives up a backup that failed its
	// verification only after a second failure on another day, and keeps what shows and undoes an open mass deletion.
	Cautious bool
	// AcceptUnusual continues where Cautious would return [ErrUnusual]. The last backup before a large loss of keys is
	// protected then.
	AcceptUnusual bool

	ID                  string // of this run; one is made if it is empty
	Version, Host, User string // for the record of the run

	Log *slog.Logger
	Now func() time.Time
}

// Verdict is the decision of the retention about one copy of a backup, and its result.
type Verdict struct {
	Store string `json:"store"`
	catalog.Decision
	Deleted bool  `json:"deleted"`
	Locked  bool  `json:"locked"` // it should go, but a retention period or a legal hold of the store keeps it
	Err     error `json:"-"`      // why it is still there

	// DeleteAt is the moment from which on a marked backup is deleted; zero if it is kept, or not marked.
	DeleteAt time.Time `json:"delete_at,omitzero"`
}

// Records contains old records of runs in one store, and the removed ones.
type Records struct {
	repository.Spent
	Removed []catalog.Run
	Err     error // why others are still there, or nil
}

// Expiry is the result of [Expire].
type Expiry struct {
	Verdicts []Verdict
	Unusual  []string                 // what looks like a mistake, for people; only if the expiry was to be cautious
	Swept    []repository.Swept       // in a dry run what would be swept, with no error
	Records  []Records                // stores that have none to remove are left out; in a dry run what would be removed
	Changes  []archive.ExpiredChanges // stores without captured changes are left out
}

const (
	// RecordsFor is the time after which records of routine runs are removed; see [catalog.Spent].
	RecordsFor = 90 * 24 * time.Hour
	// recordsAtOnce is the largest number of records that one run removes from a store, so that the first one does not
	// take hours.
	recordsAtOnce = 5000
)

// Expire applies the policy to each store separately. It marks the backups that no rule keeps, and deletes those that
// have been marked for DeleteAfter. If a rule keeps a marked backup again, Expire removes its mark. Then it removes
// leftovers of uploads, and old records of routine runs. A dry run only returns what would happen, and why.
//
// Records that are newer than the newest good backup of the current line are never removed, because they contain the
// revisions that the cluster has reached. Without such a backup, all records are kept. It is no error if records are
// locked or may not be deleted.
//
// If a listing, the lines or the holds cannot be read, nothing is deleted. During a restore the error is [ErrHeld],
// except in a dry run. Locked objects are no error. With [ErrPartial] the Expiry is valid, but something could not be
// deleted.
func Expire(ctx context.Context, policy catalog.Policy, dryRun bool, o ExpireOptions) (Expiry, error) {
	log, now := logOrDiscard(o.Log), clockOrNow(o.Now)
	run := catalog.Run{
		ID: cmp.Or(o.ID, catalog.NewID(catalog.KindRun)), Kind: "expire", Cluster: o.Repository.Cluster(), Host: o.Host,
		User: o.User, Version: o.Version,
		Started: now().UTC(),
	}
	e := &expireRun{ExpireOptions: o, policy: policy, dryRun: dryRun, now: now(), log: log}
	err := e.run(ctx)
	if dryRun || errors.Is(err, ErrHeld) {
		return e.out, err
	}
	run.Detail = o.Repository.Changes().Trust.Deletions(e.out.deleted())
	if err := leaveRecord(ctx, o.Repository, run, now(), err); err != nil {
		log.Warn("the record of this run is not in every store", "error", err)
	}
	return e.out, err
}

// expireRun is a run of [Expire].
type expireRun struct {
	ExpireOptions
	policy catalog.Policy
	dryRun bool
	now    time.Time
	log    *slog.Logger

	*history.History
	survey  *archive.Survey // of Snaps
	current string          // the current line

	checked    map[copyCheck]bool
	unreadable map[string]bool // the prefixes of backups with a copy that is not what its manifest describes
	unproven   []string        // the stores in which the bytes of a backup that stays could not be read

	out    Expiry
	failed []error // what could not be deleted
}

func (r *expireRun) run(ctx context.Context) error {
	if err := r.load(ctx); err != nil {
		return err
	}
	others, own := splitForeign(r.Lines, r.Snaps)
	r.checked, r.unreadable = map[copyCheck]bool{}, map[string]bool{}
	for r.decide(own, others); r.findUnreadable(ctx); r.decide(own, others) {
		own = slices.DeleteFunc(own, func(s catalog.Snapshot) bool {
			if r.unreadable[s.Prefix] {
				others = append(others, s)
			}
			return r.unreadable[s.Prefix]
		})
	}
	r.keepArchived(ctx)
	if err := r.keepUnseen(ctx, own); err != nil {
		return err
	}
	if err := r.keepMissed(ctx); err != nil {
		return err
	}
	captured, err := r.keepForChanges(ctx)
	if err != nil {
		return err
	}
	if r.Cautious {
		if err := r.refuseUnusual(ctx, own); err != nil {
			return err
		}
	}
	r.decideSuspect()
	for i := range r.out.Verdicts {
		r.out.Verdicts[i].schedule(r.Marks, r.now, r.DeleteAfter)
	}
	if r.Cautious {
		r.keepForDeletions(ctx, captured)
	}
	spent, spentErr := spentRecords(ctx, r.Repository, r.current, r.Snaps, r.now)
	if r.dryRun {
		r.expireChanges(ctx, captured)
		return errors.Join(r.listLeftovers(ctx, spent), spentErr)
	}
	if err := r.applyVerdicts(ctx); err != nil {
		return err
	}
	r.expireChanges(ctx, captured)
	r.sweep(ctx)
	r.fail(spentErr)
	if err := r.removeRecords(ctx, spent); err != nil {
		return err
	}
	if len(r.failed) > 0 {
		return fmt.Errorf("%w: %w", ErrPartial, errors.Join(r.failed...))
	}
	return nil
}

// fail adds an error to those that [Expire] returns with [ErrPartial]. It ignores nil.
func (r *expireRun) fail(err error) {
	if err != nil {
		r.failed = append(r.failed, err)
	}
}

// load lists the stores. It returns an error if a listing is incomplete, if a restore is running, or if the backups may
// belong to another cluster.
func (r *expireRun) load(ctx context.Context) error {
	r.History = history.Load(ctx, r.Repository)
	r.survey = r.Repository.Changes().Trust.Last() // in serve, it can be that of another listing
	if err := refuseHeld(r.Holds, r.HoldsErr); err != nil && !(r.dryRun && errors.Is(err, ErrHeld)) {
		return err
	}
	err := cmp.Or(r.MarksErr, r.SnapsErr, r.survey.Unlisted, r.LinesErr)
	if err == nil && r.Cautious {
		err = history.RequireLines(r.Lines, r.Snaps)
	}
	if err != nil {
		return fmt.Errorf("nothing is expired, because not all is known: %w", err)
	}
	current, _ := r.Current()
	r.current = current.Line
	return r.refuseForeign(ctx, r.History)
}

// decide applies the policy to the cluster's own backups in each store, and keeps all others.
func (r *expireRun) decide(own, others []catalog.Snapshot) {
	r.out.Verdicts = r.out.Verdicts[:0]
	for _, store := range r.Repository.Stores() {
		copies := copiesIn(store, own)
		decisions := applyPolicy(r.policy, r.now, r.current, copies, r.Marks)
		if r.Cautious {
			keepFailedOnce(r.policy, r.now, r.current, store, copies, r.Marks, decisions)
		}
		r.keepSigned(store, decisions)
		for _, s := range copiesIn(store, others) {
			why := []string{"it may be another cluster's: nobody has confirmed its line"}
			if r.unreadable[s.Prefix] {
				why[0] = "it does not count, because a copy is not what its manifest describes: requorum verify tells why"
			}
			decisions = append(decisions, catalog.Decision{Snapshot: s, Keep: true, Reasons: why})
		}
		for _, d := range decisions {
			r.out.Verdicts = append(r.out.Verdicts, Verdict{Store: store, Decision: d})
		}
	}
}

// keepUnseen keeps the backups that may be of another history than the last one of their line, until that line ends.
func (r *expireRun) keepUnseen(ctx context.Context, own []catalog.Snapshot) error {
	shrinks := r.shrinkingLines()
	keep := func(s catalog.Snapshot, why string) {
		for i := range r.out.Verdicts {
			if v := &r.out.Verdicts[i]; v.Snapshot.ID == s.ID {
				v.Keep, v.Reasons = true, append(v.Reasons, why)
			}
		}
	}
	var before catalog.Snapshot
	for _, s := range own { // both stay, because only the two together show the fall
		if s.Line != r.current || s.Failed() {
			continue
		}
		isBehind := history.Relate(ctx, history.CopyOfListed(s), history.CopyOfListed(before)).WentBack()
		if shrinks[s.Line] && s.Time.After(before.Time) && isBehind {
			keep(before, "the later backup "+s.ID+" has a lower revision, so the cluster may have gone back")
			keep(s, "it shows that the revision has fallen after "+before.ID)
		}
		before = s
	}
	for line := range shrinks {
		last, ok := catalog.NewestOfLine(own, line)
		if !ok || !slices.ContainsFunc(r.out.Verdicts, func(v Verdict) bool { return v.Snapshot.Line == line && v.Keep }) {
			continue
		}
		m, err := r.Manifest(ctx, last)
		if isTransient(err) {
			return fmt.Errorf("nothing is expired: whether keys were lost is unknown: %w", err)
		}
		m.ID, m.Line, m.Time, m.Revision = last.ID, last.Line, last.Time, last.Revision // also if it cannot be read
		for _, s := range history.UncomparedBackups(ctx, r.History, r.Lines, own, m, r.now) {
			keep(s, "it was not compared with "+last.ID+", and may be of another history")
		}
	}
	return nil
}

// refuseUnusual returns an [UnusualError] if the verdicts may come from a mistake. In a dry run, or if the operator
// accepts that, it only keeps the last backup before a large loss of keys.
func (r *expireRun) refuseUnusual(ctx context.Context, own []catalog.Snapshot) (err error) {
	if r.out.Unusual, err = findUnusual(ctx, r.Repository, r.policy, r.out.Verdicts, r.Marks, r.now); err != nil {
		return err
	}
	if slices.ContainsFunc(r.out.Verdicts, func(v Verdict) bool { return !v.Keep }) {
		newest, _ := catalog.NewestOfLine(own, r.current)
		if wrong := r.Repository.DescribeWrongKey(ctx, newest); wrong != "" {
			r.out.Unusual = append(r.out.Unusual, wrong)
		}
		for _, store := range history.HoldingsOf(r.Repository.Stores(), r.Snaps, nil).Emptied() {
			r.out.Unusual = append(r.out.Unusual, fmt.Sprintf("store %s is empty, so the others may have the last copies: "+
				"mount it, or fill it with: %s", store, message.Mention(ctx, "copy", r.Repository.Cluster(), "--to", store)))
		}
	}
	loss, err := findUnmarkedLoss(ctx, r.WithSnaps(own), r.out.Verdicts)
	if err != nil {
		return err
	}
	if loss != nil {
		r.out.Unusual = append(r.out.Unusual, loss.finding(ctx, r.Repository.Cluster()))
	}
	if len(r.out.Unusual) == 0 && !r.dryRun {
		r.out.Unusual = r.findUnmarkable(ctx)
	}
	if len(r.out.Unusual) > 0 && !r.dryRun && !r.AcceptUnusual {
		return &UnusualError{r.out.Unusual}
	}
	if loss != nil {
		loss.keepLast(ctx, r.Repository, r.out.Verdicts, r.dryRun, r.log)
	}
	return nil
}

// listLeftovers adds to the result of a dry run what would be removed besides backups.
func (r *expireRun) listLeftovers(ctx context.Context, spent []repository.Spent) error {
	leftovers, err := r.Repository.Leftovers(ctx)
	for _, l := range leftovers {
		r.out.Swept = append(r.out.Swept, repository.Swept{Leftover: l})
	}
	for _, s := range spent {
		r.out.Records = append(r.out.Records, Records{Spent: s})
	}
	return err
}

// applyVerdicts marks and deletes backups. It returns an error only if no more may be deleted.
func (r *expireRun) applyVerdicts(ctx context.Context) error {
	if err := copyProtection(ctx, r.Repository, r.Snaps, r.Marks); err != nil {
		r.log.Warn("not every store knows which backups are protected", "error", err)
	}
	for _, id := range r.Marks.Missing(r.Snaps) {
		r.log.Warn("a protected backup is missing: put it back or, if it is gone for good, release it", "backup", id)
	}
	writeMarks(ctx, r.Repository, r.out.Verdicts, r.Marks)
	for i := range r.out.Verdicts {
		v := &r.out.Verdicts[i]
		if v.Keep || !v.DeleteAt.IsZero() {
			continue
		}
		if v.Err == nil { // otherwise, it could not be marked
			v.Err = r.Repository.Delete(ctx, v.Snapshot)
		}
		v.Deleted, v.Locked = v.Err == nil, errors.Is(v.Err, storage.ErrLocked)
		switch {
		case v.Err == nil, v.Locked:
		case errors.Is(v.Err, repository.ErrProtected): // since the marks were listed
			v.Keep, v.Err, v.Reasons = true, nil, []string{"protected by requorum keep"}
		case errors.Is(v.Err, ErrHeld), ctx.Err() != nil:
			return v.Err
		default:
			r.fail(v.Err)
		}
	}
	if err := removeMarks(ctx, r.Repository, r.out.Verdicts, r.Snaps, r.Marks); err != nil {
		r.log.Warn("marks that have lost their meaning could not be removed", "error", err)
	}
	return nil
}

// sweep removes leftovers of uploads.
func (r *expireRun) sweep(ctx context.Context) {
	var err error
	r.out.Swept, err = r.Repository.Sweep(ctx)
	r.fail(err)
	for _, s := range r.out.Swept {
		if s.Err != nil && !errors.Is(s.Err, storage.ErrLocked) {
			r.fail(fmt.Errorf("%s in store %s: %w", s.Key, s.Store, s.Err))
		}
	}
}

// removeRecords removes old records. It returns an error only if ctx has ended.
func (r *expireRun) removeRecords(ctx context.Context, spent []repository.Spent) error {
	for _, s := range spent {
		records := Records{Spent: s}
		records.Runs = records.Runs[:min(len(records.Runs), recordsAtOnce)]
		records.Removed, records.Err = r.Repository.RemoveSpent(ctx, records.Spent)
		r.out.Records = append(r.out.Records, records)
		switch {
		case ctx.Err() != nil:
			return records.Err
		case errors.Is(records.Err, storage.ErrLocked), errors.Is(records.Err, storage.ErrDenied):
		default:
			r.fail(records.Err)
		}
	}
	return nil
}

// splitForeign separates the backups of unconfirmed lines, which may be another cluster's, from the others.
func splitForeign(lines []catalog.Line, snaps []catalog.Snapshot) (others, own []catalog.Snapshot) {
	unconfirmed := map[string]bool{}
	current, _ := catalog.Current(lines)
	for _, l := range lines { // a restore has decided against an empty line before the current one
		unconfirmed[l.Line] = isElsewhere(l) || l.Unconfirmed() && l.Time.After(current.Time)
	}
	for _, s := range snaps {
		if unconfirmed[s.Line] {
			others = append(others, s)
		} else {
			own = append(own, s)
		}
	}
	return others, own
}

// spentRecords returns the records that can be removed.
func spentRecords(ctx context.Context, repo *repository.Repository, current string, snaps []catalog.Snapshot,
	now time.Time) ([]repository.Spent, error) {
	newest, _ := catalog.NewestOfLine(snaps, current)
	before := now.Add(-RecordsFor)
	if newest.Time.Before(before) {
		before = newest.Time
	}
	if before.IsZero() {
		return nil, nil
	}
	return repo.Spent(ctx, before)
}

// refuseHeld returns ErrHeld during a restore, and another error if this cannot be known.
func refuseHeld(holds []catalog.Hold, err error) error {
	if len(holds) > 0 {
		h := holds[0]
		return fmt.Errorf("%w: run %s of %s, since %s: nothing is expired meanwhile "+
			"(if that process has died, continue with: %s)",
			ErrHeld, h.Run, h.Owner, h.Started.UTC().Format(time.RFC3339), h.GoOn())
	}
	if err != nil {
		return fmt.Errorf("nothing is expired, because it is not known whether a restore is under way: %w", err)
	}
	return nil
}

// copiesIn returns the copies in one store. A copy that failed its verification counts as failed there, even if other
// copies are good.
func copiesIn(store string, snaps []catalog.Snapshot) (own []catalog.Snapshot) {
	for _, s := range snaps {
		if !slices.Contains(s.Stores, store) {
			continue
		}
		if slices.Contains(s.Damaged, store) && !s.Failed() {
			s.FailedAt = s.Modified
			if s.VerifiedAt.After(s.FailedAt) {
				s.FailedAt = s.VerifiedAt
			}
		}
		own = append(own, s.In(store))
	}
	return own
}

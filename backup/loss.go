package backup

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"

	"github.com/requorum/requorum/internal/archive"
	"github.com/requorum/requorum/internal/decide"
	"github.com/requorum/requorum/internal/history"
	"github.com/requorum/requorum/internal/message"
	"github.com/requorum/requorum/internal/progress"
	"github.com/requorum/requorum/storage"
	"github.com/requorum/requorum/storage/catalog"
	"github.com/requorum/requorum/storage/repository"
)

// maxCounted is how many of the backups that are given up are read to find a loss. Only a first expiry gives up more.
const maxCounted = 50

// A keyLoss is the last backup before a large loss of keys: the newest backup has less than half of its durable
// keys.
type keyLoss struct {
	last catalog.Snapshot
	keys int64
}

func (l *keyLoss) finding(ctx context.Context, cluster string) string {
	return fmt.Sprintf("more than half of the keys were lost after backup %s, which has %d and would be given up: "+
		"%s protects it, %s confirms the loss", l.last.ID, l.keys,
		message.Mention(ctx, "keep", cluster, l.last.ID), message.Mention(ctx, "keep", "--release", cluster, l.last.ID))
}

// findLoss returns the last backup before a large loss of keys if givenUp reports that it is about to be given up, and
// nil otherwise. Imports and backups that failed their verification are passed over.
//
// It reads the manifest of the newest backup and those of the backups that are given up, and more only after a loss.
// One that is damaged counts for nothing; if another cannot be read, that is an error.
func findLoss(ctx context.Context, h *history.History, givenUp func(id string) bool) (*keyLoss, error) {
	stored := slices.DeleteFunc(slices.Clone(h.Snaps), func(s catalog.Snapshot) bool { return s.Failed() || s.Imported })
	slices.SortStableFunc(stored, func(a, b catalog.Snapshot) int { return a.Time.Compare(b.Time) })
	var leaving []int
	for i, s := range stored {
		if givenUp(s.ID) {
			leaving = append(leaving, i)
		}
	}
	if len(leaving) == 0 {
		return nil, nil
	}
	var unread error
	read := func(i int) (history.Backup, bool) {
		m, err := h.Manifest(ctx, stored[i])
		if err != nil && !errors.Is(err, ErrVerify) {
			unread = errors.Join(unread, err)
		}
		return history.BackupOf(m), err == nil
	}
	newest := len(stored) - 1
	now, readable := read(newest)
	for !readable && newest > 0 && unread == nil {
		newest--
		now, readable = read(newest)
	}
	full := func(i int) bool {
		before, _ := read(i)
		return before.LossUntil(now).IsMost()
	}
	var loss *keyLoss
	emptied, step := newest, 1+(len(leaving)-1)/maxCounted
	for n := len(leaving) - 1; n >= 0 && unread == nil; n -= step {
		last := leaving[n]
		if last >= emptied || !full(last) {
			emptied = min(emptied, last)
			continue
		}
		for emptied-last > 1 {
			if middle := (last + emptied) / 2; full(middle) {
				last = middle
			} else {
				emptied = middle
			}
		}
		if givenUp(stored[last].ID) {
			before, _ := read(last)
			loss = &keyLoss{stored[last], before.LastingKeys()}
		}
		break
	}
	if unread != nil {
		return nil, fmt.Errorf("whether keys were lost is unknown: %w", unread)
	}
	return loss, nil
}

// findUnmarkedLoss returns the loss of keys before which the last backup is given up by verdicts, and has no mark yet;
// nil if there is none, or the operator confirmed it.
func findUnmarkedLoss(ctx context.Context, h *history.History, verdicts []Verdict) (*keyLoss, error) {
	leaving := map[string]bool{}
	for _, v := range verdicts {
		if id := v.Snapshot.ID; !v.Keep && h.Marks.Deletion(v.Store, id).IsZero() && !h.Marks.Released(id) {
			leaving[id] = true
		}
	}
	loss, err := findLoss(ctx, h, func(id string) bool { return leaving[id] })
	if err != nil {
		return nil, fmt.Errorf("nothing is expired: %w", err)
	}
	return loss, nil
}

// keepLast keeps the last backup before the loss, and protects it unless this is a dry run.
func (l *keyLoss) keepLast(ctx context.Context, repo *repository.Repository, verdicts []Verdict, dryRun bool,
	log *slog.Logger) {
	explain := func(call message.Call) string {
		return fmt.Sprintf("last backup before a loss of keys: it has %d; if the loss is right: %s",
			l.keys, call.Mention("keep", "--release", repo.Cluster(), l.last.ID))
	}

	why := explain(message.CallOf(ctx))
	for i := range verdicts {
		if v := &verdicts[i]; v.Snapshot.ID == l.last.ID {
			v.Keep, v.Reasons = true, []string{why}
		}
	}
	if dryRun {
		return
	}
	log.Warn("a backup is protected from now on: "+why, "backup", l.last.ID)
	keep := catalog.BackupMark{Kind: catalog.MarkKeep, Backup: l.last.ID}

	// Other machines read the mark, so it lacks the options of this call.
	_, err := putMark(ctx, repo, keep, explain(nil))
	if err != nil { // without any mark, the next expiry finds the loss again
		log.Warn("not every store knows that a backup is protected", "backup", l.last.ID, "error", err)
	}
}

// keepForDeletions keeps the backups around an open mass deletion, and the captured changes since the first of them.
// They restore its keys, and without them the next search would miss it. It makes the search of check, and only if
// something that the search reads would be deleted now.
func (r *expireRun) keepForDeletions(ctx context.Context, captured []archive.Retention) {
	searched := decide.SearchedBackups(r.Snaps, r.current, r.now)
	var due []*Verdict
	for i, v := range r.out.Verdicts {
		isSearched := slices.ContainsFunc(searched, func(s catalog.Snapshot) bool { return s.ID == v.Snapshot.ID })
		if isSearched && !v.Keep && v.DeleteAt.IsZero() {
			due = append(due, &r.out.Verdicts[i])
		}
	}
	areChangesDue := slices.ContainsFunc(captured, func(c archive.Retention) bool { return c.Keep < decide.OpenFor })
	if len(due) == 0 && !areChangesDue {
		return
	}

	finder := &history.Finder{History: r.History, Now: r.now, Create: r.Spool.Create, Progress: progress.Discard{}}
	defer finder.Close()
	deletions, err := decide.FindDeletions(ctx, finder, r.Repository, r.current, nil)
	if err != nil {
		r.log.Warn(decide.DescribeUnknownDeletions(err))
	}
	for _, v := range due {
		switch _, unread := r.Manifest(ctx, v.Snapshot); { // the search skips a backup without its manifest
		case deletions.Needs(v.Snapshot.ID):
			v.Keep, v.Reasons = true, []string{"a mass deletion that check reports needs it"}
		case isTransient(err), isTransient(unread):
			v.Keep, v.Reasons = true, []string{"whether it has the keys of a mass deletion is unknown"}
		}
	}
	first := slices.IndexFunc(searched, func(s catalog.Snapshot) bool { return isTransient(err) || deletions.Needs(s.ID) })
	if first < 0 {
		return
	}
	for i := range captured {
		captured[i].Keep = max(captured[i].Keep, r.now.Sub(searched[first].Time))
	}
}

// isTransient reports whether a failed read may succeed in a later run on this machine.
func isTransient(err error) bool {
	return err != nil && !errors.Is(err, ErrVerify) && !errors.Is(err, archive.ErrCannotDecrypt) &&
		!errors.Is(err, storage.ErrDenied) && !errors.Is(err, storage.ErrArchived)
}

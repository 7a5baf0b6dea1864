package wiring

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync"

	"github.com/requorum/requorum/agents"
	"github.com/requorum/requorum/cmd/requorum/internal/cli"
	"github.com/requorum/requorum/internal/app/config"
	"github.com/requorum/requorum/internal/app/setup"
	"github.com/requorum/requorum/internal/history/state"
	"github.com/requorum/requorum/internal/store/changes"
	"github.com/requorum/requorum/internal/text/advice"
	"github.com/requorum/requorum/restore"
	"github.com/requorum/requorum/storage/catalog"
)

// This file keeps a restore from silently ignoring later writes: those that another job has stored of the same etcd,
// and those in a queue that this user cannot read.

// FindLaterWrites prepares [WarnOfLaterWrites] and [RefuseLaterWrites], if the flags ask for the newest state, also
// by its backup, or for a moment. It must precede a restore, which begins a new history.
func FindLaterWrites(ctx context.Context, t *Target, f RestoreFlags) {
	ref, _ := state.ParseRef(f.At, cli.Now()) // what it cannot read has no moment
	namesPoint := f.At != "" && ref.Moment.IsZero() && !namesBackup(f.At)
	if namesPoint || f.Before != "" || strings.HasPrefix(f.From, "file:") || f.As != "" {
		return
	}

	ctx, cancel := context.WithTimeout(ctx, searchWait)
	defer cancel()

	// Most restores do not need the state of t, so it is read at the first use.
	findOwn := sync.OnceValue(func() storedState { return findOwnState(ctx, t, ref.Moment) })
	if namesBackup(f.At) && !findOwn().isNamedBy(ref) {
		return
	}

	if queue := findClosedQueue(t); queue != "" && findOwn().isOfServiceHere() {
		fmt.Fprintf(t.Prose(t.Err), "warning: you may not read %s, where the service keeps the writes that it could not "+
			"store. If the store was unreachable before the outage, restore as root, or those writes are missing.\n", queue)
	}

	if repos := openOtherPaths(ctx, t); len(repos) > 0 {
		own := findOwn()
		t.laterWrites, t.ownRevision = chooseLater(own, findStatesLike(ctx, own, repos, ref.Moment)), own.revision
	}
}

// namesBackup reports whether a value of --at has the ID of a backup, alone or with a revision.
func namesBackup(at string) bool {
	ref, _ := state.ParseRef(at, cli.Now())
	return catalog.CheckID(catalog.KindBackup, ref.Name) == nil
}

// isNamedBy reports whether a reference has the backup of this state, and no earlier revision.
func (s storedState) isNamedBy(ref state.Ref) bool {
	return ref.Name == s.backup.ID && (ref.Revision == 0 || ref.Revision >= s.revision)
}

// chooseLater returns the state after own that is most certainly of its etcd, and of these the latest. It returns nil
// if there is none. If that state has less than half of the keys of own, shrunkFrom is their number.
func chooseLater(own storedState, others []storedState) *storedState {
	later := slices.DeleteFunc(others, func(s storedState) bool {
		// An etcd that was emptied can have had a higher revision before.
		return s.revision <= own.revision || s.time.Before(own.backup.Time)
	})
	if len(later) == 0 {
		return nil
	}

	chosen := slices.MaxFunc(later, func(a, b storedState) int {
		return cmp.Or(cmp.Compare(a.likeness, b.likeness), cmp.Compare(a.revision, b.revision))
	})
	if 2*chosen.backup.Keys < own.backup.Keys {
		chosen.shrunkFrom = own.backup.Keys
	}
	return &chosen
}

// findClosedQueue returns the queue of this machine's service if a call by flags may not look into it, and else "".
// That is no reason to refuse, because the queue is usually empty, and it is kept.
func findClosedQueue(t *Target) changes.Queue {
	if !t.IsByFlags() {
		return ""
	}

	if queue := queueOfService(t, config.SystemSpool); queue.IsClosed() {
		return queue
	}
	return ""
}

// WarnOfLaterWrites warns, also with --quiet, if another cluster in the stores has writes of this etcd after the
// revision that is restored. over has the flags that a restore of the later state needs.
func WarnOfLaterWrites(t *Target, restored int64, over restore.Request) {
	later := t.laterWrites
	if later == nil || later.revision <= restored {
		return
	}

	later.warn(t, later.compareWithRestore(restored)+". To restore the later state instead, run",
		later.offerOnHosts(t, over.ReplaceHealthy))
}

// WarnIfRefused is [WarnOfLaterWrites] if err is a refusal, because its choices know only the cluster's own backups.
func WarnIfRefused(t *Target, f RestoreFlags, err error) {
	if later := t.laterWrites; later != nil && isRefusal(err) {
		later.warn(t, later.compareWithBackups(t), later.offerOnHosts(t, f.ReplaceHealthy != ""))
	}
}

// WarnIfDataDirRefused is [WarnIfRefused] for a restore into a data dir that has not reached [RefuseLaterWrites].
func WarnIfDataDirRefused(t *Target, unfinished restore.Plan, err error) {
	if later := t.laterWrites; later != nil && isRefusal(err) {
		later.warn(t, later.compareWithBackups(t), later.offerRestore(t, unfinished))
	}
}

func isRefusal(err error) bool {
	_, ok := errors.AsType[agents.Refusal](err)
	return ok
}

// RefuseLaterWrites is [WarnOfLaterWrites] for a restore into a data dir, which asks nothing and has no rollback. It
// only warns of a cluster that is just alike, because many installations from one template can share a store; of a
// state that has lost most keys; and if a person has named the backup.
func RefuseLaterWrites(t *Target, plan restore.Plan) error {
	later, restored := t.laterWrites, plan.Source.Revision
	if later == nil || later.revision <= restored {
		return nil
	}

	useLater := later.offerRestore(t, plan)
	isDoubtful := later.likeness != setup.Same || later.shrunkFrom > 0
	if isDoubtful || namesBackup(plan.Request.At) {
		const steps = ". To restore the later state instead, empty the data dir, and run"
		later.warn(t, later.compareWithRestore(restored)+steps, useLater)
		return nil
	}

	useLater = useLater.Keeping(fmt.Sprint("the writes up to revision ", later.revision))
	useOwn := advice.Repeat(advice.At(strconv.FormatInt(restored, 10))).Losing(advice.WritesAfter(restored))
	refusal := agents.Refusal{What: later.compareWithRestore(restored), Risk: "these writes are lost"}
	return refusal.Offering(useLater, useOwn)
}

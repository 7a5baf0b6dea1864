package names

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/requorum/requorum/internal/history"
	"github.com/requorum/requorum/restore"
)

// ErrPartnerUnread is a part of each error of [Place.FindLaterWrites].
var ErrPartnerUnread = errors.New("the stores were not read in full, so it is unknown whether the other one of the " +
	"clusters default and etcd has later writes of this etcd")

// LaterWrites are writes that a restore lacks, and that a job has stored under the other name of the pair.
type LaterWrites struct {
	StoredState
	// NamesRevision means that the restore has asked for its exact revision.
	NamesRevision bool
	// OwnRef is the value of --at that restores the planned state without these writes.
	OwnRef string

	restored int64
}

// FindLaterWrites returns what the other name of the pair has of the same etcd after the source of a plan, or nil. It
// reads nothing for any other name, a copy, a file, or an earlier point that the user has chosen. With an error, there
// can be later writes.
func (p Place) FindLaterWrites(ctx context.Context, plan restore.Plan) (*LaterWrites, error) {
	at, source := plan.Request.At, plan.Source
	ref, _ := history.ParseRef(at, plan.Started) // the plan has accepted it
	isChosenPoint := ref.Name == "" && ref.Revision > 0 || strings.HasPrefix(at, restore.BeforeKey)
	if isChosenPoint || plan.Elsewhere != "" || source.Kind == history.KindFile {
		return nil, nil
	}

	own, others, err := p.readPair(ctx, ref.Moment)
	if err != nil {
		err = fmt.Errorf("%w: %w", ErrPartnerUnread, err)
	}

	namesBackup := source.Kind == history.KindStore && ref.Name != "" && ref.Name != "latest"
	if namesBackup && source.Revision < own.Revision && (ref.Revision > 0 || source.ID != own.Backup.ID) {
		return nil, nil
	}
	// The time counts too, because an etcd that was emptied can have had a higher revision before.
	others = slices.DeleteFunc(others, func(s StoredState) bool {
		return s.Revision <= max(source.Revision, own.Revision) || s.Time.Before(own.Backup.Time)
	})
	if len(others) == 0 {
		return nil, err
	}

	later := &LaterWrites{restored: source.Revision, NamesRevision: ref.Revision > 0}
	later.StoredState = slices.MaxFunc(others, func(a, b StoredState) int { return cmp.Compare(a.Revision, b.Revision) })
	switch later.OwnRef = strconv.FormatInt(source.Revision, 10); {
	case later.NamesRevision:
		later.OwnRef = at
	case namesBackup: // several histories can have the revision
		later.OwnRef = source.ID + "@" + later.OwnRef
	}
	return later, err
}

// readPair returns the state of the cluster at until, and the states that its partner has of the same etcd.
func (p Place) readPair(ctx context.Context, until time.Time) (own StoredState, others []StoredState, _ error) {
	ctx, cancel := context.WithTimeout(ctx, searchTimeout)
	defer cancel()
	partner, isOfPair := p.partner()
	if !isOfPair {
		return own, nil, nil
	}
	if isStored, err := partner.isStored(ctx); !isStored {
		return own, nil, err
	}

	own, unread := p.readNewest(ctx, until)
	others, err := partner.readStatesOf(ctx, own.Backup, until)
	return own, others, cmp.Or(unread, err)
}

// String returns where the writes are, and how far they reach.
func (l *LaterWrites) String() string {
	return fmt.Sprintf("cluster %q has later writes of an etcd with the same cluster id, from the same host. They reach "+
		"revision %d, and this restore only %d", l.Path, l.Revision, l.restored)
}

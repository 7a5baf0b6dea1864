package undelete

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"iter"

	"go.etcd.io/etcd/api/v3/mvccpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"

	"github.com/requorum/requorum/internal/etcd"
	"github.com/requorum/requorum/internal/history"
)

// The code in keys*.go writes keys of a past state back into the running cluster.

// keyRules decide which differences are written back into the running cluster.
type keyRules struct {
	Overwrite bool // also keys that have another value by now
	Exact     bool // also delete keys that did not exist, and Overwrite

	// Protected returns why a key must not be written, or "". overwrite reports whether Overwrite was chosen.
	Protected func(key string, overwrite bool) string
	// Obstacles has, for missing keys, why they cannot return with their leases.
	Obstacles map[string]string
	// Uncertain, if set, reports whether a key may have had another value in the state that was asked for.
	Uncertain func(key string) bool
	// Untouched, if set, makes this an undo. It has the keys that still are as restore-keys wrote them, and they are all
	// written. Other keys need Overwrite or Exact, also if they are missing.
	Untouched map[string]bool
}

// KeyStep is the decision for one key.
type KeyStep struct {
	history.KeyDifference        // from the past state to the running cluster
	Skip                  string // why the key stays as it is; empty if it is written
	Uncertain             bool   // the only reason is [keyRules.Uncertain], or a change before an undo
	IsOwned               bool   // the reason is a lease or [keyRules.Protected], so another past state would not help
}

// Action returns what the step does if it is not skipped: create, overwrite or delete.
func (s KeyStep) Action() string {
	switch {
	case s.After == nil:
		return "create"
	case s.Before == nil:
		return "delete"
	}
	return "overwrite"
}

// Decide applies the rules to a difference. A missing key returns with its lease. A key that exists stays as it is if
// it has or had a lease, because its owner writes it.
func (r keyRules) Decide(d history.KeyDifference) KeyStep {
	s := KeyStep{KeyDifference: d, Skip: r.Protected(d.Key(), r.Overwrite || r.Exact)}
	switch {
	case r.Obstacles[d.Key()] != "":
		s.Skip, s.IsOwned = cmp.Or(s.Skip, r.Obstacles[d.Key()]), true
	case r.Untouched[d.Key()]:
		s.Skip = ""
	case d.After != nil && (d.After.Lease != 0 || d.Before != nil && d.Before.Lease != 0):
		s.Skip, s.IsOwned = skipLeased, true
	case r.Untouched != nil && !r.Overwrite && !r.Exact:
		s.Skip, s.Uncertain = "changed since restore-keys: --exact undoes that, too", true
		return s
	case s.Skip != "":
		s.IsOwned = true
	case d.After == nil:
	case d.Before == nil && !r.Exact:
		s.Skip = "newer: --exact deletes it"
	case d.Before != nil && !r.Exact && !r.Overwrite:
		s.Skip = "changed: --overwrite resets it"
	}
	if s.Uncertain = s.Skip == "" && r.Uncertain != nil && r.Uncertain(d.Key()); s.Uncertain {
		s.Skip = "may have changed between the state that was found and the one asked for"
	}
	return s
}

// Limits of a transaction. etcd allows 128 operations and 1.5 MiB by default.
const (
	maxOperations = 100
	maxBytes      = 1 << 20
)

// keyWriter is the running cluster.
type keyWriter interface {
	// Swap is [etcd.Client.Swap].
	Swap(ctx context.Context, swaps ...etcd.Swap) (ok, repeated bool, err error)
	// GetKey is [etcd.Client.GetKey].
	GetKey(ctx context.Context, key string) (*mvccpb.KeyValue, error)
}

// KeyResult is what became of a step. The values are those in JSON.
type KeyResult string

// The results.
const (
	KeyWritten  KeyResult = "written"   // the key has the past value
	KeyConflict KeyResult = "conflict"  // the key no longer has the revision of the step
	KeyTooLarge KeyResult = "too_large" // etcd accepts no transaction with this key and value
	KeyExpired  KeyResult = "expired"   // its lease has ended since the plan
)

// writeKeys carries out the steps that are not skipped, in several transactions, and calls done for each. It changes a
// key only if the key has the revision of the step. After an error, some keys may be written. The steps can then be
// planned and written again.
func writeKeys(ctx context.Context, w keyWriter, steps iter.Seq[KeyStep], done func(KeyStep, KeyResult)) error {
	var batch []KeyStep
	size := int64(0)
	for step := range steps {
		if step.Skip != "" {
			continue
		}
		n := int64(2 * len(step.Key()))
		if step.Before != nil {
			n += step.Before.ValueSize
		}
		if len(batch) == maxOperations || size+n > maxBytes {
			if err := writeBatch(ctx, w, batch, false, done); err != nil {
				return err
			}
			batch, size = batch[:0], 0
		}
		batch, size = append(batch, step), size+n
	}
	return writeBatch(ctx, w, batch, false, done)
}

// writeBatch writes steps in one transaction. If it is too large, a key has changed, or a lease has ended, it writes
// each half separately. tried reports that an attempt without a response may have written them.
func writeBatch(ctx context.Context, w keyWriter, batch []KeyStep, tried bool, done func(KeyStep, KeyResult)) error {
	if len(batch) == 0 {
		return nil
	}
	swaps, err := swapsOf(batch)
	if err != nil {
		return err
	}
	ok, repeated, err := w.Swap(ctx, swaps...)
	result, tried := KeyWritten, tried || repeated
	hasExpired := errors.Is(err, rpctypes.ErrLeaseNotFound)
	switch {
	case ok:
	case err != nil && !errors.Is(err, etcd.ErrTooLarge) && !hasExpired:
		return err
	case len(batch) > 1:
		if err := writeBatch(ctx, w, batch[:len(batch)/2], tried, done); err != nil {
			return err
		}
		return writeBatch(ctx, w, batch[len(batch)/2:], tried, done)
	case hasExpired:
		result = KeyExpired
	case err != nil:
		result = KeyTooLarge
	case !tried:
		result = KeyConflict
	default:
		if result, err = judgeChanged(ctx, w, swaps[0]); err != nil {
			return err
		}
	}
	for _, step := range batch {
		done(step, result)
	}
	return nil
}

func swapsOf(steps []KeyStep) ([]etcd.Swap, error) {
	swaps := make([]etcd.Swap, len(steps))
	for i, step := range steps {
		swaps[i].Key = step.Key()
		if step.After != nil {
			swaps[i].ModRevision = step.After.ModRevision
		}
		if step.Before != nil {
			value, err := step.Before.Value()
			if err != nil {
				return nil, err
			}
			swaps[i].Value = append([]byte{}, value...) // nil would delete the key
			swaps[i].Lease = step.Before.Lease
		}
	}
	return swaps, nil
}

// judgeChanged returns the result for a key that has another revision than the swap requires. It is Written if the key
// already is as wanted, because an earlier attempt can succeed without a response.
func judgeChanged(ctx context.Context, w keyWriter, swap etcd.Swap) (KeyResult, error) {
	kv, err := w.GetKey(ctx, swap.Key)
	switch {
	case err != nil:
		return "", fmt.Errorf("after a concurrent change: %w", err)
	case kv == nil && swap.Value == nil,
		kv != nil && swap.Value != nil && bytes.Equal(kv.Value, swap.Value) && kv.Lease == swap.Lease:
		return KeyWritten, nil
	}
	return KeyConflict, nil
}

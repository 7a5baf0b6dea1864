package undelete

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"iter"

	"go.etcd.io/etcd/api/v3/mvccpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"

	"github.com/requorum/requorum/internal/etcd"
)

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

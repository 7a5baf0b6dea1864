// Package putback writes keys of a past state back into the running cluster.
package putback

import (
	"bytes"
	"context"
	"fmt"
	"iter"

	"go.etcd.io/etcd/api/v3/mvccpb"

	"github.com/requorum/requorum/internal/cluster"
	"github.com/requorum/requorum/internal/history"
)

// Rules decide which differences are written back into the running cluster.
type Rules struct {
	Overwrite bool // also keys that have another value by now
	Exact     bool // also delete keys that did not exist, and Overwrite

	// Protected returns why a key must not be written, or "". overwrite reports whether Overwrite was chosen.
	Protected func(key string, overwrite bool) string
	// Uncertain, if set, reports whether a key may have had another value in the state that was asked for.
	Uncertain func(key string) bool
}

// Step is the decision for one key.
type Step struct {
	history.Difference        // from the past state to the running cluster
	Skip               string // why the key stays as it is; empty if it is written
	Uncertain          bool   // the only reason is [Rules.Uncertain]
}

// Action returns what the step does if it is not skipped: create, overwrite or delete.
func (s Step) Action() string {
	switch {
	case s.After == nil:
		return "create"
	case s.Before == nil:
		return "delete"
	}
	return "overwrite"
}

// Decide applies the rules to a difference. Keys with a lease always stay as they are: a program renews them, or has
// ended.
func (r Rules) Decide(d history.Difference) Step {
	s := Step{Difference: d, Skip: r.Protected(d.Key(), r.Overwrite || r.Exact)}
	switch {
	case d.Before != nil && d.Before.Lease != 0, d.After != nil && d.After.Lease != 0:
		s.Skip = "leased"
	case s.Skip != "", d.After == nil:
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

// Writer is the running cluster.
type Writer interface {
	// Swap is [cluster.Client.Swap].
	Swap(ctx context.Context, swaps ...cluster.Swap) (ok bool, err error)
	// Get is [cluster.Client.Get].
	Get(ctx context.Context, prefix string) ([]*mvccpb.KeyValue, error)
}

// Write carries out the steps that are not skipped, in several transactions. It changes a key only if the key has the
// revision of the step. conflict is called for every other key, and written for every key that has the past value
// afterwards. After an error, some keys may be written. The steps can then be planned and written again.
func Write(ctx context.Context, w Writer, steps iter.Seq[Step], written, conflict func(Step)) error {
	var batch []Step
	var swaps []cluster.Swap
	size := 0
	flush := func() error {
		if len(batch) == 0 {
			return nil
		}
		ok, err := w.Swap(ctx, swaps...)
		for i, step := range batch {
			if err == nil && !ok { // find out which of them have changed
				var alone bool
				if alone, err = swapAlone(ctx, w, swaps[i]); err == nil && !alone {
					conflict(step)
					continue
				}
			}
			if err != nil {
				return err
			}
			written(step)
		}
		batch, swaps, size = batch[:0], swaps[:0], 0
		return nil
	}
	for step := range steps {
		if step.Skip != "" {
			continue
		}
		swap := cluster.Swap{Key: step.Key()}
		if step.After != nil {
			swap.ModRevision = step.After.ModRevision
		}
		if step.Before != nil {
			value, err := step.Before.Value()
			if err != nil {
				return err
			}
			swap.Value = append([]byte{}, value...) // nil would delete the key
		}
		n := 2*len(swap.Key) + len(swap.Value)
		if len(batch) == maxOperations || size+n > maxBytes {
			if err := flush(); err != nil {
				return err
			}
		}
		batch, swaps, size = append(batch, step), append(swaps, swap), size+n
	}
	return flush()
}

// swapAlone changes one key. It returns true also if the key already is as wanted, because an earlier attempt can
// succeed without a response.
func swapAlone(ctx context.Context, w Writer, swap cluster.Swap) (bool, error) {
	if ok, err := w.Swap(ctx, swap); ok || err != nil {
		return ok, err
	}
	found, err := w.Get(ctx, swap.Key)
	if err != nil {
		return false, fmt.Errorf("after a concurrent change: %w", err)
	}
	if len(found) == 0 || string(found[0].Key) != swap.Key { // the key itself comes before longer ones
		return swap.Value == nil, nil
	}
	return swap.Value != nil && bytes.Equal(found[0].Value, swap.Value) && found[0].Lease == 0, nil
}

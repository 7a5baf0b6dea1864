package undelete

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"maps"
	"slices"
	"strings"
	"testing"

	"go.etcd.io/etcd/api/v3/mvccpb"

	"github.com/requorum/requorum/internal/etcd"
	"github.com/requorum/requorum/internal/history"
)

// fakeCluster has revisions like etcd. before is called before every transaction.
type fakeCluster struct {
	t        *testing.T
	keys     map[string]*mvccpb.KeyValue
	revision int64
	calls    int
	before   func(call int) error
	lost     int // number of the call without a response
}

func (c *fakeCluster) put(key, value string) {
	c.revision++
	c.keys[key] = &mvccpb.KeyValue{Key: []byte(key), Value: []byte(value), ModRevision: c.revision}
}

func (c *fakeCluster) Swap(_ context.Context, swaps ...etcd.Swap) (ok, repeated bool, err error) {
	if c.calls++; len(swaps) > 128 {
		c.t.Errorf("a transaction has %d operations", len(swaps))
	}
	if err := c.before(c.calls); err != nil {
		return false, false, err
	}
	for _, s := range swaps {
		if kv := c.keys[s.Key]; kv != nil && kv.ModRevision != s.ModRevision || kv == nil && s.ModRevision != 0 {
			return false, false, nil
		}
	}
	for _, s := range swaps {
		if c.put(s.Key, string(s.Value)); s.Value == nil {
			delete(c.keys, s.Key)
		}
	}
	if c.calls == c.lost { // the client tries another endpoint
		ok, _, err = c.Swap(context.Background(), swaps...)
		return ok, true, err
	}
	return true, false, nil
}

func (c *fakeCluster) GetKey(_ context.Context, key string) (*mvccpb.KeyValue, error) {
	return c.keys[key], nil
}

// TestWrite puts 250 keys back, in spite of a concurrent change, a lost response and an interruption.
func TestWrite(t *testing.T) {
	past := map[string]string{}
	for i := range 250 {
		past[fmt.Sprintf("/k/%03d", i)] = strings.Repeat("v", i%3)
	}
	c := &fakeCluster{t: t, keys: map[string]*mvccpb.KeyValue{}, lost: 1}
	c.put("/k/001", "changed")
	c.put("/k/new", "newer")
	c.put("/l", "outside")
	interrupted := errors.New("interrupted")
	c.before = func(call int) error {
		if call == 2 {
			c.put("/k/005", "concurrent")
		}
		if call > 201 { // the first batch, its repetition, its 198 parts, and the second batch
			return interrupted
		}
		return nil
	}
	rules := keyRules{Exact: true, Protected: func(string, bool) string { return "" }}
	write := func() (written, conflicts []string, err error) {
		running := map[string]*mvccpb.KeyValue{}
		maps.Copy(running, c.keys)
		delete(running, "/l")
		after := history.RunningKeys(func(yield func(*mvccpb.KeyValue, error) bool) {
			for _, key := range slices.Sorted(maps.Keys(running)) {
				if !yield(running[key], nil) {
					return
				}
			}
		})
		var steps []KeyStep
		for d, err := range history.DiffKeys(keysOf(past), after) {
			if err != nil {
				t.Fatal(err)
			}
			steps = append(steps, rules.Decide(d))
		}
		err = writeKeys(t.Context(), c, slices.Values(steps), func(s KeyStep, r KeyResult) {
			if r == KeyWritten {
				written = append(written, s.Key())
			} else {
				conflicts = append(conflicts, s.Key())
			}
		})
		return written, conflicts, err
	}
	_, conflicts, err := write()
	concurrent := string(c.keys["/k/005"].Value) == "concurrent"
	if !errors.Is(err, interrupted) || !slices.Equal(conflicts, []string{"/k/005"}) || !concurrent {
		t.Fatalf("conflicts %q, error %v; want one of /k/005, which keeps its value, and an interruption",
			conflicts, err)
	}
	c.before = func(int) error { return nil }
	if _, conflicts, err = write(); err != nil || len(conflicts) > 0 {
		t.Fatalf("the second attempt has the conflicts %q and the error %v", conflicts, err)
	}
	past["/l"] = "outside"
	for key, kv := range c.keys {
		if want, exists := past[key]; !exists || want != string(kv.Value) {
			t.Errorf("%s is %q, want %q", key, kv.Value, want)
		}
	}
	if len(c.keys) != len(past) {
		t.Errorf("%d keys, want %d", len(c.keys), len(past))
	}
}

// Another command has written the same value, so this one has not.
func TestWrittenByAnother(t *testing.T) {
	c := &fakeCluster{t: t, keys: map[string]*mvccpb.KeyValue{}, before: func(int) error { return nil }}
	c.put("/k", "past")
	var got KeyResult
	for d, err := range history.DiffKeys(keysOf(map[string]string{"/k": "past"}), keysOf(nil)) {
		if err == nil {
			err = writeKeys(t.Context(), c, slices.Values([]KeyStep{{KeyDifference: d}}),
				func(_ KeyStep, r KeyResult) { got = r })
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	if got != KeyConflict {
		t.Errorf("the result is %q", got)
	}
}

// TestRestorekeysDecide shows which keys are written.
func TestRestorekeysDecide(t *testing.T) {
	key := func(lease int64) *history.Key {
		k := new(history.Key)
		k.Lease = lease
		return k
	}
	for _, c := range []struct {
		name          string
		before, after *history.Key
		rules         keyRules
		write         bool
	}{
		{"missing", key(0), nil, keyRules{}, true},
		{"missing, was leased", key(1), nil, keyRules{}, true},
		{"missing, its lease has ended", key(1), nil, keyRules{Obstacles: map[string]string{"": skipEnded}}, false},
		{"changed, was leased", key(1), key(0), keyRules{Exact: true}, false},
		{"changed", key(0), key(0), keyRules{}, false},
		{"changed, overwrite", key(0), key(0), keyRules{Overwrite: true}, true},
		{"changed, exact", key(0), key(0), keyRules{Exact: true}, true},
		{"changed, is leased", key(0), key(1), keyRules{Overwrite: true}, false},
		{"newer", nil, key(0), keyRules{Overwrite: true}, false},
		{"newer, exact", nil, key(0), keyRules{Exact: true}, true},
		{"newer, is leased", nil, key(1), keyRules{Exact: true}, false},
	} {
		c.rules.Protected = func(string, bool) string { return "" }
		if s := c.rules.Decide(history.KeyDifference{Before: c.before, After: c.after}); (s.Skip == "") != c.write {
			t.Errorf("%s: skip is %q, want a write: %v", c.name, s.Skip, c.write)
		}
	}
}

func keysOf(values map[string]string) iter.Seq2[history.Key, error] {
	return history.RunningKeys(func(yield func(*mvccpb.KeyValue, error) bool) {
		for _, key := range slices.Sorted(maps.Keys(values)) {
			if !yield(&mvccpb.KeyValue{Key: []byte(key), Value: []byte(values[key])}, nil) {
				return
			}
		}
	})
}

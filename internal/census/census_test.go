package census

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"testing"
)

// A state has the create revision and the mod revision of each live key.
type state struct {
	revision int64
	keys     map[string][2]int64
}

// after returns the state after random writes and deletions.
func (s state) after(rnd *rand.Rand, changes int) state {
	later := state{s.revision, map[string][2]int64{}}
	maps.Copy(later.keys, s.keys)
	for range changes {
		later.revision++
		key := fmt.Sprint("/key/", rnd.IntN(5000))
		switch was, exists := later.keys[key]; {
		case exists && rnd.IntN(3) == 0:
			delete(later.keys, key)
		case exists:
			later.keys[key] = [2]int64{was[0], later.revision}
		default:
			later.keys[key] = [2]int64{later.revision, later.revision}
		}
	}
	return later
}

func (s state) count(revision int64) *Census {
	c := New(revision)
	for key, at := range s.keys {
		c.Add(Name([]byte(key)), at[0], at[1])
	}
	return c
}

func TestOnlyAnotherHistoryContradicts(t *testing.T) {
	for seed := range uint64(100) {
		rnd := rand.New(rand.NewPCG(seed, 0))
		empty := state{revision: 1}
		disk := empty.after(rnd, 1+rnd.IntN(3000))
		backup := disk.after(rnd, 3+rnd.IntN(300))
		stored, more := Parse(backup.count(backup.revision).String()), rnd.IntN(2000)
		for name, from := range map[string]state{"empty": empty, "old disk": disk, "backup": backup} {
			later := from.after(rnd, int(backup.revision-from.revision)+more)
			if got := later.count(stored.Revision()).Contradicts(stored); got != (name != "backup") {
				t.Errorf("seed %d, continued from %s: contradicts: %t", seed, name, got)
			}
		}
	}
}

func TestOtherTextIsNoCensus(t *testing.T) {
	for _, text := range []string{"", "?", "AgE", "AoA"} {
		if c := Parse(text); c != nil {
			t.Errorf("%q is %v", text, c)
		}
	}
}

package dbfile

import (
	"bytes"
	"iter"
	"maps"
)

// A Count is the number of keys without a lease at a revision.
type Count struct {
	Revision  int64
	Keys      int64
	Transient int64  // of Keys; a [Tally] begins this number at 0
	Prefix    string // of the keys that have changed this number in the revision; it is empty, or ends with a slash
}

// A Tally counts the keys without a lease while it gets rows in their order. It remembers the keys that have a lease.
type Tally struct {
	count     Count
	prefix    []byte
	isChanged bool // the revision of count
	leased    map[string]bool
	wasLeased func(key []byte) bool
	report    func(Count)
}

// NewTally returns a tally that begins with a number of keys, and reports each revision that changes this number.
// wasLeased reports whether a key had a lease before the first row, and is true at most once for a key.
func NewTally(keys int64, wasLeased func(key []byte) bool, report func(Count)) *Tally {
	return &Tally{count: Count{Keys: keys}, leased: map[string]bool{}, wasLeased: wasLeased, report: report}
}

// Add adds the next row.
func (t *Tally) Add(revision int64, row []byte, deleted bool) error {
	kv, err := parseKeyValue(row)
	if err == nil {
		t.add(rowKey{main: revision, tombstone: deleted}, kv, kv.version != 1)
	}
	return err
}

func (t *Tally) add(r rowKey, kv keyValue, existed bool) {
	if r.main != t.count.Revision {
		t.Flush()
		t.count.Revision = r.main
	}
	isKnown := t.leased[string(kv.key)]
	counted := existed && !isKnown && !t.wasLeased(kv.key)
	counts := !r.tombstone && kv.lease == 0
	switch {
	case kv.lease != 0 && !isKnown:
		t.leased[string(kv.key)] = true
	case kv.lease == 0 && isKnown:
		delete(t.leased, string(kv.key))
	}
	if counts == counted {
		return
	}

	change := int64(-1)
	if counts {
		change = 1
	}
	t.count.Keys += change
	if isTransientKey(kv.key) {
		t.count.Transient += change
	}

	if !t.isChanged {
		t.prefix, t.isChanged = append(t.prefix[:0], kv.key...), true
	}
	for !bytes.HasPrefix(kv.key, t.prefix) {
		t.prefix = t.prefix[:len(t.prefix)-1]
	}
}

// Leased returns the keys whose last row has a lease.
func (t *Tally) Leased() iter.Seq[string] { return maps.Keys(t.leased) }

// Flush reports the revision of the last row.
func (t *Tally) Flush() {
	if !t.isChanged {
		return
	}
	if prefix := t.prefix[:bytes.LastIndexByte(t.prefix, '/')+1]; string(prefix) != t.count.Prefix {
		t.count.Prefix = string(prefix)
	}
	t.isChanged = false
	t.report(t.count)
}

// Tombstones show roughly how many deletions the recent history of a database has.
type Tombstones struct {
	Count     int64
	Revisions []int64 // of the newest one, the second newest, the fourth, the eighth and so on
}

// add adds the next older tombstone.
func (t *Tombstones) add(revision int64) {
	if t.Count++; t.Count == 1<<len(t.Revisions) {
		t.Revisions = append(t.Revisions, revision)
	}
}

// After returns at least the number of tombstones after a revision, and at most twice that.
func (t Tombstones) After(revision int64) int64 {
	for i, own := range t.Revisions {
		if own <= revision {
			return 1<<i - 1
		}
	}
	return t.Count
}

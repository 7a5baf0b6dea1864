package repository

import (
	"bytes"
	"errors"
	"io"
	"slices"
	"testing"

	"github.com/requorum/requorum/storage"
	"github.com/requorum/requorum/storage/catalog"
	"github.com/requorum/requorum/storage/memory"
	"github.com/requorum/requorum/storage/storagetest"
)

// TestStored reads back without any identity.
func TestStored(t *testing.T) {
	first, second := memory.New(nil), memory.New(nil)
	r := open(t, Options{Stores: named(first, second)})
	snap, m := take(t, r, testTime, 100, database(1<<20, 1))
	if err := r.Copy(t.Context(), snap, "offsite", nil); err != nil {
		t.Fatal(err)
	}
	both := list(t, r)[0]
	var told int64
	if err := r.Stored(t.Context(), both, m, func(n int64) { told += n }); err != nil {
		t.Fatal(err)
	}
	if want := 2 * (m.Data.StoredBytes + m.Facts.StoredBytes); told != want {
		t.Errorf("progress was told of %d bytes, want %d", told, want)
	}
	inPath := storage.Prefix(second, "dcs")
	data, facts := storagetest.Get(t, inPath, snap.DataKey(), 0), storagetest.Get(t, inPath, snap.FactsKey(), 0)
	bad := bytes.Clone(data)
	bad[77] ^= 1
	for name, test := range map[string]struct {
		data, facts []byte
		words       string
	}{
		"data flipped":  {bad, facts, "bytes have changed"},
		"data cut off":  {data[:99], facts, "99 bytes are stored"},
		"facts cut off": {data, facts[:9], "9 bytes are stored"},
	} {
		replace(t, inPath, snap.DataKey(), test.data)
		replace(t, inPath, snap.FactsKey(), test.facts)
		wantError(t, name, r.Stored(t.Context(), both, m, nil), ErrVerify, test.words, "store offsite")
		if err := r.Stored(t.Context(), both.In("main"), m, nil); err != nil {
			t.Errorf("%s: the other copy: %v", name, err)
		}
	}
	if err := inPath.Delete(t.Context(), snap.DataKey()); err != nil {
		t.Fatal(err)
	}
	wantError(t, "data missing", r.Stored(t.Context(), both, m, nil), ErrVerify, "missing", "store offsite")

	for name, faults := range map[string]storagetest.Faults{
		"refused": {Get: func(string, int64) error { return storage.ErrUnreachable }},
		"cut off": {Down: func(_ string, r io.Reader) io.Reader {
			return storagetest.Cut(r, 10, storage.ErrUnreachable)
		}},
	} {
		err := open(t, Options{Stores: named(storagetest.Break(first, faults))}).Stored(t.Context(), snap, m, nil)
		wantError(t, name, err, storage.ErrUnreachable, "store main")
		if errors.Is(err, ErrVerify) {
			t.Errorf("%s: %v is no verdict", name, err)
		}
	}
}

// TestSlowStore: a store that lags loses nothing, and needs no more memory.
func TestSlowStore(t *testing.T) {
	r := open(t, Options{Stores: named(storagetest.Slow(memory.New(nil), 4<<20))})
	data := database(1<<20, 1)
	snap, _ := take(t, r, testTime, 100, data)
	fetched(t, r, snap, data)
}

// A copy has the marks that are about the backup, but not the date of another copy's deletion.
func TestCopyHasMarks(t *testing.T) {
	r := open(t, Options{Stores: named(memory.New(nil), memory.New(nil))})
	snap, _ := take(t, r, testTime, 100, []byte("db"))
	want := []catalog.BackupMark{{Kind: catalog.MarkKeep, Backup: snap.ID}, {Kind: catalog.MarkRelease, Backup: snap.ID}}
	for _, m := range append(want, catalog.BackupMark{Kind: catalog.MarkExpire, Backup: snap.ID, Time: testTime}) {
		if err := r.PutMark(t.Context(), m, "", "main"); err != nil {
			t.Fatal(err)
		}
	}
	if err := r.Copy(t.Context(), snap, "offsite", nil); err != nil {
		t.Fatal(err)
	}
	if marks, err := r.Marks(t.Context()); err != nil || !slices.Equal(marks.In("offsite"), want) {
		t.Errorf("the copy has the marks %v, want %v; error %v", marks.In("offsite"), want, err)
	}
}

// Without its confirmation, the line of a copy would not be the current one in the new store.
func TestCopyHasConfirmation(t *testing.T) {
	stores := named(memory.New(nil), memory.New(nil))
	first, second := open(t, Options{Stores: stores[:1]}), open(t, Options{Stores: stores[1:]})
	snap, _ := take(t, first, testTime, 100, []byte("db"))
	line := catalog.Line{Format: catalog.Format, Line: snap.Line, Cluster: first.Cluster(), Time: testTime,
		ClusterID: "0123456789abcdef", Source: catalog.LineLive, Empty: true}
	err := errors.Join(first.OpenLine(t.Context(), line), first.AcceptLine(t.Context(), line),
		open(t, Options{Stores: stores}).Copy(t.Context(), snap, "offsite", nil))
	if lines, _ := second.Lines(t.Context()); err != nil || len(lines) != 1 || !lines[0].Accepted {
		t.Errorf("the copy has the lines %+v; error %v", lines, err)
	}
}

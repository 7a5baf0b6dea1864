package repository

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"

	"github.com/requorum/requorum/storage/catalog"
)

// pieceSize is the number of bytes that are processed at once.
const pieceSize = 1 << 20

// Stored reads the stored objects of a backup, and compares their sizes and sha256 with the manifest. It needs no
// identity, and does not check what the bytes contain. It reads all stores of snap; use [catalog.Snapshot.In] for one
// copy. progress, which may be nil, receives the number of bytes since its last call.
//
// A missing or different object is a [VerifyError]. After any other error, the state of the copy is unknown.
func (r *Repository) Stored(ctx context.Context, snap catalog.Snapshot, m catalog.Manifest,
	progress func(n int64)) error {
	if progress == nil {
		progress = func(int64) {}
	}
	stores, err := r.selectStores(snap.Stores)
	if err != nil {
		return err
	}
	var errs []error
	for _, s := range stores {
		for _, o := range objectsOf(m) {
			if err := r.storedObject(ctx, s, snap, o, progress); err != nil {
				errs = append(errs, err)
			}
		}
	}
	if err := errors.Join(errs...); err != nil {
		return fmt.Errorf("reading back what is stored of %s: %w", snap.ID, err)
	}
	return nil
}

func (r *Repository) storedObject(ctx context.Context, s Named, snap catalog.Snapshot, want catalog.Object,
	progress func(int64)) error {
	body, err := openObject(ctx, s, want)
	if errors.Is(err, fs.ErrNotExist) {
		return &VerifyError{snap.ID, s.Name, want.Key, "missing", "it is missing although there is a manifest", err}
	}
	if err != nil {
		return &StoreError{s.Name, err}
	}
	defer body.Close()
	got := newMeter(body, want)
	if _, err := io.CopyBuffer(countingWriter(progress), got, make([]byte, pieceSize)); err != nil {
		return &StoreError{s.Name, err}
	}
	switch {
	case got.n > want.StoredBytes:
		return &VerifyError{snap.ID, s.Name, want.Key, "stored size",
			fmt.Sprintf("more is stored than the expected %d bytes", want.StoredBytes), nil}
	case got.n < want.StoredBytes:
		return &VerifyError{snap.ID, s.Name, want.Key, "stored size",
			fmt.Sprintf("%d bytes are stored, expected %d", got.n, want.StoredBytes), nil}
	case got.sum() != want.StoredSHA256:
		return &VerifyError{snap.ID, s.Name, want.Key, "stored sha256",
			"its bytes have changed: " + describeDifference(got.n, got.sum(), want.StoredBytes, want.StoredSHA256), nil}
	}
	return nil
}

// countingWriter reports the number of written bytes and discards them.
type countingWriter func(n int64)

var _ io.Writer = countingWriter(nil)

func (c countingWriter) Write(p []byte) (int, error) {
	c(int64(len(p)))
	return len(p), nil
}

package repository

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"slices"

	"github.com/requorum/requorum/internal/archive"
	"github.com/requorum/requorum/storage"
	"github.com/requorum/requorum/storage/catalog"
)

// Copy copies a backup to another store: its line, the stored bytes, its marks, and last the manifest. The bytes are
// compared with the manifest on the way and never decrypted. If the store has the backup, Copy does nothing. It keeps
// intact objects of an earlier attempt. Verdicts and [catalog.MarkExpire] are not copied, because each is about one
// copy.
//
// Copy reads from the first other store with an intact copy. progress, which may be nil, receives the number of copied
// bytes since its last call. The number is negative if another source is tried from its start.
func (r *Repository) Copy(ctx context.Context, snap catalog.Snapshot, toStore string, progress func(n int64)) error {
	if progress == nil {
		progress = func(int64) {}
	}
	i := slices.IndexFunc(r.stores, func(s Named) bool { return s.Name == toStore })
	if i < 0 {
		return fmt.Errorf("copying %s: store %q is not a store of cluster %s: %q", snap.ID, toStore,
			r.cluster, r.Stores())
	}
	to := r.stores[i]
	from := slices.DeleteFunc(r.Stores(), func(name string) bool {
		return name == toStore || len(snap.Stores) > 0 && !slices.Contains(snap.Stores, name)
	})
	if len(from) == 0 {
		return fmt.Errorf("copying %s to store %s: %w: no other store has it", snap.ID, toStore, ErrNoStore)
	}
	there, err := sizes(ctx, to, snap)
	if err != nil {
		return fmt.Errorf("copying %s: %w", snap.ID, &StoreError{toStore, err})
	}
	if there[snap.ManifestKey()] > 0 {
		return nil
	}
	err = r.tryStores(ctx, snap.In(from...), func(s Named) error {
		return r.copyFrom(ctx, s, to, snap, there, progress)
	})
	if err != nil {
		return fmt.Errorf("copying %s to store %s: %w", snap.ID, toStore, err)
	}
	return nil
}

// sizes returns the sizes of the objects of a backup in one store, by key.
func sizes(ctx context.Context, s Named, snap catalog.Snapshot) (map[string]int64, error) {
	there := map[string]int64{}
	for o, err := range s.Store.List(ctx, snap.Stem(), "") {
		if err != nil {
			return nil, err
		}
		if snap.Owns(o.Key) {
			there[o.Key] = o.Size
		}
	}
	return there, nil
}

func (r *Repository) copyFrom(ctx context.Context, from, to Named, snap catalog.Snapshot, there map[string]int64,
	progress func(int64)) error {
	m, manifest, err := r.manifest(ctx, from, snap)
	if err != nil {
		return err
	}
	objects := objectsOf(m)
	if err := r.copyLine(ctx, from, to, snap.Line); err != nil {
		return err
	}
	for _, o := range objects {
		if _, left := there[o.Key]; left {
			_, err := r.confirm(ctx, to, snap, o, "")
			if err == nil {
				r.lockLeftover(ctx, to, o.Key)
				continue
			}
			// Without a manifest it belongs to nothing: a damaged one makes room.
			if errors.Is(err, ErrVerify) {
				err = to.Store.Delete(ctx, o.Key)
			}
			if err != nil {
				return &localError{&StoreError{to.Name, err}}
			}
			delete(there, o.Key)
		}
		sum, err := r.copyObject(ctx, from, to, snap, o, progress)
		for again := 0; again < newUploads && mustBeginAgain(err); again++ {
			sum, err = r.copyObject(ctx, from, to, snap, o, progress)
		}
		if err != nil {
			return err
		}
		if _, err := r.confirm(ctx, to, snap, o, sum); err != nil {
			return &localError{err}
		}
	}
	if err := refuseHiddenBackup(ctx, to.Store, snap, m.Data.Key); err != nil {
		return &localError{&StoreError{to.Name, err}}
	}
	if err := r.copyMarks(ctx, from, to, snap.ID); err != nil {
		return err
	}
	if err := publish(ctx, to, snap, objects, manifest); err != nil {
		return &localError{err}
	}
	r.extendLine(ctx, to, snap.Line)
	return nil
}

// copyObject copies one object, and returns the checksum of the store that received it.
func (r *Repository) copyObject(ctx context.Context, from, to Named, snap catalog.Snapshot, o catalog.Object,
	progress func(int64)) (string, error) {
	body, err := openObject(ctx, from, o)
	if err != nil {
		return "", err
	}
	defer body.Close()
	checked := &checkedReader{meter: meter{r: body, h: sha256.New()}, want: o, progress: progress}
	stored, err := to.Store.Put(ctx, o.Key, checked)
	if err == nil {
		return stored.Checksum, nil
	}
	progress(-checked.n)
	switch {
	case checked.wrong != "":
		return "", &VerifyError{snap.ID, from.Name, o.Key, "stored sha256",
			"it is not what the manifest says: " + checked.wrong, nil}
	case checked.err != nil:
		return "", checked.err // of the source, and not of the store that could not be fed
	case errors.Is(err, storage.ErrExists):
		return "", nil // another copy run was faster; what it stored is confirmed next
	}
	return "", &localError{&StoreError{to.Name, err}}
}

// checkedReader returns an error instead of io.EOF if the data differs from the wanted object. So a damaged copy never
// becomes visible.
type checkedReader struct {
	meter
	want     catalog.Object
	wrong    string
	progress func(int64)
}

func (c *checkedReader) Read(p []byte) (int, error) {
	n, err := c.meter.Read(p)
	c.progress(int64(n))
	if c.n > c.want.StoredBytes || err == io.EOF && (c.n != c.want.StoredBytes || c.sum() != c.want.StoredSHA256) {
		c.wrong = describeDifference(c.n, c.sum(), c.want.StoredBytes, c.want.StoredSHA256)
		return n, errors.New("not what the manifest says: " + c.wrong)
	}
	return n, err
}

// copyLine copies the object of a line, with its confirmation, if the store does not have it.
func (r *Repository) copyLine(ctx context.Context, from, to Named, line string) error {
	key, err := findLine(ctx, to, line)
	if err != nil {
		return &localError{&StoreError{to.Name, err}}
	}
	if key != "" {
		return nil
	}
	key, err = findLine(ctx, from, line)
	if err != nil {
		return err
	}
	if key == "" {
		r.log.Warn("the line of this backup has no object in the store it is copied from", "line", line,
			"store", from.Name)
		return nil
	}
	b, err := get(ctx, from.Store, key)
	if err != nil {
		return err
	}
	l, err := catalog.ParseLine(key, b)
	if err != nil {
		return err
	}
	if err := r.copyAcceptance(ctx, from, to, l); err != nil { // first, so that an interrupted copy repeats it
		return err
	}
	if err := put(ctx, to.Store, key, b); err != nil {
		return &localError{&StoreError{to.Name, err}}
	}
	return nil
}

// copyAcceptance confirms a line in a store if it is confirmed in the other.
func (r *Repository) copyAcceptance(ctx context.Context, from, to Named, l catalog.Line) error {
	for o, err := range listInForce(ctx, from.Store, catalog.LinesPrefix, "") {
		if err != nil {
			return err
		}
		if id, ok := catalog.ParseAcceptanceKey(o.Key); !ok || id != l.Line {
			continue
		}
		b, err := encode(r.acceptance(l))
		if err == nil {
			err = putInForce(ctx, to.Store, o.Key, b)
		}
		if err != nil {
			return &localError{&StoreError{to.Name, err}}
		}
	}
	return nil
}

// findLine returns the key of the object of a line, or "".
func findLine(ctx context.Context, s Named, line string) (string, error) {
	for o, err := range s.Store.List(ctx, catalog.LinesPrefix, "") {
		if err != nil {
			return "", err
		}
		if id, _, ok := catalog.ParseLineKey(o.Key); ok && id == line {
			return o.Key, nil
		}
	}
	return "", nil
}

// extendLine locks the object of a line for as long as its new backup, which is valid without that.
func (r *Repository) extendLine(ctx context.Context, s Named, line string) {
	view, ok := s.Store.(*archive.View)
	if !ok || view.Rule().For == 0 {
		return
	}
	key, err := findLine(ctx, s, line)
	if key != "" {
		err = view.Extend(ctx, r.now(), key)
	}
	if err != nil {
		r.log.Warn("the lock of a line was not extended", "store", s.Name, "error", err)
	}
}

// lockLeftover locks an object of an interrupted copy like a new one. Its lock can be short by now, or was never set.
func (r *Repository) lockLeftover(ctx context.Context, s Named, key string) {
	if v := r.view(s.Name); v.Rule().For > 0 {
		if err := v.Extend(ctx, r.now(), key); err != nil {
			r.log.Warn("an object of an interrupted copy may lack its lock", "store", s.Name, "key", key, "error", err)
		}
	}
}

package repository

import (
	"bytes"
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"slices"
	"sync"
	"time"

	"filippo.io/age"

	"github.com/requorum/requorum/internal/archive"
	"github.com/requorum/requorum/storage"
	"github.com/requorum/requorum/storage/catalog"
)

// abortTime limits the cleanup after the context has ended.
const abortTime = 30 * time.Second

// Source returns a reader of the database from its start. The database may be a file that still grows: reads wait for
// new data, and end with io.EOF when the file is complete. They return an error if the file cannot be completed, or if
// ctx ends. If a store refuses the upload, Source is called again for the next one.
//
// A reader may have a method SHA256() string. Then the upload uses this hash after io.EOF, and does not hash the data
// itself.
type Source func(ctx context.Context) (io.ReadCloser, error)

// hasher is a reader that knows the sha256 of the data that was read from it, in hex.
type hasher interface{ SHA256() string }

// Upload writes one backup to one store: the data, the facts and last the manifest, which makes the backup exist. One
// goroutine calls its methods, and ends it with Commit or Abort.
type Upload struct {
	r       *Repository
	snap    catalog.Snapshot
	store   Named
	refused []error

	data, facts *uploaded
}

// uploaded is a stored object of a backup.
type uploaded struct {
	catalog.Object
	checksum  string // computed by the store; may be empty
	confirmed string // how the store has confirmed the object, "" if it has not yet
}

// Begin starts a backup with the name of snap; see [catalog.NewSnapshot]. It stores nothing. The backup is encrypted if
// the repository has recipients; snap.Encrypted is ignored.
func (r *Repository) Begin(ctx context.Context, snap catalog.Snapshot) (*Upload, error) {
	snap.Encrypted = len(r.recipients) > 0
	if err := snap.Check(); err != nil {
		return nil, fmt.Errorf("beginning a backup: %w", err)
	}
	if ctx.Err() != nil {
		return nil, fmt.Errorf("beginning backup %s: %w", snap.ID, context.Cause(ctx))
	}
	return &Upload{r: r, snap: snap}, nil
}

// Snapshot returns the name of the backup. Its revision is final after Facts or Commit.
func (u *Upload) Snapshot() catalog.Snapshot { return u.snap }

// Store returns the name of the store that has the data, or "" before Data has returned.
func (u *Upload) Store() string { return u.store.Name }

// Refused returns a [StoreError] for each store that refused the data. The caller reports them.
func (u *Upload) Refused() []error { return u.refused }

// Data compresses, encrypts and stores the database while it reads it. It tries one store after the other. Its memory
// does not depend on the size of the database. An error of the source or of ctx ends it. If every store refuses, the
// error is [ErrNoStore] and contains their reasons.
func (u *Upload) Data(ctx context.Context, open Source) (catalog.Object, error) {
	for _, s := range u.r.stores[len(u.refused):] {
		object, sum, err := u.put(ctx, s, u.snap.DataKey(), open)
		for again := 0; again < newUploads && mustBeginAgain(err); again++ {
			object, sum, err = u.put(ctx, s, u.snap.DataKey(), open)
		}
		if err == nil {
			u.store, u.data = s, &uploaded{Object: object, checksum: sum}
			return object, nil
		}
		if own, ok := errors.AsType[*localError](err); ok {
			return catalog.Object{}, fmt.Errorf("uploading %s to store %s: %w", u.snap.ID, s.Name, own.err)
		}

		u.refused = append(u.refused, &StoreError{s.Name, err})
	}
	return catalog.Object{}, refusedByAll{errors.Join(u.refused...)}
}

// refusedByAll is [ErrNoStore], and has only the reasons of the stores as its text.
type refusedByAll struct{ error }

func (e refusedByAll) Unwrap() []error { return []error{ErrNoStore, e.error} }

// newUploads is how often an upload begins again if its store asks for that.
const newUploads = 2

// mustBeginAgain reports whether a store has given up an upload, and would take a new one.
func mustBeginAgain(err error) bool {
	_, ok := errors.AsType[interface {
		error
		BeginAgain()
	}](err)
	return ok
}

// Follow makes u, which has stored nothing yet, use only the stores after that of an upload that ended with err. It
// reports false if err is no failure of that store after it took the data, or if no store is left.
func (u *Upload) Follow(failed *Upload, err error) bool {
	damaged, ok := errors.AsType[*VerifyError](err)
	isOwn := func(e *StoreError) bool { return e.Store == failed.Store() }
	if failed.snap.Committed || len(failed.refused)+1 >= len(u.r.stores) ||
		!slices.ContainsFunc(StoreErrors(err), isOwn) && (!ok || damaged.Store != failed.Store()) {
		return false
	}
	u.refused = append(slices.Clone(failed.refused), &StoreError{failed.Store(), err})
	return true
}

// Facts stores the facts. revision is the final revision of the backup, from its checked file.
func (u *Upload) Facts(ctx context.Context, revision int64, f catalog.Facts) error {
	if err := u.setRevision(revision); err != nil {
		return err
	}
	f.Format = catalog.Format
	if len(f.Files) > 0 && len(u.r.recipients) == 0 {
		return fmt.Errorf("facts of %s: files are only stored encrypted", u.snap.ID)
	}
	b, err := json.Marshal(struct {
		catalog.Facts
		Stored map[string][]byte `json:"files,omitempty"`
	}{f, f.Files})
	if err != nil {
		return fmt.Errorf("facts of %s: %w", u.snap.ID, err)
	}
	object, sum, err := u.put(ctx, u.store, u.snap.FactsKey(), func(context.Context) (io.ReadCloser, error) {
		return io.NopCloser(bytes.NewReader(b)), nil
	})
	if own, ok := errors.AsType[*localError](err); ok {
		err = own.err
	}
	if err != nil {
		return fmt.Errorf("facts of %s: %w", u.snap.ID, &StoreError{u.store.Name, err})
	}
	u.facts = &uploaded{Object: object, checksum: sum}
	return nil
}

// setRevision sets the final revision of the backup.
func (u *Upload) setRevision(revision int64) error {
	if u.data == nil {
		return fmt.Errorf("backup %s: its data is not stored yet", u.snap.ID)
	}
	snap := u.snap.At(revision)
	if err := snap.Check(); err != nil {
		return err
	}
	if u.facts != nil && snap.Revision != u.snap.Revision {
		return fmt.Errorf("backup %s: revision %d, but its facts are stored at %d", u.snap.ID, revision,
			u.snap.Revision)
	}
	u.snap = snap
	return nil
}

// Confirm proves that the store has the data and the facts: with the store's own checksums, or by reading them. A
// difference is [ErrVerify]. Commit adds the proof to the manifest.
//
// Confirm can be called before Facts, so that the data is confirmed early. A later call confirms only the rest.
func (u *Upload) Confirm(ctx context.Context) (catalog.Proof, error) {
	if u.data == nil {
		return catalog.Proof{}, fmt.Errorf("backup %s: its data is not stored yet", u.snap.ID)
	}
	var errs [2]error
	var both sync.WaitGroup
	for i, o := range []*uploaded{u.data, u.facts} {
		if o != nil && o.confirmed == "" {
			both.Go(func() { o.confirmed, errs[i] = u.r.confirm(ctx, u.store, u.snap, o.Object, o.checksum) })
		}
	}
	both.Wait()
	if err := cmp.Or(errs[0], errs[1]); err != nil {
		return catalog.Proof{}, err
	}
	return catalog.Proof{Name: "stored bytes", OK: true, Where: "stored", Detail: u.data.confirmed}, nil
}

func (r *Repository) confirm(ctx context.Context, s Named, snap catalog.Snapshot, o catalog.Object,
	sum string) (how string, err error) {
	how, err = storage.Confirm(ctx, s.Store, o.Key, storage.Want{Size: o.StoredBytes, SHA256: o.StoredSHA256,
		Checksum: sum})
	if errors.Is(err, storage.ErrMismatch) {
		return "", &VerifyError{snap.ID, s.Name, o.Key, "stored sha256", "it is not what was sent: " + err.Error(), err}
	}
	if err != nil {
		return "", fmt.Errorf("confirming what is stored of %s: %w", snap.ID, &StoreError{s.Name, err})
	}
	return how, nil
}

// Commit writes the manifest: then the backup exists. It sets the format, cluster, line, id, time, objects, codec and
// recipients of m. It also adds the proof of Confirm, which it calls. The result is the stored manifest.
//
// After an error the backup does not exist, and its objects are removed as by Abort.
func (u *Upload) Commit(ctx context.Context, m catalog.Manifest) (catalog.Manifest, error) {
	m, err := u.commit(ctx, m)
	if err != nil {
		u.Abort(ctx)
		return catalog.Manifest{}, fmt.Errorf("committing %s: %w", u.snap.ID, err)
	}
	return m, nil
}

func (u *Upload) commit(ctx context.Context, m catalog.Manifest) (catalog.Manifest, error) {
	if err := u.setRevision(m.Revision); err != nil {
		return m, err
	}
	var hidden error
	var listing sync.WaitGroup
	listing.Go(func() { hidden = refuseHiddenBackup(ctx, u.store.Store, u.snap, u.data.Key) })
	proof, err := u.Confirm(ctx)
	if listing.Wait(); err != nil {
		return m, err
	}
	if hidden != nil {
		return m, &StoreError{u.store.Name, hidden}
	}
	m.Format, m.Cluster = catalog.Format, u.r.cluster
	m.Line, m.ID, m.Time = u.snap.Line, u.snap.ID, u.snap.Time
	m.Data, m.Facts = u.data.Object, nil
	if u.facts != nil {
		m.Facts = &u.facts.Object
	}
	m.Codec, m.Recipients = catalog.CodecZstd, nil
	if u.snap.Encrypted {
		m.Codec, m.Recipients = catalog.CodecZstdAge, archive.RecipientNames(u.r.recipients)
	}
	m.Proofs = append(m.Proofs[:len(m.Proofs):len(m.Proofs)], proof)
	if err := m.Check(u.snap.ManifestKey()); err != nil {
		return m, err
	}
	if err := u.r.trust.SignManifest(ctx, &m); err != nil {
		return m, err
	}
	b, err := m.Encode()
	if err != nil {
		return m, err
	}
	if ctx.Err() != nil {
		return m, context.Cause(ctx)
	}
	if err := publish(ctx, u.store, u.snap, objectsOf(m), b); err != nil {
		return m, err
	}
	u.snap.Committed, u.snap.Stores = true, []string{u.store.Name}
	u.r.extendLine(ctx, u.store, m.Line)
	return m, nil
}

// Abort removes the stored objects. After a successful Commit it does nothing. It also works after ctx has ended, for a
// limited time. If an object cannot be removed, Abort logs this: without a manifest the object is invisible, and a
// sweep removes it later.
func (u *Upload) Abort(ctx context.Context) {
	if u.snap.Committed || u.data == nil {
		return
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), abortTime)
	defer cancel()
	// The manifest may be there if the answer to its Put was lost, so it goes first, as in every deletion.
	keys := []string{u.snap.ManifestKey(), u.data.Key}
	if u.facts != nil {
		keys = append(keys, u.facts.Key)
	}
	for _, key := range keys {
		err := u.store.Store.Delete(ctx, key)
		if err == nil {
			continue
		}
		u.r.log.Warn("an object of an unfinished backup was left behind; a sweep will remove it", "store", u.store.Name,
			"key", key, "error", err)
		if key == u.snap.ManifestKey() {
			return
		}
	}
}

// put compresses, encrypts and stores the data of open, and hashes it before and after. An error that is not the
// store's is a localError.
func (u *Upload) put(ctx context.Context, s Named, key string, open Source) (catalog.Object, string, error) {
	var to []age.Recipient
	if u.snap.Encrypted {
		to = u.r.recipients
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	r, w := io.Pipe()
	raw := &meter{}
	sealed := make(chan error, 1)
	go func() {
		err := sealInto(ctx, w, raw, open, to)
		sealed <- err
		w.CloseWithError(err) // nil is io.EOF
	}()
	stored := &meter{r: r, h: sha256.New()}
	object, err := s.Store.Put(ctx, key, stored)
	// A store that gave up leaves the other side waiting: both ways out are closed, then it is waited for.
	outer := context.Cause(ctx)
	cancel()
	r.CloseWithError(errAbandoned)
	if sealErr := <-sealed; sealErr != nil && !errors.Is(sealErr, errAbandoned) &&
		(outer != nil || !errors.Is(sealErr, context.Canceled)) {
		return catalog.Object{}, "", &localError{sealErr}
	}
	if outer != nil && err != nil {
		return catalog.Object{}, "", &localError{outer}
	}
	if err != nil {
		return catalog.Object{}, "", err
	}
	return catalog.Object{Key: key, Bytes: raw.n, SHA256: raw.sum(), StoredBytes: stored.n,
		StoredSHA256: stored.sum()}, object.Checksum, nil
}

// errAbandoned ends the compression if the store takes no more data.
var errAbandoned = errors.New("the store takes no more")

func sealInto(ctx context.Context, w io.Writer, raw *meter, open Source, to []age.Recipient) error {
	source, err := open(ctx)
	if err != nil {
		return err
	}
	defer source.Close()
	raw.r = source
	if _, ok := source.(hasher); !ok {
		raw.h = sha256.New()
	}
	sealer, err := archive.Seal(w, to)
	if err != nil {
		return err
	}
	if _, err := io.Copy(sealer, raw); err != nil {
		_ = sealer.Close() // ends its workers; what they made is of no use
		return err
	}
	return sealer.Close()
}

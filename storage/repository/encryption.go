package repository

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"

	"filippo.io/age"

	"github.com/requorum/requorum/internal/archive"
	"github.com/requorum/requorum/storage"
	"github.com/requorum/requorum/storage/catalog"
)

// ErrPlainText means that a writer has no recipients, and may not store plain text without [Options.Unencrypted].
var ErrPlainText = errors.New("nothing is stored unencrypted")

// An EncryptedFinder returns an encrypted backup of the same etcd that stores have under its other usual name, and that
// follows the newest backup of own. It returns nil if it finds none. newest is the zero value if own has no backup.
type EncryptedFinder func(ctx context.Context, own *Repository, stores []Named,
	newest catalog.Snapshot) *catalog.Manifest

// encryptionFacts are the input of decideEncryption.
type encryptionFacts struct {
	recipients  []age.Recipient
	unencrypted bool
	identities  []age.Identity
	identityErr error // why the identities could not be read

	buckets  []string          // the stores to write to that are not directories
	exposed  string            // a directory to write to that ignores modes, and so counts as a bucket; or ""
	newest   *catalog.Manifest // of this etcd; nil if no backup is known
	unlisted error             // why there can be other backups
}

// decideEncryption returns the recipients of new data, or none for plain text. An error other than [ErrPlainText]
// means that the answer is unknown. The result never comes from a store, because whoever can write there could name
// their own key.
func decideEncryption(f encryptionFacts) ([]age.Recipient, error) {
	var keys []string
	for _, id := range f.identities {
		keys = append(keys, archive.RecipientOf(id))
	}
	hasOneKey := len(keys) == 1 && keys[0] != ""

	switch {
	case len(f.recipients) > 0:
		return f.recipients, nil
	case f.unencrypted, f.newest != nil && !f.newest.Sealed():
		return nil, nil
	case f.newest != nil && hasOneKey && slices.Equal(keys, f.newest.Recipients):
		return archive.ParseRecipients(keys)
	case f.newest != nil:
		return nil, fmt.Errorf("%w: the newest backup, %s of %s, is encrypted, and no recipient was given",
			ErrPlainText, f.newest.ID, f.newest.Cluster)

	// No backup is known.
	case len(keys) == 0 && f.identityErr == nil && len(f.buckets) == 0 && f.exposed == "":
		return nil, nil
	case f.unlisted != nil || f.identityErr != nil:
		return nil, cmp.Or(f.unlisted, f.identityErr)
	case hasOneKey:
		return archive.ParseRecipients(keys)
	case len(keys) > 0:
		return nil, fmt.Errorf("%w: the first backup needs a recipient, because there is not exactly one key to "+
			"derive it from", ErrPlainText)
	case f.exposed != "":
		return nil, fmt.Errorf("%w: other users can read the files in store %s, whose file system ignores their mode, "+
			"so its first backup needs a recipient", ErrPlainText, f.exposed)
	}
	return nil, fmt.Errorf("%w: the first backup in a bucket needs a recipient", ErrPlainText)
}

// decideFor is decideEncryption for some stores. It tests their file modes if only these would protect a first backup.
func decideFor(ctx context.Context, f encryptionFacts, stores []Named) ([]age.Recipient, error) {
	to, err := decideEncryption(f)
	if reliesOnModes := err == nil && len(to) == 0 && !f.unencrypted && f.newest == nil; !reliesOnModes {
		return to, err
	}
	if i := slices.IndexFunc(stores, func(s Named) bool { return storage.IgnoresModes(ctx, s.Store) }); i >= 0 {
		f.exposed = stores[i].Name
	}
	return decideEncryption(f)
}

// ForWriting returns the repository with the recipients that new backups and captured changes get. Every writer calls
// it first. It accesses the stores only if the options have neither Recipients nor Unencrypted.
//
// The error is [ErrPlainText] if the first backup in a bucket, or one after an encrypted backup, would be plain text.
// An identity implies its recipient for the first backup, and if it is the only recipient of the newest one. Any other
// error means that a store or the identity could not be read. A directory that ignores file modes counts as a bucket.
func (r *Repository) ForWriting(ctx context.Context) (*Repository, error) {
	if !r.FollowsBackups() {
		return r.ForWritingListed(ctx, nil, nil)
	}

	var backups []catalog.Snapshot
	var unlisted error
	var listing sync.WaitGroup
	listing.Go(func() { backups, unlisted = r.Snapshots(ctx) })
	lines, _ := r.Lines(ctx) // without its line, a backup is no import
	listing.Wait()
	catalog.Mark(backups, lines)
	return r.ForWritingListed(ctx, backups, unlisted)
}

// ForWritingListed is [Repository.ForWriting] with what [Repository.Snapshots] has just returned, marked by
// [catalog.Mark].
func (r *Repository) ForWritingListed(ctx context.Context, backups []catalog.Snapshot, unlisted error) (
	*Repository, error) {
	f := encryptionFacts{recipients: r.recipients, unencrypted: r.options.Unencrypted, buckets: r.buckets,
		unlisted: unlisted}
	if r.FollowsBackups() {
		f.identities, f.identityErr = r.identities()
		if err := r.readNewest(ctx, backups, &f); err != nil {
			return nil, err
		}
	}

	own := *r
	var err error
	if own.recipients, err = decideFor(ctx, f, r.stores); err != nil {
		return nil, err
	}
	return &own, nil
}

// FollowsBackups reports whether the stored backups decide about encryption, because the options do not.
func (r *Repository) FollowsBackups() bool { return len(r.recipients) == 0 && !r.options.Unencrypted }

// IsEncrypting reports whether new data is encrypted.
func (r *Repository) IsEncrypting() bool { return len(r.recipients) > 0 }

// readNewest adds the newest backup of this etcd to f.
func (r *Repository) readNewest(ctx context.Context, backups []catalog.Snapshot, f *encryptionFacts) error {
	newest, isFound := NewestWritten(backups)

	if isFound {
		f.newest = r.describeListed(newest)
	}
	if newest.Encrypted && len(f.identities) > 0 {
		m, err := r.Manifest(ctx, newest)
		if err != nil && !errors.Is(err, ErrVerify) {
			return err
		}
		f.newest.Recipients = m.Recipients
	}

	if to, err := decideEncryption(*f); len(to) > 0 || err != nil || r.options.FindEncrypted == nil {
		return nil
	}
	reachable := slices.DeleteFunc(slices.Clone(r.options.Stores), func(s Named) bool {
		return slices.ContainsFunc(StoreErrors(f.unlisted), func(e *StoreError) bool { return e.Store == s.Name })
	})
	if m := r.options.FindEncrypted(ctx, r, reachable, newest); m != nil {
		f.newest = m
	}
	return nil
}

// describeListed returns what a listing shows about the encryption of a backup, without reading its manifest.
func (r *Repository) describeListed(b catalog.Snapshot) *catalog.Manifest {
	m := &catalog.Manifest{ID: b.ID, Cluster: r.cluster, Codec: catalog.CodecZstd}
	if b.Encrypted {
		m.Codec = catalog.CodecZstdAge
	}
	return m
}

// NewestWritten returns the backup whose encryption the next one follows. backups must be marked by [catalog.Mark].
// An import counts only if there is nothing else, and a safety copy never.
func NewestWritten(backups []catalog.Snapshot) (newest catalog.Snapshot, isFound bool) {
	hasRegular := slices.ContainsFunc(backups, func(b catalog.Snapshot) bool { return !b.Imported })
	for _, b := range backups {
		if b.Imported && hasRegular || b.SavedFor != "" {
			continue
		}
		if IsWrittenAfter(b, newest) {
			newest, isFound = b, true
		}
	}
	return newest, isFound
}

// IsWrittenAfter reports whether backup a follows b. Their times are in whole seconds, so the clock of the store breaks
// a tie. If that fails too, the encrypted backup is the later one.
func IsWrittenAfter(a, b catalog.Snapshot) bool {
	order := cmp.Or(a.Time.Compare(b.Time), a.Modified.Compare(b.Modified))
	return order > 0 || order == 0 && a.Encrypted
}

// CheckPlainCopy returns [ErrPlainText] if a store may not get copies of unencrypted backups and changes: if the newest
// backup is encrypted, or if they would be the first backups in a bucket. backups are those of all stores, marked by
// [catalog.Mark].
func (r *Repository) CheckPlainCopy(ctx context.Context, backups []catalog.Snapshot, store string) error {
	f := encryptionFacts{unencrypted: r.options.Unencrypted}
	if slices.Contains(r.buckets, store) {
		f.buckets = []string{store}
	}

	isPlainThere := func(b catalog.Snapshot) bool { return !b.Encrypted && slices.Contains(b.Stores, store) }
	if newest, _ := NewestWritten(backups); newest.Encrypted || slices.ContainsFunc(backups, isPlainThere) {
		f.newest = r.describeListed(newest)
	}
	target := slices.DeleteFunc(slices.Clone(r.stores), func(s Named) bool { return s.Name != store })
	_, err := decideFor(ctx, f, target)
	return err
}

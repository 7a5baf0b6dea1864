package archive

import (
	"bytes"
	"context"
	"crypto/ed25519"
	"crypto/sha256"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"regexp"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/requorum/requorum/internal/message"
	"github.com/requorum/requorum/storage"
	"github.com/requorum/requorum/storage/catalog"
)

// The code in trust*.go decides what counts of a store that others can write to: which version of an object, and which
// backups and verdicts. The repository and the archive of changes read through it. DESIGN.md has the rules.

// UnsignedFlag allows states without a valid signature.
const UnsignedFlag = "--allow-unsigned"

const (
	manifestsAtOnce = 16       // requests to a store
	maxManifest     = 16 << 20 // bytes
)

// TrustSettings are a cluster's. With the zero value, nothing is signed, and no signature is needed.
type TrustSettings struct {
	// Key returns the function that signs. It is nil without a signing key.
	Key           func() (func(message []byte) []byte, error)
	Signers       []ed25519.PublicKey
	AllowUnsigned bool // see [UnsignedFlag]

	// UsesInventory lets signed manifests vouch for older backups, whose manifests a listing then does not read. Such a
	// listing misses damage that kept the modification time, so nothing may be deleted by it.
	UsesInventory bool
	// Cache keeps what listings have read for later processes. It misses the same damage.
	Cache PrivateCache

	Retention   *catalog.Policy // nil if requorum deletes nothing here
	DeleteAfter time.Duration
	ChangesFor  time.Duration // zero without capture or retention
}

// UnsignedRecords are the unsigned objects of a repository. An error is about a part of them.
type UnsignedRecords interface {
	Lines(ctx context.Context) ([]catalog.Line, error)
	RunsOf(ctx context.Context, kind string, since time.Time) ([]catalog.Run, error)
}

// A Guard applies the settings to one repository. Its methods can be called at once. A nil Guard signs and requires
// nothing.
type Guard struct {
	TrustSettings
	Cluster, Path string
	Views         []*View
	Records       UnsignedRecords
	Log           *slog.Logger
	Now           func() time.Time

	warned  sync.Once
	written sync.Map // the prefixes of the backups that this process has taken
	last    atomic.Pointer[Survey]
}

// Requires reports whether signers are configured.
func (g *Guard) Requires() bool { return g != nil && len(g.Signers) > 0 }

// Enforces reports whether only signed states may be restored.
func (g *Guard) Enforces() bool { return g.Requires() && !g.AllowUnsigned }

// A SignedKind of object is a part of what is signed, so that no signature fits an object of another kind.
type SignedKind string

// The kinds of signed objects.
const (
	manifest      SignedKind = "manifest"
	deletion      SignedKind = "deletion"
	signedSearch  SignedKind = "search"
	SignedSegment SignedKind = "segment"
	SignedVerdict SignedKind = "verdict"
	SignedWrites  SignedKind = "writes"
	SignedIntent  SignedKind = "intended" // the acknowledgement of mass deletions
	SignedMembers SignedKind = "members"  // the acknowledgement of removed members
)

func signedMessage(kind SignedKind, cluster, text string) []byte {
	return fmt.Appendf(nil, "requorum %s %s %x\n", kind, cluster, sha256.Sum256([]byte(text)))
}

// Sign returns the signature of a text, or "" without a usable key: an unsigned backup is better than no backup.
func (g *Guard) Sign(kind SignedKind, text string) string {
	if g == nil || g.Key == nil {
		return ""
	}
	sign, err := g.Key()
	if err != nil {
		g.warned.Do(func() { g.Log.Warn("nothing is signed", "error", err) })
		return ""
	}
	return base64.StdEncoding.EncodeToString(sign(signedMessage(kind, g.Cluster, text)))
}

// ErrCannotSign means that a record would not count.
var ErrCannotSign = errors.New("signers are configured, and this machine has the key of none of them")

// Counts reports whether a record with a text has the signature that it needs, if any.
func (g *Guard) Counts(kind SignedKind, text, signature string) bool {
	return !g.Requires() || g.Verifies(kind, text, signature)
}

// Verifies reports whether a signer has signed a text for this cluster. A renamed cluster has its old name as its path.
func (g *Guard) Verifies(kind SignedKind, text, signature string) bool {
	raw, err := base64.StdEncoding.DecodeString(signature)
	return err == nil && g.Requires() && slices.ContainsFunc(g.Signers, func(k ed25519.PublicKey) bool {
		return ed25519.Verify(k, signedMessage(kind, g.Cluster, text), raw) ||
			g.Path != g.Cluster && ed25519.Verify(k, signedMessage(kind, g.Path, text), raw)
	})
}

// SignManifest adds the inventory and the signature to the complete manifest of a new backup.
func (g *Guard) SignManifest(ctx context.Context, m *catalog.Manifest) error {
	if g.Key == nil && !g.Requires() {
		return nil
	}
	if m.Signature = ""; g.Requires() && m.Source != catalog.SourceImport {
		m.Inventory = g.inventory(ctx)
	}
	b, err := m.Encode()
	if err != nil {
		return err
	}
	text := string(b[:bytes.LastIndex(b, []byte(`  "checksum"`))])
	if m.Signature = g.Sign(manifest, text); g.Requires() && !g.Verifies(manifest, text, m.Signature) {
		g.written.Store(m.Snapshot().Prefix, true)
		g.Log.Warn("this machine has no key of a signer, so restoring this backup needs "+UnsignedFlag, "backup", m.ID)
	}
	return nil
}

// manifestEnd matches all that is not signed. The bytes are signed, because JSON can be read in several ways.
var manifestEnd = regexp.MustCompile(`^  "signature": "([\w+/=]+)",\n  "checksum": "\w+"\n}\n$`)

// ErrManifest means that an object is not the manifest for its key.
var ErrManifest = errors.New("it is not the manifest of this backup")

func (g *Guard) parse(key string, body io.Reader) (m catalog.Manifest, b []byte, err error) {
	if b, err = io.ReadAll(io.LimitReader(body, maxManifest+1)); err != nil {
		return m, nil, err
	}
	if len(b) > maxManifest {
		err = fmt.Errorf("longer than %d bytes: requorum did not write it", maxManifest)
	} else if m, err = catalog.ParseManifest(b); err == nil {
		err = m.Check(key)
	}
	if err != nil {
		return catalog.Manifest{}, nil, fmt.Errorf("%w: %w", ErrManifest, err)
	}
	at := max(0, bytes.LastIndex(b, []byte(`  "signature"`)))
	end := manifestEnd.FindSubmatch(b[at:])
	m.Signed = end != nil && g.Verifies(manifest, string(b[:at]), string(end[1]))
	return m, b, nil
}

func (g *Guard) read(ctx context.Context, s storage.Store, key string) (catalog.Manifest, []byte, error) {
	body, err := OpenVerified(ctx, s, key, func(r io.Reader) bool {
		m, _, err := g.parse(key, r)
		return err == nil && m.Signed == g.Requires()
	})
	if err != nil {
		return catalog.Manifest{}, nil, err
	}
	defer body.Close()
	return g.parse(key, body)
}

// Manifest returns the manifest of a backup in one store, and its bytes. An unsigned copy of a signed backup is
// [ErrManifest].
func (g *Guard) Manifest(ctx context.Context, s storage.Store, b catalog.Snapshot) (catalog.Manifest, []byte, error) {
	if v, ok := s.(*View); ok {
		if m, text, ok := g.readCached(ctx, v, b); ok {
			return m, text, nil
		}
	}
	m, text, err := g.read(ctx, s, b.ManifestKey())
	if err == nil && !m.Signed && g.hasSignedCopy(ctx, b) {
		return catalog.Manifest{}, nil, fmt.Errorf("%w: it has lost its signature", ErrManifest)
	}
	return m, text, err
}

// IsBackdated reports whether a mark that the store got at a time announces a deletion sooner than expire would.
func (g *Guard) IsBackdated(m catalog.BackupMark, stored time.Time) bool {
	const slack = time.Hour // for clocks, and the duration of a run
	return g.Requires() && m.Kind == catalog.MarkExpire && m.Time.Add(slack).Before(stored.Add(g.DeleteAfter))
}

// OfferUnsigned returns the choice to repeat a call with data that has no valid signature. state names that data.
func OfferUnsigned(state ...message.Flag) message.Choice {
	return message.Repeat(state...).With(message.Switch(UnsignedFlag)).
		OnlyIf("you know that a machine of yours has stored it")
}

package backup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/requorum/requorum/internal/archive"
	"github.com/requorum/requorum/internal/dbfile"
	"github.com/requorum/requorum/internal/etcd"
	"github.com/requorum/requorum/internal/history"
	"github.com/requorum/requorum/internal/kube"
	"github.com/requorum/requorum/internal/message"
	"github.com/requorum/requorum/internal/progress"
	"github.com/requorum/requorum/storage/catalog"
	"github.com/requorum/requorum/storage/repository"
)

// Scope is the extent of a verification. Each scope includes the ones before it.
type Scope string

const (
	// ScopeStored compares the manifest with its key, and all stored bytes with the manifest. It needs no identity.
	ScopeStored Scope = "stored"
	// ScopeFull also decrypts, decompresses and checks the database as Take does, and compares it with the manifest.
	ScopeFull Scope = "full"
	// ScopeDeep also starts an etcd server on the database, and compares the HashKV of the server.
	ScopeDeep Scope = "deep"
)

// Stages of Verify and Import, in addition to those of Take.
const (
	StageStored = "read back"
	StageDeep   = "start etcd on it"
)

// VerifyOptions configure [Verify].
type VerifyOptions struct {
	Repository *repository.Repository
	Scope      Scope
	Spool      Spool // not used by ScopeStored

	// Deep starts etcd on a copy of the checked database in db, and returns the HashKV of the server at the manifest's
	// revision. An ErrVerify means that etcd cannot serve this database. ScopeDeep needs it.
	Deep func(ctx context.Context, db *os.File, m catalog.Manifest) (catalog.HashKV, error)

	Version, Host, User string // for the record of the run

	Progress Progress
	Log      *slog.Logger
	Now      func() time.Time
}

// Check is the result of one comparison.
type Check struct {
	Name   string `json:"name"`
	OK     bool   `json:"ok"`
	Detail string `json:"detail"`
}

// Verification is the result of [Verify].
type Verification struct {
	ID       string   `json:"id"`
	OK       bool     `json:"ok"` // every copy was checked and is good
	Scope    Scope    `json:"scope"`
	Checks   []Check  `json:"checks"`
	Warnings []string `json:"warnings,omitempty"`
}

// ErrGone means that the backup was deleted during its verification, by retention or by the operator. This is no
// problem.
var ErrGone = errors.New("it was deleted meanwhile")

// Verify verifies every copy of a backup: the stored bytes of each copy, and the contents once for all copies with the
// same bytes. It marks each copy with the result, for lists and retention.
//
// A damaged copy is an [ErrVerify], and the Verification is valid. If a store does not respond, no identity matches
// (archive.ErrCannotDecrypt), the disk is full or ctx ends, the state of the copy is unknown: it gets no mark, and the
// error contains the reason. Copies that are deleted meanwhile do not count. If all are deleted, the error is
// [ErrGone], and the run leaves no record.
//
// If the backup is good, Verify also checks the captured changes that lead to it, and those after the newest backup.
// Their damage is an [ErrVerify] too, but marks only them.
func Verify(ctx context.Context, snap catalog.Snapshot, o VerifyOptions) (Verification, error) {
	r := &verifyRun{VerifyOptions: o, snap: snap, result: Verification{ID: snap.ID, Scope: o.Scope, Checks: []Check{}}}
	r.Progress, r.Log, r.Now = progressOrNone(o.Progress), logOrDiscard(o.Log), clockOrNow(o.Now)
	switch {
	case o.Scope != ScopeStored && o.Scope != ScopeFull && o.Scope != ScopeDeep:
		return r.result, fmt.Errorf("verify %s: unknown scope %q", snap.ID, o.Scope)
	case o.Scope == ScopeDeep && o.Deep == nil:
		return r.result, fmt.Errorf("verify %s: VerifyOptions.Deep is missing", snap.ID)
	}
	run := catalog.Run{
		ID: catalog.NewID(catalog.KindRun), Kind: "verify", Cluster: o.Repository.Cluster(), Snapshot: snap.ID,
		Host: o.Host, User: o.User, Version: o.Version, Started: r.Now().UTC(),
	}
	err := r.verifyCopies(ctx)
	if err == nil {
		err = r.verifyChanges(ctx)
	}
	r.result.OK = err == nil
	if errors.Is(err, ErrGone) {
		return r.result, err
	}
	if err := leaveRecord(ctx, o.Repository, run, r.Now(), err); err != nil {
		r.warn(err)
	}
	return r.result, err
}

// verifyRun is a run of [Verify].
type verifyRun struct {
	VerifyOptions
	snap   catalog.Snapshot
	result Verification
	good   *catalog.Manifest // of a copy with verified contents
}

func (r *verifyRun) warn(err error) {
	note := progress.FailureNotef("%v", err)
	r.result.Warnings = append(r.result.Warnings, note.Text)
	r.Log.Warn(note.Text, note.Attr(), "backup", r.snap.ID)
}

// addCheck adds a check to the result, and returns its error.
func (r *verifyRun) addCheck(name, detail string, err error) error {
	if err != nil {
		detail = err.Error()
	}
	r.result.Checks = append(r.result.Checks, Check{Name: name, OK: err == nil, Detail: detail})
	return err
}

// verifyCopies verifies each copy, also after another one was bad or its store did not respond.
func (r *verifyRun) verifyCopies(ctx context.Context) error {
	var bad, unknown []error
	deleted := 0
	for _, store := range r.snap.Stores {
		part, checks := r.snap.In(store), len(r.result.Checks)
		err := r.verifyCopy(ctx, store, part)
		isBad := history.IsDamage(err)
		if isBad && r.isDeleted(ctx, part) {
			r.Log.Info(fmt.Sprintf("backup %s was deleted from store %s during its verification", r.snap.ID, store),
				"backup", r.snap.ID, "store", store)
			r.result.Checks = r.result.Checks[:checks]
			deleted++
			continue
		}
		if err == nil || isBad {
			if err := r.Repository.Mark(ctx, part, err == nil); err != nil {
				r.warn(err)
			}
		}
		switch {
		case err == nil:
		case isBad:
			bad = append(bad, err)
		default:
			unknown = append(unknown, err)
		}
		if ctx.Err() != nil {
			break
		}
	}
	switch {
	case deleted == len(r.snap.Stores):
		return fmt.Errorf("verify %s: %w", r.snap.ID, ErrGone)
	case len(bad) > 0:
		return fmt.Errorf("%w: backup %s: %w", ErrVerify, r.snap.ID, errors.Join(append(bad, unknown...)...))
	case len(unknown) > 0:
		return fmt.Errorf("verify %s: %w", r.snap.ID, errors.Join(unknown...))
	}
	return nil
}

// verifyChanges proves the captured changes around the backup, if there are any.
func (r *verifyRun) verifyChanges(ctx context.Context) error {
	if len(r.Repository.Changes().In(r.snap.Stores...).List(ctx, nil, archive.NewestRevision).Streams) == 0 {
		return nil
	}
	const name = "captured changes"
	f := history.LoadFinder(ctx, r.Repository, r.Now())
	if r.Scope != ScopeStored {
		f.Create = r.Spool.Create
	}
	r.Progress.Start(name, 0)
	proof := f.Prove(ctx, r.snap)
	r.Progress.Done(name, "")
	for _, found := range proof.Evidence {
		_ = r.addCheck(name, found, nil)
	}
	if proof.Unmarked != nil {
		r.warn(proof.Unmarked)
	}
	switch err := errors.Join(proof.Damage, proof.Unknown); {
	case proof.Damage != nil:
		return fmt.Errorf("%w: backup %s is intact, but captured changes are not: %w; if no backup was taken "+
			"after them: %s", ErrVerify, r.snap.ID, r.addCheck(name, "", err),
			message.Mention(ctx, "backup", r.Repository.Cluster()))
	case err != nil:
		return fmt.Errorf("verify the captured changes of %s: %w", r.snap.ID, r.addCheck(name, "", err))
	}
	return context.Cause(ctx)
}

// isDeleted reports whether a copy that seems damaged was deleted since it was listed. A deletion removes the manifest
// first.
func (r *verifyRun) isDeleted(ctx context.Context, part catalog.Snapshot) bool {
	_, err := r.Repository.Manifest(ctx, part)
	return errors.Is(err, fs.ErrNotExist)
}

func (r *verifyRun) verifyCopy(ctx context.Context, store string, part catalog.Snapshot) error {
	m, err := r.Repository.Manifest(ctx, part)
	if r.addCheck("manifest in "+store, "it agrees with its key", err) != nil {
		return err
	}
	if r.Scope != ScopeStored && (r.good == nil || !sameBytes(r.good.Data, m.Data)) {
		if err := r.verifyContents(ctx, store, part, m); err != nil {
			return err
		}
		r.good = &m
		return nil
	}
	total := m.Data.StoredBytes
	if m.Facts != nil {
		total += m.Facts.StoredBytes
	}
	r.Progress.Start(StageStored, total)
	err = r.Repository.Stored(ctx, part, m, func(n int64) { r.Progress.Advance(StageStored, n) })
	r.Progress.Done(StageStored, store)
	return r.addCheck("stored bytes in "+store, fmt.Sprintf("%s, sha256 as in the manifest", catalog.Size(total)), err)
}

func sameBytes(a, b catalog.Object) bool {
	return a.StoredSHA256 == b.StoredSHA256 && a.SHA256 == b.SHA256 && a.Bytes == b.Bytes &&
		a.StoredBytes == b.StoredBytes
}

// verifyContents verifies the data, the facts and the database of one copy.
func (r *verifyRun) verifyContents(ctx context.Context, store string, part catalog.Snapshot, m catalog.Manifest) error {
	file, err := r.Spool.Create(m.Data.Bytes)
	if err != nil {
		// A damaged manifest can contain a size that fits on no disk.
		if wrong := r.Repository.CheckData(ctx, part, m); errors.Is(wrong, ErrVerify) {
			return r.addCheck("stored bytes in "+store, "", wrong)
		}
		return err
	}
	defer file.Close()
	var fetched bool
	db, err := history.Open(ctx, history.StoredSource(r.Repository, part, m).Whole(), file, history.OpenOptions{
		Select: selectKubernetes(dbfile.Select{}), Progress: r.Progress, Fetched: func() { fetched = true }})
	opened := "decompressed"
	if m.Sealed() {
		opened = "decrypted and decompressed"
	}
	detail := fmt.Sprintf("%s, %s to %s, sha256 of both as in the manifest",
		catalog.Size(m.Data.StoredBytes), opened, catalog.Size(m.Data.Bytes))
	if !fetched {
		return r.addCheck("stored bytes in "+store, "", err)
	}
	_ = r.addCheck("stored bytes in "+store, detail, nil)
	facts, factsErr := r.Repository.Facts(ctx, part, m)
	detail = catalog.Count(len(facts.Leased), "leased prefix") + ", " + catalog.Count(len(facts.Agents), "agent")
	if r.addCheck("facts in "+store, detail, factsErr) != nil {
		return factsErr
	}
	var report dbfile.Report
	if mismatch, ok := errors.AsType[*history.MismatchError](err); ok { // all differences are listed below
		report = mismatch.Report
	} else if err != nil {
		return r.addCheck("database", "", err)
	} else {
		report = db.Whole
	}
	_ = r.addCheck("database", fmt.Sprintf("sha256 trailer, structure, %d rows", report.Rows), nil)
	checks := compareManifest(m, report)
	r.result.Checks = append(r.result.Checks, checks...)
	if err := differences(checks); err != nil {
		return fmt.Errorf("%w: the copy in %s differs from its manifest: %w", ErrVerify, store, err)
	}

	// This is no damage, because machines that have the keys can use the backup.
	missing := findMissingKeys(m, report, facts.Files)
	if len(missing) > 0 {
		r.warn(errors.New(kube.DescribeMissingKeys("this backup", missing) + ": " + kube.AddKeysStep))
	}

	if r.Scope == ScopeDeep {
		return r.verifyServed(ctx, file, m)
	}
	return nil
}

// verifyServed compares the HashKV of an etcd server on the database.
func (r *verifyRun) verifyServed(ctx context.Context, file *os.File, m catalog.Manifest) error {
	r.Progress.Start(StageDeep, 0)
	served, err := r.Deep(ctx, file, m)
	outcome, why := etcd.Hash(served).Compare(etcd.Hash(m.HashKV))
	r.Progress.Done(StageDeep, "")
	switch {
	case err != nil:
	case outcome == etcd.Different:
		err = fmt.Errorf("%w: etcd serves another HashKV than that of the manifest: %s", ErrVerify, why)
	case outcome == etcd.Incomparable:
		err = fmt.Errorf("the HashKV that etcd serves cannot be compared with the manifest: %s", why)
	}
	return r.addCheck("HashKV served by etcd", why, err)
}

// compareManifest compares a checked database with the manifest of its backup.
func compareManifest(m catalog.Manifest, r dbfile.Report) []Check {
	all := append(r.CompareManifest(m), dbfile.Comparison{
		Name: "members", Found: describeMembers(membersOfFile(m.Members, r.Members)), Want: describeMembers(m.Members),
	})
	var checks []Check
	for _, c := range all {
		detail := c.Found
		if !c.OK() {
			detail = fmt.Sprintf("%s, but the manifest has %s", c.Found, c.Want)
		}
		checks = append(checks, Check{Name: c.Name, OK: c.OK(), Detail: detail})
	}
	return checks
}

// differences returns an error with the checks that failed, or nil.
func differences(checks []Check) error {
	var failed []error
	for _, c := range checks {
		if !c.OK {
			failed = append(failed, fmt.Errorf("%s: %s", c.Name, c.Detail))
		}
	}
	return errors.Join(failed...)
}

// membersOfFile returns listed with the names and peer URLs that the database has for these members. The database of a
// cluster that was restored with etcd's own tools may lack members, and a member's name before its first start is
// empty.
func membersOfFile(listed []catalog.Member, file []dbfile.ListedMember) []catalog.Member {
	listed = slices.Clone(listed)
	for i, m := range listed {
		for _, f := range file {
			if etcd.HexID(f.ID) != m.ID {
				continue
			}
			if f.Name != "" && m.Name != "" {
				listed[i].Name = f.Name
			}
			listed[i].PeerURLs = f.PeerURLs
		}
	}
	return listed
}

func describeMembers(members []catalog.Member) string {
	var all []string
	for _, m := range members {
		all = append(all, m.Name+"="+strings.Join(slices.Sorted(slices.Values(m.PeerURLs)), ","))
	}
	return cmp.Or(strings.Join(all, " "), "not listed")
}

package cluster

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"slices"

	"github.com/requorum/requorum/backup"
	"github.com/requorum/requorum/internal/archive"
	"github.com/requorum/requorum/internal/dbfile"
	"github.com/requorum/requorum/internal/history"
	"github.com/requorum/requorum/internal/message"
	"github.com/requorum/requorum/storage/catalog"
	"github.com/requorum/requorum/storage/repository"
)

// A VerifyRequest configures [Cluster.Verify]. The zero value verifies the newest backup.
type VerifyRequest struct {
	ID   string // of a backup, or a moment
	All  bool   // every backup, the newest first
	Deep bool   // also start etcd on the database
	At   string // with Deep: a past state, which etcd must serve too
}

// Validate returns a usage error if the fields contradict each other.
func (r VerifyRequest) Validate() error {
	switch {
	case r.All && r.ID != "":
		return message.Usage("either an ID or --all")
	case r.At != "" && (!r.Deep || r.All || r.ID != ""):
		return message.Usage("--at belongs to --deep, and finds the backup: without ID and --all")
	}
	return nil
}

// A VerifyOperator follows the verification of each backup.
type VerifyOperator interface {
	// ShowStart is called before a backup is read.
	ShowStart(id string, scope backup.Scope)
	// ShowResult is called after it, unless the verification was interrupted, or the backup was deleted meanwhile.
	ShowResult(v backup.Verification, err error)
}

// A VerifyResult is what [Cluster.Verify] has found.
type VerifyResult struct {
	Backups []backup.Verification // the newest first
	// EarlierRevision is the last known state before the one that was asked for, if only that was verified, or 0.
	EarlierRevision int64
}

// Verify verifies backups in every store, and stores each verdict. The error joins those of [backup.Verify], and the
// result is valid with it. op can be nil.
func (c *Cluster) Verify(ctx context.Context, r VerifyRequest, op VerifyOperator) (result VerifyResult, _ error) {
	if err := r.Validate(); err != nil {
		return result, err
	}
	ctx = c.waitWhileBusy(ctx)
	repo, err := c.Repository(ctx)
	if err != nil {
		return result, err
	}
	chosen, err := c.chooseToVerify(ctx, repo, r)
	if err != nil {
		return result, err
	}
	if chosen.past != 0 && !chosen.point.Exact() {
		result.EarlierRevision = chosen.past
	}

	var errs []error
	if chosen.listErr != nil {
		errs = append(errs, fmt.Errorf("%w: %w", backup.ErrPartial, chosen.listErr))
	}
	for _, snap := range slices.Backward(chosen.backups) {
		if ctx.Err() != nil {
			break
		}
		o := c.verifyOptions(repo, snap, c.Reporter())
		if r.Deep {
			o.Scope, o.Deep = backup.ScopeDeep, c.deepCheck(chosen.past)
		}
		if op != nil {
			op.ShowStart(snap.ID, o.Scope)
		}
		v, err := backup.Verify(ctx, snap, o)
		if err == nil && chosen.past > snap.Revision { // apart from Verify, because a failure must not mark the backup
			err = c.serveCaptured(ctx, chosen.point)
			v.OK = err == nil
		}
		c.Reporter().Close()
		if r.All && errors.Is(err, backup.ErrGone) {
			c.Note("%v", err)
			continue
		}
		result.Backups, errs = append(result.Backups, v), append(errs, err)
		if op != nil && ctx.Err() == nil {
			op.ShowResult(v, err)
		}
	}
	if len(result.Backups) == 0 {
		return result, context.Cause(ctx)
	}
	return result, errors.Join(errs...)
}

// VerifyBackup is [Cluster.Verify] for one backup that the service has chosen.
func (c *Cluster) VerifyBackup(ctx context.Context, repo *repository.Repository, snap catalog.Snapshot,
	stages backup.Progress) (backup.Verification, error) {
	return backup.Verify(ctx, snap, c.verifyOptions(repo, snap, stages))
}

// verifyOptions returns the options that verify as much of a backup as the keys allow, without starting etcd.
func (c *Cluster) verifyOptions(repo *repository.Repository, snap catalog.Snapshot,
	stages backup.Progress) backup.VerifyOptions {
	o := backup.VerifyOptions{Repository: repo, Scope: backup.ScopeFull, Spool: c.Spool(), Version: c.Session.Version,
		Host: Hostname(), User: DescribeUser(), Progress: stages, Log: c.Log()}
	if snap.Encrypted && c.Settings.IdentityFile == "" {
		o.Scope = backup.ScopeStored
	}
	return o
}

// A verifySelection has the backups that a request names.
type verifySelection struct {
	backups []catalog.Snapshot // the oldest first; never empty
	past    int64              // the revision that was found; 0 for all backups
	point   history.Point      // of past
	listErr error              // why further backups or copies may exist
}

func (c *Cluster) chooseToVerify(ctx context.Context, repo *repository.Repository, r VerifyRequest) (verifySelection,
	error) {
	if r.All { // without any backup, it fails as for the latest
		if h := history.Load(ctx, repo); len(h.Snaps) > 0 {
			for _, doubt := range history.HoldingsOf(repo.Stores(), h.Snaps, h.SnapsErr).Doubts() {
				c.Note("%s", doubt)
			}
			unreadable, unsigned := h.Suspect(ctx)
			for _, s := range unsigned {
				c.Note("warning: backup %s has no valid signature, and is verified only if it is named", s.ID)
			}
			all := slices.Concat(h.Snaps, unreadable)
			archive.SortBackups(all)
			return verifySelection{backups: all, listErr: h.SnapsErr}, nil
		}
	}

	wanted := history.Request{At: cmp.Or(r.ID, r.At), Stored: true, Whole: r.At == "", Damaged: true}
	finder, point, err := c.FindPointIn(ctx, repo, wanted)
	if err != nil {
		return verifySelection{}, err
	}
	finder.Close()
	chosen := verifySelection{backups: []catalog.Snapshot{point.Backup}, past: point.Revision, point: point}
	if len(point.Backup.Stores) < len(repo.Stores()) { // the others do not have it, or do not respond
		chosen.listErr = finder.Unlisted()
	}
	return chosen, nil
}

// deepCheck returns the function that starts an etcd on the database of a backup, and returns the hash that it serves.
// If past is an earlier revision of the backup, etcd must also serve this revision.
func (c *Cluster) deepCheck(past int64) func(context.Context, *os.File, catalog.Manifest) (catalog.HashKV, error) {
	return func(ctx context.Context, db *os.File, m catalog.Manifest) (catalog.HashKV, error) {
		if past != 0 && past < m.Revision {
			if err := c.servePast(ctx, db, past); err != nil {
				return catalog.HashKV{}, err
			}
		}
		return c.serveBackup(ctx, db, m)
	}
}

// serveCaptured is servePast for a backup with captured changes.
func (c *Cluster) serveCaptured(ctx context.Context, p history.Point) error {
	file, err := c.Spool().Create(p.Size)
	if err != nil {
		return err
	}
	defer file.Close()
	options := history.OpenOptions{Progress: BarsOnly{Reporter: c.Reporter()}}
	if _, err := history.Open(ctx, p, file, options); err != nil {
		return err
	}
	return c.servePast(ctx, file, p.Revision)
}

// servePast compares what an etcd on the database serves at a past revision with what the database contains.
func (c *Cluster) servePast(ctx context.Context, db *os.File, revision int64) error {
	want, err := dbfile.CheckInChild(ctx, db, dbfile.CheckOptions{Unhashed: true, Revision: revision})
	if err != nil {
		return err
	}
	if _, err := db.Seek(0, 0); err != nil {
		return err
	}
	served, err := dbfile.ServeCopy(ctx, string(c.Config.SpoolDir), db, revision)
	if err != nil {
		return err
	}
	if dbfile.HashKV(served.Hash) != want.HashKV {
		return fmt.Errorf("%w: etcd serves %+v at the past revision, but the database has %+v", backup.ErrVerify,
			served.Hash, want.HashKV)
	}
	c.Note("revision %d: etcd serves hash %08x for %d keys, as the database has them", revision, want.HashKV.Hash,
		want.Keys)
	return nil
}

// serveBackup returns the hash that an etcd serves on the database of a backup.
func (c *Cluster) serveBackup(ctx context.Context, db *os.File, m catalog.Manifest) (catalog.HashKV, error) {
	if _, err := db.Seek(0, 0); err != nil {
		return catalog.HashKV{}, err
	}
	served, err := dbfile.ServeCopy(ctx, string(c.Config.SpoolDir), db, m.Revision)
	return catalog.HashKV(served.Hash), err
}

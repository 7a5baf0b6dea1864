package backup

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/requorum/requorum/internal/dbfile"
	"github.com/requorum/requorum/internal/decide"
	"github.com/requorum/requorum/internal/etcd"
	"github.com/requorum/requorum/internal/history"
	"github.com/requorum/requorum/storage/catalog"
	"github.com/requorum/requorum/storage/repository"
)

// Stages of Take, as Progress and Result.Seconds name them. Upload overlaps stream, check and prove.
const (
	StageChoose = "choose member"
	StageStream = "stream"
	StageUpload = "upload"
	StageCheck  = "check"
	StageProve  = "prove"
	StageCommit = "commit"
	StageCopy   = "copy"
)

// TakeOptions configure [Take] and [Import].
type TakeOptions struct {
	Cluster    string // the configured name
	Client     *etcd.Client
	Configured history.ConfiguredCluster // the cluster's members, as far as they are configured
	Repository *repository.Repository
	Listed     *history.History // of Repository, if the caller has just loaded it; Import ignores it
	Spool      Spool
	Agents     Agents
	// Files returns the contents of the files to store, and why others are missing, both by path. It can be nil. Import
	// ignores it.
	Files func(ctx context.Context) (map[string][]byte, map[string]error)

	Prove  bool            // compare with another member at any size, and fail on an undecided difference
	Idle   time.Duration   // the longest time without data from the member; 0 means etcd.DefaultIdle
	Config json.RawMessage // the cluster's configuration without secrets, for the manifest
	// Moments returns what was observed since the last backup of the cluster with this id. It can be nil.
	Moments func(clusterID string) catalog.Moments

	// File makes Take store this snapshot, which another program has taken, with the time of the file. Take returns an
	// agents.Refusal if it is of another cluster, or not newer than the newest backup. Client can then be nil.
	File string
	// ReplaceLine lets File begin a new, confirmed line although it does not continue the backups. It has an effect only
	// while it names the current line, and never for a file that is stored already, or older than the newest backup.
	ReplaceLine string

	// RefuseHeld makes Take return ErrHeld during a restore of the cluster, instead of a warning. Scheduled runs set
	// it.
	RefuseHeld bool
	// Run is the id of the restore that this backup belongs to. Its own hold is ignored.
	Run string

	// Saved makes Import store this open file as a saved import: see backup. Take ignores it.
	Saved struct {
		File    *os.File
		Until   time.Time
		Partial bool             // see [catalog.Manifest.Partial]
		Members []catalog.Member // of the cluster, if the database does not list them
	}

	// Command calls this program with the cluster's configuration, such as "requorum -c FILE". Messages that name a
	// command begin with it. If it is empty, they name no command.
	Command string

	ID                  string // of this run; if it is empty, Take creates one
	Version, Host, User string // of requorum, its machine and its user, for the manifest and the record of the run

	Progress Progress
	Log      *slog.Logger
	Now      func() time.Time
}

// Result describes a backup that exists.
type Result struct {
	catalog.Manifest
	Seconds  map[string]float64 `json:"seconds"` // by stage; stages overlap
	Stores   []string           `json:"stores"`  // the names of the stores that have the backup
	Warnings []string           `json:"warnings,omitempty"`
	Alerts   []string           `json:"alerts,omitempty"` // the warnings that need the operator soon
	Run      string             `json:"run"`

	// PortableAlerts are Alerts, in their order, for other machines. Their commands lack the options of this call.
	PortableAlerts []string `json:"-"`
}

// Take takes a backup of one member. It returns after the backup was checked, stored, confirmed by its store, and
// copied to the other stores.
//
// After an error without [ErrPartial], also if ctx ended, no backup exists, and its objects were removed as far as the
// store allows. With ErrPartial the result is valid. [ErrVerify] and dbfile.CheckError mean that the cluster's data is
// damaged. A *etcd.Unusable reports why no member can be backed up.
func Take(ctx context.Context, o TakeOptions) (Result, error) {
	if o.Client == nil && o.File == "" {
		return Result{}, errors.New("there is no client of etcd: call requorum.Backup with a clientv3.Config")
	}
	if err := checkPrerequisites(o.Repository); err != nil {
		return Result{}, err
	}

	ctx = etcd.WithSharedLogins(ctx)
	r := newBackupRun(o, "backup")
	return r.finish(ctx, func() (Result, error) {
		if r.history = o.Listed; r.history == nil {
			r.history = history.Load(ctx, r.Repository)
		}
		if err := r.checkHolds(); err != nil {
			return Result{}, err
		}
		if r.File != "" {
			return r.backUpFile(ctx)
		}
		source, err := r.chooseMembers(ctx)
		if err != nil {
			return Result{}, err
		}
		return r.backUpFirst(ctx, source)
	})
}

// backUpFirst backs up the first usable member whose database can be read.
func (r *backupRun) backUpFirst(ctx context.Context, source *clusterState) (Result, error) {
	var failures []error
	for i, m := range source.usable {
		if i > 0 {
			r.warn("%s could not be backed up, trying %s: %v", source.usable[i-1].Label(), m.Label(), failures[i-1])
		}
		result, err := r.backUp(ctx, source, m)
		if errors.Is(err, errNewLine) {
			result, err = r.backUp(ctx, source, m)
		}
		failure, ok := errors.AsType[memberError](err)
		if !ok {
			return result, err
		}
		failures = append(failures, failure.error)
	}
	if len(failures) == 1 {
		return Result{}, failures[0]
	}
	return Result{}, fmt.Errorf("every member failed: %w", errors.Join(failures...))
}

// backUp backs up one member. If a store takes the data and then fails, it begins again with the next one. After a
// memberError, another member may succeed.
func (r *backupRun) backUp(ctx context.Context, source *clusterState, m etcd.MemberStatus) (res Result, err error) {
	var failed *repository.Upload
	for range r.Repository.Stores() {
		upload, beginErr := r.Repository.Begin(ctx, catalog.NewSnapshot(source.line.Line, r.Now(), m.Revision, false))
		if beginErr != nil || failed != nil && !upload.Follow(failed, err) {
			return res, cmp.Or(err, beginErr)
		}
		if res, err = r.backUpTo(ctx, source, m, upload); err == nil {
			break
		}
		failed = upload
	}
	return res, err
}

// backUpTo streams the database of m into a local file, and checks it there. Meanwhile, the upload reads the same file.
// The first error ends both.
func (r *backupRun) backUpTo(ctx context.Context, source *clusterState, m etcd.MemberStatus,
	upload *repository.Upload) (Result, error) {
	file, err := r.Spool.Create(m.DBSize)
	if err != nil {
		return Result{}, err
	}
	defer file.Close()
	spool := newSpoolFile(file)
	defer upload.Abort(ctx) // it does nothing after the commit

	var manifest catalog.Manifest
	var facts catalog.Facts
	group, running := errgroup.WithContext(ctx)
	group.Go(func() error {
		return r.upload(running, upload, spool, m.DBSize)
	})
	group.Go(func() (err error) {
		if manifest, facts, err = r.streamAndCheck(running, source, m, spool); err == nil {
			spool.closeAfterUpload(running)
		}
		return err
	})
	if err := group.Wait(); err != nil {
		return Result{}, explain(ctx, m, spool, err)
	}
	if manifest, err = r.commit(ctx, source, upload, manifest, facts); err != nil {
		return Result{}, explain(ctx, m, spool, err)
	}
	r.seen.Line = manifest.Line
	return r.copyToOthers(ctx, upload, manifest)
}

// streamAndCheck fills the spool with the database of m, checks and describes it.
func (r *backupRun) streamAndCheck(ctx context.Context, source *clusterState, m etcd.MemberStatus,
	spool *spoolFile) (manifest catalog.Manifest, facts catalog.Facts, err error) {
	storageVersion, err := r.stream(ctx, m, spool)
	if err != nil {
		return manifest, facts, err
	}
	r.history = r.history.ReloadBackups(ctx) // another backup may have ended during the stream
	previous := r.previousBackup(ctx, source)
	// The upload hashes the same bytes and compares the trailer.
	report, err := r.check(ctx, spool.file, dbfile.CheckOptions{
		TrailerRequired: true, Unhashed: true, Trimmed: new(spool.writer.Layout()), Follows: previous,
	})
	if err != nil {
		return manifest, facts, memberError{err}
	}
	if report.Revision < m.Revision {
		err := fmt.Errorf("%w: the database of %s ends at revision %d, but the member reported %d before",
			ErrVerify, m.Label(), report.Revision, m.Revision)
		return manifest, facts, memberError{err}
	}
	manifest = r.describe(source, m, storageVersion, report)

	// A wrong value on one disk contradicts the last backup, too. It must not open a line.
	contradicts := previous != nil &&
		(report.CompareHistory(*previous) == dbfile.Contradicts || report.LacksUsers(*previous, m.Name))
	continued := previous
	if contradicts {
		continued = nil
		if err := spool.checkTrailer(); err != nil {
			return manifest, facts, err
		}
	}
	if err := r.compare(ctx, source, m, spool, continued, &manifest); err != nil {
		return manifest, facts, err
	}
	if contradicts {
		if !source.newLine {
			return manifest, facts, r.leaveLine(ctx, source, m, *previous)
		}
		r.unconfirmLine(ctx, source, m)
	}
	r.seen.Revision = max(r.seen.Revision, report.Revision)
	facts = r.readFacts(ctx, report)
	facts.Files = r.readFiles(ctx, &manifest, report)
	r.compareKeys(ctx, previous, manifest)
	manifest.Moments = r.joinMoments(source, previous, manifest)
	db := decide.CheckedDatabase{File: spool.file, Trimmed: new(spool.writer.Layout()), Report: report}
	r.noteDeletions(ctx, source, db, &manifest, &facts)
	return manifest, facts, ctx.Err()
}

// memberError is a failure that another member may not have.
type memberError struct{ error }

func (e memberError) Unwrap() error { return e.error }

// explain returns the cause of err, with which the backup of m ended. If the file was damaged on its way from the
// member, its checksum explains all other damage.
func explain(ctx context.Context, m etcd.MemberStatus, spool *spoolFile, err error) error {
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	if _, damaged := errors.AsType[*dbfile.CheckError](err); !damaged {
		return err
	}
	if trailerErr := spool.checkTrailer(); errors.As(trailerErr, new(*dbfile.CheckError)) {
		err = trailerErr
	}
	return memberError{fmt.Errorf("the database of %s: %w", m.Label(), err)}
}

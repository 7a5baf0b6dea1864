package restore

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"os"
	"path/filepath"
	"slices"

	"github.com/requorum/requorum/internal/dbfile"
	"github.com/requorum/requorum/internal/disk"
	"github.com/requorum/requorum/internal/history"
	"github.com/requorum/requorum/internal/message"
	"github.com/requorum/requorum/internal/progress"
	"github.com/requorum/requorum/restore/hostapi"
	"github.com/requorum/requorum/storage/catalog"
)

// This file adds to the backup of a live drill what was written after it, from the raft log of a member.

// logStage is the stage of catch-up that has failed if the old disks are restored.
const logStage = "raft-log"

// A fetchedBackup is the backup of a live drill, in a file without a name. It is fetched while etcd serves.
type fetchedBackup struct {
	file      *os.File
	index     uint64 // of the last raft entry in it
	clusterID string
}

// close frees the file. b can be nil.
func (b *fetchedBackup) close() {
	if b != nil {
		_ = b.file.Close() // it has no name
	}
}

// quietPreparer returns a preparer that reports no stages, for work that repeats those of the plan.
func (x *execution) quietPreparer() *preparer {
	quiet := *x.call
	quiet.Progress = &stageClock{Progress: progress.Discard{}, now: x.Now}
	files := &spool{call: &quiet}
	return &preparer{call: &quiet, spool: files,
		agentSet: &agentSet{call: &quiet, fleet: &fleet{call: &quiet},
			archive: &storedBackups{call: &quiet, create: files.createTemp}}}
}

// fetchBackup sets x.fetched, unless this process has done that.
func (x *execution) fetchBackup(ctx context.Context) error {
	if x.fetched != nil {
		return nil
	}
	src, err := x.archive.reloadBackup(ctx, x.plan.Source, "")
	if err != nil {
		return err
	}
	file, err := x.spool.createTemp(0)
	if err != nil {
		return err
	}
	db, err := history.Open(ctx, src.from.Whole(), file, history.OpenOptions{Progress: progress.Discard{}})
	if err != nil {
		return errors.Join(err, file.Close())
	}
	x.fetched = &fetchedBackup{file: file, index: db.Whole.ConsistentIndex, clusterID: src.from.ClusterID}
	return nil
}

// readDisks returns the old disks of the members, the one with the longest raft log first.
func (x *execution) readDisks(ctx context.Context) ([]history.Disk, error) {
	disks, unreadable, err := x.disks.survivors(ctx, nil, x.plan.Run)
	if err == nil && len(disks) == 0 {
		err = errors.Join(append([]error{errors.New("no member has a raft log")}, unreadable...)...)
	}
	return disks, err
}

// withLog returns the backup with the raft log of a disk as a source.
func (x *execution) withLog(ctx context.Context, d history.Disk) (*databaseSource, error) {
	if err := x.fetchBackup(ctx); err != nil {
		return nil, err
	}
	switch flaw := cmp.Or(d.Log.Problem, d.Log.Damage); {
	case x.Replay == nil:
		return nil, errors.New("nothing was given to apply a raft log with")
	case flaw != "":
		return nil, fmt.Errorf("the raft log of %s cannot be read to its end: %s", d.Name, flaw)
	case d.Log.ClusterID != x.fetched.clusterID:
		return nil, fmt.Errorf("the raft log of %s is of cluster %s, and the backup of %s", d.Name, d.Log.ClusterID,
			x.fetched.clusterID)
	}
	src := &databaseSource{Source: x.plan.Source}
	src.Term, src.Index, src.Time = d.Log.Term, d.Log.Index, d.Log.Written
	src.Note = "with the later writes from the raft log of " + d.Name
	src.from = &history.Source{Kind: "backup with the raft log of", ID: d.Name,
		Write: func(ctx context.Context, dst *os.File, _ func(int64)) (err error) {
			src.Gap, err = x.applyLog(ctx, d, dst)
			return err
		}}
	return src, nil
}

// applyLog writes the backup to dst, with all later entries of a raft log. doubt is why it may lack writes, or "".
func (x *execution) applyLog(ctx context.Context, d history.Disk, dst *os.File) (doubt string, err error) {
	dir, err := makeReplayDir(dst)
	if err != nil {
		return "", err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(dir)) }()
	file, err := x.spool.createTemp(0)
	if err != nil {
		return "", err
	}
	defer file.Close()
	m, at := x.member(d.Name), x.fetched.index
	if err := m.On.Fetch(ctx, hostapi.FetchRequest{Member: m.Member, Before: d.KeptBy, Log: true, After: at},
		file); err != nil {
		return "", err
	}
	log := dbfile.LongLog{File: file, Writer: writerOf(ctx, m, d), Replay: x.Replay, PartSize: dbfile.ReplayPartSize}
	path := filepath.Join(dir, "db")
	if err := x.fetched.copyTo(ctx, path); err != nil {
		return "", err
	}
	recovery, err := log.Apply(ctx, path, at)
	if err != nil {
		return "", err
	}
	if !d.Running && recovery.Log.Index < d.Log.Index {
		return "", fmt.Errorf("the log ended at index %d when it was inspected, and now at %d", d.Log.Index,
			recovery.Log.Index)
	}
	return recovery.Doubt(), overwrite(ctx, dst, path)
}

func (b *fetchedBackup) copyTo(ctx context.Context, path string) error {
	dst, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return err
	}
	_, err = io.Copy(dst, disk.NewContextReader(ctx, io.NewSectionReader(b.file, 0, math.MaxInt64)))
	return errors.Join(err, dst.Close())
}

// rehearse adds the raft log to the backup while etcd serves, and discards the result.
func (x *execution) rehearse(ctx context.Context) (string, error) {
	src, err := x.reloadWithLog(ctx)
	if err != nil {
		return "", err
	}
	db, remove, err := x.spool.openBriefly(ctx, src.from)
	if err != nil {
		return "", err
	}
	defer remove()
	return catalog.Count(db.State.Revision-x.plan.Source.Revision, "revision") + " after the backup", nil
}

// reloadWithLog returns the backup with the longest raft log, also if the run has put that aside.
func (x *execution) reloadWithLog(ctx context.Context) (*databaseSource, error) {
	disks, err := x.readDisks(ctx)
	if err != nil {
		return nil, err
	}
	return x.withLog(ctx, disks[0])
}

// catchUp stages all that the stopped members had: the backup with a raft log, or else the data of the best disk.
func (x *execution) catchUp(ctx context.Context) (string, error) {
	disks, err := x.readDisks(ctx)
	if err != nil {
		return "", err
	}
	x.plan.Disks = map[string]hostapi.RaftLog{}
	for _, d := range disks {
		x.plan.Disks[d.Name] = hostapi.RaftLog(d.Log)
	}
	if x.plan.Live.Failure == "" {
		x.Progress.Start(logStage, 0)
		err := x.installWithLog(ctx, disks)
		if err == nil {
			x.Progress.Done(logStage, x.plan.Source.Note)
			return fmt.Sprintf("up to revision %d", x.plan.Source.Revision), nil
		}
		if cause := context.Cause(ctx); cause != nil {
			return "", cause
		}
		x.plan.Live.Failure = fmt.Sprintf("the later writes could not be added to the backup, so the members were "+
			"restored from their own disks: %v", err)
		x.addNote("the drill has failed, and etcd is restored from the old disks: %v", err)
	}
	src := x.disks.recoveredSource(disks[0], disks, "survivor")
	src.ID, src.Where, src.Line = disks[0].Name, x.disks.candidateOf(disks[0], src.Kind).Where, x.plan.Source.Line
	return "from the disk of " + src.ID, x.installCaughtUp(ctx, src, nil)
}

func (x *execution) installWithLog(ctx context.Context, disks []history.Disk) error {
	if gap := x.disks.describeGap(disks); gap != "" {
		return errors.New(gap)
	}
	src, err := x.withLog(ctx, disks[0])
	if err != nil {
		return err
	}
	m := x.member(disks[0].Name)
	own, err := m.On.Inspect(ctx, hostapi.InspectRequest{Member: m.Member, Run: x.plan.Run, Log: true, Hash: true})
	if err != nil {
		return err
	}
	return x.installCaughtUp(ctx, src, own.Log)
}

// installCaughtUp prepares and stages a source in the place of the plan's. own is a database that it must agree with,
// or nil.
func (x *execution) installCaughtUp(ctx context.Context, src *databaseSource, own *hostapi.RaftLog) error {
	x.prepared.close()
	x.prepared = nil
	quiet := x.quietPreparer()
	p, db, err := quiet.openInSpool(ctx, x.plan.Run, src)
	if err != nil {
		return err
	}
	x.prepared = p
	if err := compareWithBuilt(own, db.Whole); err != nil {
		return err
	}
	keys := x.plan.Source.Keys
	for key := range keys { // no agent knows them better than the cluster did at its stop
		if value := valueOf(db.State.Index, key); value != nil {
			keys[key] = value
		}
	}
	x.plan.Source = src.Source
	x.plan.Source.Keys, x.plan.Source.Revision = keys, db.State.Revision
	d, err := quiet.decideKeys(x.plan, db.State.Index)
	if err != nil {
		return err
	}
	for _, r := range d.Refusals { // such keys are seconds old, so they are no reason to leave etcd down
		x.addNote("left as it was at the stop: %s", r.What)
	}
	if err := quiet.editDatabase(ctx, x.plan, p, db.State, d); err != nil {
		return err
	}
	x.plan.Checks = slices.DeleteFunc(x.plan.Checks, func(c message.Finding) bool { return c.Name == predictionCheck })
	_, err = x.stage(ctx)
	return err
}

// compareWithBuilt returns an error if the database of a stopped member contradicts the one that was built. l can be
// nil.
func compareWithBuilt(l *hostapi.RaftLog, built dbfile.Report) error {
	if l == nil {
		return nil
	}
	if built.Revision < l.DBRevision {
		return fmt.Errorf("backup and raft log end at revision %d, and the member has %d", built.Revision, l.DBRevision)
	}
	isComparable := l.DBHash != "" && l.DBRevision == built.Revision && l.DBCompacted == built.CompactRevision
	if hash := fmt.Sprintf("%08x", built.HashKV.Hash); isComparable && hash != l.DBHash {
		return fmt.Errorf("backup and raft log give hash %s at revision %d, and the member has %s", hash,
			built.Revision, l.DBHash)
	}
	return nil
}

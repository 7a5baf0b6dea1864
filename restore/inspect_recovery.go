package restore

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/requorum/requorum/internal/dbfile"
	"github.com/requorum/requorum/internal/decide"
	"github.com/requorum/requorum/internal/etcd"
	"github.com/requorum/requorum/internal/history"
	"github.com/requorum/requorum/internal/message"
	"github.com/requorum/requorum/restore/hostapi"
)

// This file turns the data dir of a member into a database, on a copy.

// recoverCopy writes the database of a survivor to dst, and applies the rest of its raft log. The survivor is not
// changed. replayed describes what was applied, and doubt why the result may lack acknowledged writes.
func (dr *diskReader) recoverCopy(ctx context.Context, s history.Disk, dst *os.File, progress func(int64)) (
	replayed, doubt string, err error) {
	if s.Log.DBMissing && s.Server == nil {
		damage := &dbfile.CheckError{Stage: dbfile.StageSize, Err: errors.New(s.Log.DBDamage)}
		return "", "", fmt.Errorf("the database of %s cannot be read: %w", s.Name, damage)
	}
	if err := dr.fetchDB(ctx, s, dst, progress); err != nil {
		return "", "", err
	}
	if s.Log.DBForeign {
		return "", "", refuseForeignDB(s)
	}
	streamed := s.Server != nil // only then does it end with a checksum
	if !streamed && s.Log.DBHash != "" && s.Log.Problem == "" && s.Log.Index <= s.Log.DBIndex {
		return "", "", nil // nothing is applied, its host has checked it, and the caller checks the copy
	}
	report, err := dbfile.CheckInChild(ctx, dst, dbfile.CheckOptions{TrailerRequired: streamed, Unhashed: !streamed})
	if err != nil {
		return "", "", fmt.Errorf("the database of %s cannot be read: %w", s.Name, err)
	}
	if s.Log.Problem != "" {
		return "its raft log could not be read (" + s.Log.Problem + "), so that what only the log held is lost", "", nil
	}
	if s.Log.Index <= report.ConsistentIndex {
		return "", "", nil
	}
	if dr.Replay == nil {
		return "", "", fmt.Errorf("%s has writes in its raft log alone, and nothing was given to apply them with", s.Name)
	}
	dr.Progress.Start("replay", 0)
	dir, err := makeReplayDir(dst)
	if err != nil {
		return "", "", err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(dir)) }()
	data := filepath.Join(dir, "data")
	recovery, err := dr.stageLog(ctx, s, dst, report.ConsistentIndex, data)
	// The host cannot judge a file that is open, as it is for a moment each time that etcd fails to start on it.
	if isUnjudged := !streamed && s.Revision == 0; isUnjudged && report.ConsistentIndex < recovery.Log.Snapshot {
		return "", "", refuseForeignDB(s)
	}
	if err != nil {
		return "", "", fmt.Errorf("recover %s on a copy: %w", s.Name, err)
	}
	if recovery.Log.Term < s.Log.Term || recovery.Log.Index < s.Log.Index {
		return "", "", fmt.Errorf("recover %s on a copy: its log ended at term %d, index %d when it was looked at, "+
			"and now at %d, %d", s.Name, s.Log.Term, s.Log.Index, recovery.Log.Term, recovery.Log.Index)
	}
	if err := dr.Replay(ctx, data); err != nil {
		return "", "", fmt.Errorf("recover %s on a copy: %w", s.Name, err)
	}
	path, err := recovery.Finish(data)
	if err != nil {
		return "", "", err
	}
	if err := overwrite(ctx, dst, path); err != nil {
		return "", "", err
	}
	replayed = fmt.Sprintf("entries applied from its raft log: %d", recovery.Replayed)
	dr.Progress.Done("replay", replayed)
	return replayed, recovery.Doubt(), nil
}

// refuseForeignDB returns the damage of a disk whose database does not belong to its raft log.
func refuseForeignDB(s history.Disk) error {
	damage := &dbfile.CheckError{Stage: dbfile.StageLog, Err: dbfile.ErrForeign}
	return fmt.Errorf("the database of %s cannot be used: %w", s.Name, damage)
}

// makeReplayDir makes an empty directory beside a file in the spool.
func makeReplayDir(beside *os.File) (string, error) {
	dir := strings.TrimSuffix(beside.Name(), filepath.Ext(beside.Name())) + ".replay"
	if err := errors.Join(os.RemoveAll(dir), os.Mkdir(dir, 0o700)); err != nil {
		return "", fmt.Errorf("make a directory in the spool: %w", err)
	}
	return dir, nil
}

// overwrite replaces the contents of dst with the recovered database at path.
func overwrite(ctx context.Context, dst *os.File, path string) (err error) {
	if err = dst.Truncate(0); err == nil {
		_, err = dst.Seek(0, io.SeekStart)
	}
	if err == nil {
		err = history.FileSource(path, 0).Write(ctx, dst, func(int64) {})
	}
	if err != nil {
		return fmt.Errorf("copy the recovered database: %w", err)
	}
	return nil
}

// fetchDB copies the survivor's database. A running etcd that answers streams it, and so includes its last writes. If
// it does not answer - without a quorum it checks no password, or its certificate has expired - the host reads the
// file.
func (dr *diskReader) fetchDB(ctx context.Context, s history.Disk, dst *os.File, progress func(int64)) error {
	m := dr.member(s.Name)
	if s.Server == nil {
		return m.On.Fetch(ctx, hostapi.FetchRequest{Member: m.Member, Before: s.KeptBy, Running: s.Running},
			progressWriter{dst, progress})
	}
	connect := func() (*etcd.Client, error) { return dr.Connect([]string{m.ClientURL}) }
	if err := history.WriteSnapshot(ctx, connect, m.ClientURL, dst, progress); err != nil {
		return fmt.Errorf("the database of %s, which runs without a quorum: %w; stop its etcd and call this again: a "+
			"stopped member's data dir is read", s.Name, err)
	}
	return nil
}

// stageLog builds a data dir from the database in db and the later entries of the survivor's log.
func (dr *diskReader) stageLog(ctx context.Context, s history.Disk, db *os.File, at uint64, data string) (
	dbfile.Recovery,
	error) {
	if _, err := db.Seek(0, io.SeekStart); err != nil {
		return dbfile.Recovery{}, err
	}
	m := dr.member(s.Name)
	read, write := io.Pipe()
	fetched := make(chan error, 1)
	go func() {
		err := m.On.Fetch(ctx, hostapi.FetchRequest{Member: m.Member, Before: s.KeptBy, Log: true, After: at}, write)
		write.CloseWithError(err)
		fetched <- err
	}()
	recovery, err := dbfile.StageRecovery(ctx, data, db, at, read, writerOf(ctx, m, s))
	read.CloseWithError(err) // else the writer would block
	if fetchErr := <-fetched; err == nil {
		err = fetchErr
	}
	return recovery, err
}

// writerOf describes the etcd that wrote the survivor's log. That of kept dirs may have been updated since.
func writerOf(ctx context.Context, m hostapi.Placed, s history.Disk) dbfile.Writer {
	return dbfile.Writer{ClusterVersion: s.Log.Version, Version: func() string {
		if s.Server != nil {
			return s.Server.Version
		}
		if s.KeptBy != "" {
			return ""
		}
		host, _ := m.On.Inspect(ctx, hostapi.InspectRequest{Member: m.Member, Deep: true}) // without an answer, it is unknown
		return host.Version
	}}
}

// open is openBriefly for the data of a member, with what only its raft log has. A damaged database is rebuilt, if
// the result can be proven.
func (dr *diskReader) open(ctx context.Context, s history.Disk) (db *history.Database, remove func(), err error) {
	return dr.openRecovered(ctx, dr.recoveredSource(s, nil, dataDirKind))
}

// openUnproven is [diskReader.open], but accepts a rebuilt database that nothing confirms.
func (dr *diskReader) openUnproven(ctx context.Context, s history.Disk) (db *history.Database, remove func(),
	err error) {
	src := dr.recoveredSource(s, nil, dataDirKind)
	src.isNamed = true
	return dr.openRecovered(ctx, src)
}

// dataDirKind is the kind of a source that is only read, and never restored.
const dataDirKind = "data dir of"

// openRecovered opens the data of a source, whatever revision its inspection has shown.
func (dr *diskReader) openRecovered(ctx context.Context, src *databaseSource) (db *history.Database, remove func(),
	err error) {
	data := &history.Source{Kind: src.Kind, ID: src.from.ID, Write: src.from.Write, NamesDamage: true}
	return dr.spool.openBriefly(ctx, data)
}

type progressWriter struct {
	w        *os.File
	progress func(int64)
}

func (p progressWriter) Write(b []byte) (int, error) {
	n, err := p.w.Write(b)
	if p.progress != nil {
		p.progress(int64(n))
	}
	return n, err
}

// The rest of this file makes a source of a member whose database is damaged, and whose raft log is not.

// findDamage returns the damage that an error of [diskReader.recoverCopy] proves, or nil.
func findDamage(err error) *dbfile.CheckError {
	damage, isDamage := errors.AsType[*dbfile.CheckError](err)
	if !isDamage || damage.Stage == dbfile.StageOpen {
		return nil
	}
	return damage
}

// noteDamage marks a disk as damaged if an error from reading it proves that. An inspection checks only a few pages.
func (o *observation) noteDamage(name string, err error) {
	i := slices.IndexFunc(o.disks, func(d history.Disk) bool { return d.Name == name })
	if damage := findDamage(err); damage != nil && i >= 0 {
		o.disks[i].Log.DBDamage = damage.Error()
	}
}

// canSalvage reports whether an error of [diskReader.recoverCopy] is damage that the raft log may make up for.
func (dr *diskReader) canSalvage(s history.Disk, err error) bool {
	return findDamage(err) != nil && s.Log.ClusterID != "" && dr.Replay != nil
}

// salvage replaces the copy of a damaged database in dst with one that is built from the member's raft log.
// damage is the error of [diskReader.recoverCopy].
func (dr *diskReader) salvage(ctx context.Context, src *databaseSource, s history.Disk, dst *os.File, damage error) (
	result history.Salvaged, err error) {
	dr.Progress.Start("replay", 0)
	dir, err := makeReplayDir(dst)
	if err != nil {
		return result, err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(dir)) }()
	log, err := dr.spool.createTemp(0)
	if err != nil {
		return result, err
	}
	defer log.Close()
	m := dr.member(s.Name)
	if err := m.On.Fetch(ctx, hostapi.FetchRequest{Member: m.Member, Before: s.KeptBy, Log: true}, log); err != nil {
		return result, err
	}
	backups := history.LoadFinder(ctx, dr.backupRepository(), dr.Now())
	backups.Create = dr.spool.createTemp
	defer backups.Close()
	remains := history.DamagedMember{
		Damaged: dst, ClusterID: s.Log.ClusterID, Backups: backups, AcceptUnproven: src.isNamed,
		IsMissing: s.Log.DBMissing, IsForeign: errors.Is(damage, dbfile.ErrForeign),
		Log: dbfile.LongLog{File: log, Writer: writerOf(ctx, m, s), Replay: dr.Replay,
			PartSize: dbfile.ReplayPartSize},
	}
	if err := remains.Log.Continues(s.Log.Index); err != nil { // it has lost entries since it was inspected
		return result, err
	}
	path := filepath.Join(dir, "db")
	if result, err = remains.Rebuild(ctx, path); err != nil {
		return result, err
	}
	src.isSalvaged = true
	dr.Progress.Done("replay", result.Note)
	return result, overwrite(ctx, dst, path)
}

// explainUnsalvaged adds why the log has not made up for the damage, and returns the further choices that a person has.
func (dr *diskReader) explainUnsalvaged(s history.Disk, damage, err error) ([]message.Choice, error) {
	err = fmt.Errorf("%w; it cannot be rebuilt from its raft log: %w", damage, err)
	if errors.Is(err, history.ErrSalvageUnproven) {
		return []message.Choice{message.Repeat(decide.SurvivorFlag(s.Name)).Keeping("the writes in its raft log").
			OnlyIf(decide.SalvageCondition)}, err
	}
	return nil, fmt.Errorf("%w; if you have a snapshot of etcdctl, store it with %q and repeat this, or restore it "+
		"without the log from file:PATH", err, dr.commandLine("import", "PATH"))
}

// markSalvaged notes that the database of a member was rebuilt, so that its raft log counts as read.
func markSalvaged(disks []history.Disk, name string) {
	if i := slices.IndexFunc(disks, func(d history.Disk) bool { return d.Name == name }); i >= 0 {
		disks[i].Salvaged = true
	}
}

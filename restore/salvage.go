package restore

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"

	"github.com/requorum/requorum/internal/etcd/dbfile"
	"github.com/requorum/requorum/internal/history/decide"
	"github.com/requorum/requorum/internal/history/lineage"
	"github.com/requorum/requorum/internal/history/salvage"
	"github.com/requorum/requorum/internal/history/state"
	"github.com/requorum/requorum/internal/text/advice"
)

// This file makes a source of a member whose database is damaged, and whose raft log is not.

// canSalvage reports whether an error of [diskReader.recoverCopy] is damage that the raft log may make up for.
func (dr *diskReader) canSalvage(s lineage.Disk, err error) bool {
	damage, isDamage := errors.AsType[*dbfile.CheckError](err)
	return isDamage && damage.Stage != dbfile.StageOpen && s.Log.ClusterID != "" && dr.Replay != nil
}

// salvage replaces the copy of a damaged database in dst with one that is built from the member's raft log.
func (dr *diskReader) salvage(ctx context.Context, src *databaseSource, s lineage.Disk, dst *os.File) (
	result salvage.Result, err error) {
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
	if err := m.On.Fetch(ctx, FetchRequest{Member: m.Member, Before: s.KeptBy, Log: true}, log); err != nil {
		return result, err
	}
	backups := state.Load(ctx, dr.backupRepository(), dr.Now())
	backups.Create = dr.spool.createTemp
	defer backups.Close()
	remains := salvage.Member{
		Damaged: dst, ClusterID: s.Log.ClusterID, Backups: backups, AcceptUnproven: src.isNamed,
		IsMissing: s.Log.DBMissing,
		Log:       dbfile.LongLog{File: log, Writer: writerOf(ctx, m, s), Replay: dr.Replay, PartSize: salvage.PartSize},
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
func (dr *diskReader) explainUnsalvaged(s lineage.Disk, damage, err error) ([]advice.Choice, error) {
	err = fmt.Errorf("%w; it cannot be rebuilt from its raft log: %w", damage, err)
	if errors.Is(err, salvage.ErrUnproven) {
		return []advice.Choice{advice.Repeat(decide.SurvivorFlag(s.Name)).Keeping("the writes in its raft log").
			OnlyIf("the cluster was never created again, or restored by hand")}, err
	}
	return nil, fmt.Errorf("%w; if you have a snapshot of etcdctl, store it with %q and repeat this, or restore it "+
		"without the log from file:PATH", err, dr.commandLine("import", "PATH"))
}

// rankSalvaged lets a disk that is known to be damaged compete with the others, if its log may have more than every
// sound copy, and a trial proves that its database can be rebuilt. It returns why the trials have failed, or "".
func (dr *diskReader) rankSalvaged(ctx context.Context, disks []lineage.Disk, latest *lineage.Backup) (note string) {
	for _, d := range disks {
		covers := func(o lineage.Disk) bool {
			return !o.IsDamaged() && !o.IsBlank() && o.Log.Compare(d.Log) >= 0
		}
		hasMore := !slices.ContainsFunc(disks, covers) && (latest == nil || d.MayExceed(*latest))
		if !d.IsDamaged() || !hasMore {
			continue
		}
		_, remove, err := dr.spool.openBriefly(ctx, dr.recoveredSource(d, disks, "survivor").from)
		switch {
		case err == nil:
			remove()
		case errors.Is(err, salvage.ErrUnproven):
			note = state.JoinNotes(note, fmt.Sprintf("the raft log of %s may have more, which nothing confirms: %s takes it",
				d.Name, decide.SurvivorFlag(d.Name)))
		default:
			note = state.JoinNotes(note, fmt.Sprintf("the database of %s could not be rebuilt from its raft log: %s shows why",
				d.Name, decide.SurvivorFlag(d.Name)))
		}
	}
	lineage.Rank(disks)
	return note
}

// markSalvaged notes that the database of a member was rebuilt, so that its raft log counts as read.
func markSalvaged(disks []lineage.Disk, name string) {
	if i := slices.IndexFunc(disks, func(d lineage.Disk) bool { return d.Name == name }); i >= 0 {
		disks[i].Salvaged = true
	}
}

package restore

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"slices"

	"github.com/requorum/requorum/internal/decide"
	"github.com/requorum/requorum/internal/etcd"
	"github.com/requorum/requorum/internal/history"
	"github.com/requorum/requorum/internal/message"
	"github.com/requorum/requorum/storage/catalog"
)

// A databaseSource is a chosen source, whose database is not fetched yet.
type databaseSource struct {
	Source
	from          *history.Source
	serverVersion string        // of the servers it was taken from, empty if unknown
	members       []string      // voting members of the cluster it was taken from, if known
	broken        history.Break // of its captured changes
	// latest is the newest backup, if the source is a survivor or a file.
	latest *databaseSource

	isNamed    bool // a person has chosen this disk, so a database that is rebuilt from its log needs no proof
	isSalvaged bool // its damaged database was rebuilt
	isProbe    bool // it is only read for a comparison, so its failure calls for no other source
}

// setGap records why a disk may lack acknowledged writes. doubt is from the replay of its raft log, and may be empty.
func (s *databaseSource) setGap(few history.FewLogs, doubt string) {
	s.Gap, s.FewLogs = history.JoinNotes(few.String(), doubt), few
	if doubt != "" {
		s.FewLogs = history.FewLogs{}
	}
}

// candidateOf returns the row of a disk in the table of candidates.
func (dr *diskReader) candidateOf(d history.Disk, kind string) Candidate {
	m := dr.member(d.Name)
	return Candidate{Kind: kind, ID: d.Name, Where: m.Host + " " + m.DataDir, Term: d.Log.Term, Index: d.Log.Index,
		Revision: d.Revision, Time: d.Log.Written, Proven: d.Proof()}
}

// describeUnreadable returns that members could not be compared, or "".
func describeUnreadable(errs []error) string {
	if len(errs) == 0 {
		return ""
	}
	return fmt.Sprintf("not every member's data could be looked at: %v", errors.Join(errs...))
}

// chooseSurvivor returns the survivor that --from names.
func (dr *diskReader) chooseSurvivor(ctx context.Context, stored *storedHistory, o *observation,
	name string) (*databaseSource, error) {
	served := o.servedRevision()
	mayBeAhead := func(s history.Disk) bool { // perhaps only in its raft log
		return s.Revision > served || s.Name == name &&
			(s.Log.DBIndex < s.Log.Change && !s.IsBehind(served+1) ||
				dr.fleet.compareHistory(ctx, stored.loaded, o).WentBack())
	}
	if len(o.healthy) > 0 && (served == 0 || !slices.ContainsFunc(dr.stopped(ctx, o), mayBeAhead)) &&
		!dr.fleet.haveDiverged(ctx, o) {
		return nil, fmt.Errorf("--from survivor:%s: cluster %s serves with a quorum, and no stopped disk shows a later "+
			"revision: take a backup with %q. If the cluster went back and has passed that disk since, stop etcd on all "+
			"members, and repeat this", name, dr.Cluster, dr.commandLine("backup"))
	}
	found, unreadable, err := dr.present(ctx, o)
	if err != nil {
		return nil, err
	}
	i := slices.IndexFunc(found, func(s history.Disk) bool { return s.Name == name })
	if i < 0 {
		return nil, errors.Join(fmt.Errorf("%w: --from survivor:%s: no member of that name has data; those "+
			"that have:%s",
			ErrNothingToRestore, name, cmp.Or(history.DiskTable(found), " none")), errors.Join(unreadable...))
	}
	src := dr.survivorSource(stored, found[i], found)
	src.isNamed = true
	if last := stored.newestBackup(src); src.serverVersion == "" && last.ID != "" { // it was lost with the database
		if m, err := dr.backupRepository().Manifest(ctx, last); err == nil && m.ClusterID == found[i].Log.ClusterID {
			src.serverVersion = m.Member.ServerVersion
		}
	}
	src.addNote(describeUnreadable(unreadable))
	return src, nil
}

// survivorSource returns a survivor as a source.
func (dr *diskReader) survivorSource(history *storedHistory, s history.Disk, all []history.Disk) *databaseSource {
	src := dr.recoveredSource(s, all, "survivor")
	src.ID, src.Where = s.Name, dr.candidateOf(s, src.Kind).Where
	src.Line = history.lineOf(s)
	src.from.Line = src.Line
	return src
}

// recoveredSource returns a source that recovers a survivor's data on a copy.
func (dr *diskReader) recoveredSource(s history.Disk, all []history.Disk, kind string) *databaseSource {
	src := &databaseSource{Source: Source{Kind: kind, Revision: s.Revision, Time: s.Log.Written, Term: s.Log.Term,
		Index: s.Log.Index},
		from: &history.Source{Kind: kind, ID: s.Name, ClusterID: s.Log.ClusterID,
			Last: s.Revision, Size: s.Log.DBBytes, NamesDamage: true},
		serverVersion: s.Log.Version}
	if s.Server != nil {
		src.serverVersion, src.from.Size = s.Server.Version, s.Server.DBSize
	}
	src.addBackground(fmt.Sprintf("the data of %s, raft term %d, index %d", s.Name, s.Log.Term, s.Log.Index))
	if s.Log.Damage != "" {
		src.addNote("its log is damaged (" + s.Log.Damage + "), and what came after is lost")
	}
	for _, other := range all {
		src.serverVersion = cmp.Or(src.serverVersion, other.Log.Version)
		c := dr.candidateOf(other, kind)
		switch order := other.Log.Compare(s.Log); {
		case other.Name == s.Name:
			c.Chosen, c.Why = true, "chosen"
		case other.Flaw != history.NoFlaw:
			c.Why = other.DescribeFlaw()
		case order == 0:
			c.Why = "as far on as the chosen one"
		case order < 0:
			c.Why = "behind: by term and index of its log"
		default:
			c.Why = "further on, but not asked for"
		}
		src.Candidates = append(src.Candidates, c)
	}
	src.setGap(history.FindFewLogs(all, dr.fleet.size()), "")
	src.from.Write = func(ctx context.Context, dst *os.File, progress func(int64)) error {
		replayed, doubt, err := dr.recoverCopy(ctx, s, dst, progress)
		var further []message.Choice
		if dr.canSalvage(s, err) {
			if result, failure := dr.salvage(ctx, src, s, dst, err); failure != nil {
				further, err = dr.explainUnsalvaged(s, err, failure)
			} else {
				doubt, err = result.Doubt, nil
				src.addNote(result.Note)
				markSalvaged(all, s.Name)
			}
		}
		if err != nil && kind == "survivor" && !src.isProbe {
			return dr.offerOtherSources(ctx, err, slices.Concat(further, offerOtherDisks(s, all)))
		}
		if err != nil {
			return err
		}

		if src.isSalvaged || doubt != "" {
			src.setGap(history.FindFewLogs(all, dr.fleet.size()), doubt)
		}
		src.addBackground(replayed)
		return nil
	}
	return src
}

// offerOtherDisks returns the choices of the ranked disks that can replace a survivor which has failed. Of the raft
// logs that give an unconfirmed database, only the best one is offered.
func offerOtherDisks(failed history.Disk, all []history.Disk) (choices []message.Choice) {
	hasLog := failed.Unproven
	for _, d := range history.WithoutBlank(all) {
		choice := message.Repeat(decide.SurvivorFlag(d.Name)).
			Keeping("all that is on the disk of " + d.Name).Losing(decide.LossOfDisk())

		switch {
		case d.Name == failed.Name:
		case !d.IsDamaged():
			choices = append(choices, choice)
		case d.Unproven && !hasLog: // it has more than every sound disk
			choices, hasLog = slices.Insert(choices, 0, choice.OnlyIf(decide.SalvageCondition)), true
		}
	}
	return choices
}

// offerOtherSources adds to the error of a survivor the choices of disks, and that of a backup unless there is none.
func (dr *diskReader) offerOtherSources(ctx context.Context, err error, choices []message.Choice) error {
	h := history.Load(ctx, dr.backupRepository())
	if h.SnapsErr != nil || slices.ContainsFunc(h.Snaps, func(s catalog.Snapshot) bool { return !s.Failed() }) {
		choices = append(choices,
			message.Repeat(message.From("store")).Keeping("the newest backup with its captured changes").
				Losing(message.WritesAfter(0)))
	}
	if len(choices) == 0 {
		choices = append(choices, message.Repeat(message.From("file:FILE")).OnlyIf("you have a snapshot, as FILE"))
	}
	offer := message.Of(choices...)
	return &message.Error{Err: fmt.Errorf("%w; for another source give %s", err, offer), Offer: offer}
}

// reloadSurvivor returns the survivor of a resumed run: in the present dirs, or in those that this run or the undone
// one kept.
func (dr *diskReader) reloadSurvivor(ctx context.Context, plan *Plan) (*databaseSource, error) {
	p := plan.Source
	holder, name, run := dr, p.ID, plan.Run
	var statuses []etcd.MemberStatus
	if p.Kind == "before" {
		name, run = p.Where, p.ID
	} else {
		var err error
		if holder, run, err = dr.survivorCluster(run); err != nil {
			return nil, err
		}
		c, err := holder.Connect(clientURLs(holder.targets()))
		if err != nil {
			return nil, fmt.Errorf("connect to cluster %s: %w", holder.Cluster, err)
		}
		defer func() { _ = c.Close() }() // only reads
		if statuses, err = c.Status(ctx); err != nil {
			return nil, err
		}
	}
	found, unreadable, err := holder.survivors(ctx, statuses, run)
	if err != nil {
		return nil, err
	}
	for _, s := range found {
		if s.Name == name && s.Log.Compare(history.RaftLog{Term: p.Term, Index: p.Index}) >= 0 {
			src := holder.recoveredSource(s, found, p.Kind)
			src.isNamed = plan.Request.From != ""
			return src, nil
		}
	}
	return nil, errors.Join(fmt.Errorf("%s no longer holds what was to be restored, raft term %d, index %d; "+
		"those that have data:%s", name, p.Term, p.Index, cmp.Or(history.DiskTable(found), " none")),
		errors.Join(unreadable...))
}

package restore

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/requorum/requorum/agents"
	"github.com/requorum/requorum/internal/dbfile"
	"github.com/requorum/requorum/internal/decide"
	"github.com/requorum/requorum/internal/history"
	"github.com/requorum/requorum/internal/message"
	"github.com/requorum/requorum/storage/catalog"
	"github.com/requorum/requorum/storage/repository"
)

// A sourceFinder finds the source of a new plan, and that of a run which continues.
type sourceFinder struct {
	*call
	spool    *spool
	archive  *storedBackups
	disks    *diskReader
	gatherer *gatherer
}

// chooseSource returns the source that --from, --at and --before name, else the freshest of backups and survivors. The
// facts about the other sources are added to g.
func (sf *sourceFinder) chooseSource(ctx context.Context, g *planInputs) (src *databaseSource, err error) {
	history, o := g.history, g.o
	kind, name, _ := strings.Cut(sf.From, ":")
	switch {
	case kind == "":
		src, err := sf.chooseFreshest(ctx, g)
		return src, sf.suggestEmpty(ctx, history, o, err)
	case kind == FromEmpty:
		return sf.chooseEmpty(ctx, g)
	case kind == "store":
		return sf.chooseStored(ctx, g, name)
	case kind == "survivor" && sf.Elsewhere != nil:
		src, err = sf.disks.chooseOldSurvivor(ctx, history, name)
	case kind == "survivor":
		src, err = sf.disks.chooseSurvivor(ctx, history, o, name)
	case kind == "file":
		src, err = fileSource(name)
	default:
		err = fmt.Errorf("--from %s: expected store, store:NAME, survivor:MEMBER or file:PATH", sf.From)
	}
	if err != nil {
		return nil, err
	}
	if sf.At == "" && sf.Elsewhere == nil {
		if src.latest, _ = sf.resolve(ctx, history, o, "", nil); src.latest != nil { // without one, nothing is compared
			src.from.Follows = src.latest.from.Manifest
		}
	}
	return sf.resolve(ctx, history, o, "", src)
}

// olderData ends the note of a source that has no time, and so no RPO: a copy is younger than what it contains.
const olderData = ", and its data can be older"

// fileSource returns a snapshot or the copy of a data dir as a source.
func fileSource(path string) (*databaseSource, error) {
	size, modified, err := dbfile.UserFile{Path: path}.Stat()
	if err != nil {
		return nil, fmt.Errorf("%w: --from file:%s: %w", ErrNothingToRestore, path, err)
	}
	src := &databaseSource{
		Source: Source{Kind: "file", ID: path, Where: path, Note: "the file was written at " + stamp(modified) + olderData},
		from:   history.FileSource(path, size),
	}

	extract := src.from.Write
	src.from.Write = func(ctx context.Context, dst *os.File, progress func(int64)) error {
		err := extract(ctx, dst, progress)
		if note := src.from.Extracted.Note; !strings.Contains(src.Note, note) { // a source can be read again
			src.addNote(note)
		}
		return err
	}
	return src, nil
}

// chooseStored returns the state that --at or --before names, or else the latest one, whose alternatives it adds to g.
// store limits the backups to one store; it can be empty.
func (sf *sourceFinder) chooseStored(ctx context.Context, g *planInputs, store string) (*databaseSource, error) {
	src, err := sf.resolve(ctx, g.history, g.o, store, nil)
	if src == nil {
		return nil, err
	}
	sf.addStored(ctx, g, src, store, err)
	return src, nil
}

// addStored adds the facts about a stored state to g. err is the refusal with which it was resolved, or nil.
func (sf *sourceFinder) addStored(ctx context.Context, g *planInputs, src *databaseSource, store string, err error) {
	if writers, ok := errors.AsType[*history.WritersError](err); ok { // other stored states would be offered blindly
		g.facts.Stores.Writers, g.facts.Stores.OwnRevision = &writers.Refusal, writers.Reached
		g.facts.Stores.Latest = sf.gatherer.describeStored(g.history, src)
		return
	}
	if objection, ok := errors.AsType[agents.Refusal](err); ok {
		g.facts.Stores.Objection = &objection
	}
	if sf.At == "" || sf.At == "latest" && !sf.Sandbox {
		sf.gatherer.addLatest(ctx, g, src, g.history.backupsIn(store))
	}
}

// storedSource returns a stored backup as a source.
func storedSource(from *history.Source) *databaseSource {
	snap, m := from.Backup, from.Manifest
	src := &databaseSource{from: from, Source: Source{Kind: "store", ID: snap.ID, Where: strings.Join(snap.Stores, ", "),
		Line: snap.Line, Revision: from.Last, Captured: from.Last - snap.Revision, Branch: from.Branch, Time: snap.Time}}
	if m.Source == catalog.SourceImport {
		src.Time, src.Note = time.Time{}, "it was stored at "+stamp(snap.Time)+olderData
	}
	if m.Member != nil {
		src.serverVersion = m.Member.ServerVersion
		if m.Member.Undated && src.Captured == 0 {
			src.Time, src.Note = time.Time{}, "its file was written at "+stamp(snap.Time)+olderData
		}
	}
	for _, member := range m.Members {
		if !member.Learner {
			src.members = append(src.members, member.Name)
		}
	}
	return src
}

// listCandidates returns the best backups of each line, and why each was not chosen.
func listCandidates(lines []catalog.Line, snaps []catalog.Snapshot, chosen catalog.Snapshot) []Candidate {
	const most = 5
	current, _ := catalog.Current(lines)
	snaps = slices.Clone(snaps)
	slices.SortStableFunc(snaps, func(a, b catalog.Snapshot) int { return b.Time.Compare(a.Time) })
	var found []Candidate
	for _, s := range snaps {
		c := Candidate{Kind: "store", ID: s.ID, Where: strings.Join(s.Stores, ", "), Line: s.Line, Revision: s.Revision,
			Time: s.Time, Chosen: s.ID == chosen.ID,
			Proven: describeProof(s)}
		switch {
		case c.Chosen:
			c.Why = "chosen"
		case s.Failed():
			c.Why = "its last verification failed"
		case s.Line != current.Line:
			c.Why = "not of the current line"
		case s.Revision < chosen.Revision, s.Revision == chosen.Revision && !s.Time.After(chosen.Time):
			c.Why = "older"
		default:
			c.Why = "newer than what was asked for"
		}
		if c.Chosen || len(found) < most {
			found = append(found, c)
		}
	}
	return found
}

// describeProof returns what is known about a backup's content.
func describeProof(s catalog.Snapshot) string {
	switch {
	case s.Failed():
		return "its verification failed at " + stamp(s.FailedAt)
	case s.Drilled.Failed:
		return "its drill failed at " + stamp(s.Drilled.Time)
	case s.Drilled.Known() && s.Drilled.Time.After(s.VerifiedAt):
		return "restored in a drill at " + stamp(s.Drilled.Time)
	case !s.VerifiedAt.IsZero():
		return "verified at " + stamp(s.VerifiedAt)
	}
	return "checked when it was taken"
}

// chooseFreshest returns the newest backup or the best disk, whichever has more. Only backups count while the cluster
// serves. If a state was asked for, it is resolved instead.
func (sf *sourceFinder) chooseFreshest(ctx context.Context, g *planInputs) (*databaseSource, error) {
	stored, storedErr := sf.chooseStored(ctx, g, "")
	if sf.At != "" || len(g.o.healthy) > 0 || sf.Replay == nil || sf.Elsewhere != nil {
		return stored, storedErr
	}
	all, unreadable, err := sf.disks.present(ctx, g.o)
	if err != nil {
		return nil, err
	}
	unsalvaged := sf.disks.rankSalvaged(ctx, all, g.facts.Stores.Latest)
	g.addCompetingDisks(all)
	if best := decide.Choose(g.facts); best != nil {
		src := sf.disks.survivorSource(g.history, *best, all)
		src.Note = "the newest that was found, " + src.Note // background, so ShortNote stays
		src.addNote(describeUnreadable(unreadable))
		src.addNote(unsalvaged)
		src.addRival(stored, storedErr)
		return src, nil
	}
	if storedErr != nil {
		return nil, explainBlankDisks(storedErr, all)
	}
	for _, d := range all {
		c := sf.disks.candidateOf(d, "survivor")
		if c.Why = "not ahead of the backup"; d.IsUnusable() {
			c.Why = "its database is damaged, and its etcd keeps crashing"
		}
		stored.Candidates = append(stored.Candidates, c)
	}
	stored.addNote(describeUnreadable(unreadable))
	stored.addNote(unsalvaged)
	return stored, nil
}

// explainBlankDisks adds to the error of the stores why the disks are no source either.
func explainBlankDisks(err error, disks []history.Disk) error {
	if len(disks) == 0 || !errors.Is(err, ErrNothingToRestore) {
		return err
	}

	var names []string
	for _, d := range disks {
		names = append(names, d.Name)
	}
	return fmt.Errorf("%w\n  etcd was started empty on %s, and has no key there", err, strings.Join(names, ", "))
}

// addRival adds the newest backup to a survivor that is preferred to it. stored is nil if no backup could be chosen,
// because of err.
func (s *databaseSource) addRival(stored *databaseSource, err error) {
	if stored == nil {
		if !errors.Is(err, ErrNothingToRestore) {
			s.addNote(fmt.Sprintf("no backup to compare it with: %v", err))
		}
		return
	}
	s.serverVersion = cmp.Or(s.serverVersion, stored.serverVersion)
	s.latest, s.from.Follows = stored, stored.from.Manifest
	for _, c := range stored.Candidates {
		if c.Chosen {
			c.Chosen, c.Why = false, "older than the survivor"
		}
		s.Candidates = append(s.Candidates, c)
	}
}

// rankSalvaged lets a disk that is known to be damaged compete with the others, if its log may have more than every
// sound copy, and a trial proves that its database can be rebuilt. It returns why the trials have failed, or "".
func (dr *diskReader) rankSalvaged(ctx context.Context, disks []history.Disk, latest *history.Backup) (note string) {
	for i, d := range disks {
		if !d.IsOnlyCopy(disks, latest) {
			continue
		}
		_, remove, err := dr.spool.openBriefly(ctx, dr.recoveredSource(d, disks, "survivor").from)
		switch {
		case err == nil:
			remove()
		case errors.Is(err, history.ErrSalvageUnproven):
			disks[i].Unproven = true
			note = history.JoinNotes(note, fmt.Sprintf("the raft log of %s may have more, which nothing confirms: %s takes it",
				d.Name, decide.SurvivorFlag(d.Name)))
		default:
			note = history.JoinNotes(note, fmt.Sprintf("the database of %s could not be rebuilt from its raft log: %s shows why",
				d.Name, decide.SurvivorFlag(d.Name)))
		}
	}
	history.RankDisks(disks)
	return note
}

// reloadSource returns the source of a plan with the point that the plan has stored. It chooses nothing.
func (sf *sourceFinder) reloadSource(ctx context.Context, plan *Plan) (src *databaseSource, err error) {
	switch s := plan.Source; s.Kind {
	case "file":
		src, err = fileSource(s.ID)
	case FromEmpty:
		src = emptySource(s)
	case "store":
		src, err = sf.archive.reloadBackup(ctx, s, strings.TrimPrefix(strings.TrimPrefix(plan.Request.From, "store"), ":"))
	case history.KindCluster:
		if sf.Elsewhere != nil { // the run has not stopped that cluster
			src, err = runningSource(ctx, sf.Elsewhere.Connect)
			if err == nil && src.Index < s.Index {
				err = fmt.Errorf("cluster %s has another history than when run %s was planned", sf.Elsewhere.Cluster, plan.Run)
			}
			break
		}
		fallthrough
	default:
		src, err = sf.disks.reloadSurvivor(ctx, plan)
	}
	if err == nil {
		src.Source = plan.Source
	}
	return src, err
}

func (sb *storedBackups) reloadBackup(ctx context.Context, s Source, store string) (*databaseSource, error) {
	stored, err := sb.loadStores(ctx)
	if err != nil {
		return nil, err
	}
	p, err := sb.newFinder(stored, store).Resolve(ctx, history.Request{At: s.ref(), Installs: true})
	if err != nil {
		return nil, err
	}
	return storedSource(p.Source), nil
}

// adviseEarlier adds the command for the backup before the source, if err means that the source is damaged.
func (sb *storedBackups) adviseEarlier(ctx context.Context, g *planInputs, err error) error {
	var earlier catalog.Snapshot
	for _, s := range g.history.Snaps {
		if s.Line == g.src.Line && !s.Failed() && isNewer(g.src.from.Backup, s) && isNewer(s, earlier) {
			earlier = s
		}
	}
	if !errors.Is(err, repository.ErrVerify) || earlier.ID == "" {
		return err
	}

	err = fmt.Errorf("%w; the backup before it is of %s", err, stamp(earlier.Time))
	ref := sb.refInstead(ctx, g.history, earlier, g.src.Source)
	switch {
	case sb.isHostless: // only the present call has the data dir and the members
		plan := message.Repeat(message.At(ref), message.Switch("--plan")).Noting("shows the plan with the earlier backup")
		return &message.Error{Err: err, Offer: message.Of(plan)}
	case sb.Sandbox: // the caller of a drill may have no way to the hosts
		return fmt.Errorf("%w: %s", err, message.Mention(ctx, "drill", sb.Cluster, "--at", ref))
	}
	return fmt.Errorf("%w: %s", err, sb.commandLine("restore", "--at "+ref, "--plan"))
}

package restore

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/requorum/requorum/agents"
	"github.com/requorum/requorum/internal/history/lineage"
	"github.com/requorum/requorum/internal/history/state"
	"github.com/requorum/requorum/storage/catalog"
)

// A databaseSource is a chosen source, whose database is not fetched yet.
type databaseSource struct {
	Source
	from          *state.Source
	serverVersion string      // of the servers it was taken from, empty if unknown
	members       []string    // voting members of the cluster it was taken from, if known
	broken        state.Break // of its captured changes
	// latest is the newest backup, if the source is a survivor or a file.
	latest *databaseSource

	isNamed    bool // a person has chosen this survivor
	isSalvaged bool // its damaged database was rebuilt
}

// A sourceFinder finds the source of a new plan, and that of a run which continues.
type sourceFinder struct {
	*call
	spool    *spool
	archive  *archive
	disks    *diskReader
	gatherer *gatherer
}

// chooseSource returns the source that --from, --at and --before name, else the freshest of backups and survivors. The
// facts about the other sources are added to g.
func (sf *sourceFinder) chooseSource(ctx context.Context, g *groundwork) (src *databaseSource, err error) {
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

// fileSource returns an etcd snapshot in a file as a source.
func fileSource(path string) (*databaseSource, error) {
	info, err := os.Stat(path)
	if err != nil {
		return nil, fmt.Errorf("%w: --from file:%s: %w", ErrNothingToRestore, path, err)
	}
	return &databaseSource{
		Source: Source{Kind: "file", ID: path, Where: path,
			Note: "the file was written at " + stamp(info.ModTime()) + olderData},
		from: state.File(path, info.Size()),
	}, nil
}

// chooseStored returns the state that --at or --before names, or else the latest one, whose alternatives it adds to g.
// store limits the backups to one store; it can be empty.
func (sf *sourceFinder) chooseStored(ctx context.Context, g *groundwork, store string) (*databaseSource, error) {
	src, err := sf.resolve(ctx, g.history, g.o, store, nil)
	if src == nil {
		return nil, err
	}
	if objection, ok := errors.AsType[agents.Refusal](err); ok {
		g.facts.Stores.Objection = &objection
	}
	if sf.At == "" || sf.At == "latest" && !sf.Sandbox {
		sf.gatherer.addLatest(ctx, g, src, g.history.backupsIn(store))
	}
	return src, nil
}

// backupsIn returns the backups in a store, or all of them if store is empty.
func (h *storedHistory) backupsIn(store string) []catalog.Snapshot {
	if store == "" {
		return h.snaps
	}
	snaps := slices.DeleteFunc(slices.Clone(h.snaps), func(s catalog.Snapshot) bool {
		return !slices.Contains(s.Stores, store)
	})
	for i := range snaps {
		snaps[i] = snaps[i].In(store)
	}
	return snaps
}

// storedSource returns a stored backup as a source.
func storedSource(from *state.Source) *databaseSource {
	snap, m := from.Backup, from.Manifest
	src := &databaseSource{from: from, Source: Source{Kind: "store", ID: snap.ID, Where: strings.Join(snap.Stores, ", "),
		Line: snap.Line, Revision: from.Last, Captured: from.Last - snap.Revision, Time: snap.Time}}
	if m.Source == catalog.SourceImport {
		src.Time, src.Note = time.Time{}, "it was stored at "+stamp(snap.Time)+olderData
	}
	if m.Member != nil {
		src.serverVersion = m.Member.ServerVersion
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

func stamp(t time.Time) string { return lineage.Stamp(t) }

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
	"github.com/requorum/requorum/internal/dbfile"
	"github.com/requorum/requorum/internal/decide"
	"github.com/requorum/requorum/internal/history"
	"github.com/requorum/requorum/internal/message"
	"github.com/requorum/requorum/restore/hostapi"
	"github.com/requorum/requorum/storage/catalog"
	"github.com/requorum/requorum/storage/repository"
)

// chooseEmpty returns the source of a new, empty cluster, which has what the agents need to start safely. It returns
// nil while anything of the old cluster is left.
func (sf *sourceFinder) chooseEmpty(ctx context.Context, g *planInputs) (*databaseSource, error) {
	// The agents are asked first, because they forget their settings soon after etcd is lost.
	seeds, err := agents.SeedsFor(ctx, sf.Agents, sf.agentOptions())
	refusals, err := agents.SplitRefusals(err)
	if err != nil {
		return nil, err
	}
	if g.facts.Remains, err = sf.gatherer.findRemains(ctx, g.history); err != nil {
		return nil, err
	}
	g.facts.Remains.NoScope = len(seeds.Agents) == 0 && len(refusals) == 0
	if len(refusals) > 0 || sf.assess(decide.Restore, decide.Facts{Remains: g.facts.Remains}).Err() != nil {
		return nil, agents.JoinRefusals(refusals)
	}
	src := emptySource(Source{
		Kind: FromEmpty, ID: "nothing", Time: sf.Now().UTC(), Keys: seeds.Keys,
		Note: fmt.Sprintf("only these are protected: %s. Are these all Patroni scopes of this etcd? One that "+
			"is missing in the configuration can lose committed rows", strings.Join(seeds.Agents, ", ")),
		Gap: "nothing is restored: what only etcd had is lost",
	})
	for _, snap := range g.history.Snaps { // they cannot be read, but their manifests can
		if m, err := sf.Repository.Manifest(ctx, snap); err == nil && m.Member != nil {
			src.serverVersion = m.Member.ServerVersion
		}
	}
	return src, nil
}

// emptySource returns the source of a database that has only the keys of s.
func emptySource(s Source) *databaseSource {
	write := func(_ context.Context, dst *os.File, _ func(int64)) error { return dbfile.New(dst.Name(), s.Keys) }
	return &databaseSource{Source: s, from: &history.Source{Kind: s.Kind, ID: s.ID, Write: write}}
}

// findRemains returns everything of the old cluster that can be read, or that could not be inspected.
func (ga *gatherer) findRemains(ctx context.Context, history *storedHistory) (*decide.Remains, error) {
	left, err := ga.archive.findReadableBackup(ctx, history)
	if err != nil {
		return nil, err
	}
	left.StoreError = history.Unlisted()
	states, errs, err := inspectMembers(ctx, ga.Members, hostapi.InspectRequest{Log: true})
	for _, m := range ga.Members {
		s := states[m.Name]
		one := decide.MemberRemains{Name: m.Name, KeptBy: s.Kept}
		switch {
		case errs[m.Name] != nil:
			one.Error = errs[m.Name].Error()
		case s.Log != nil && s.Log.Disk().IsProvenBlank():
		case s.Exists || s.Log != nil:
			one.DataDir = s.DataDir
		}
		left.Members = append(left.Members, one)
	}
	return left, err
}

// findReadableBackup returns what is left in the stores that answer.
func (sb *storedBackups) findReadableBackup(ctx context.Context, history *storedHistory) (*decide.Remains, error) {
	snaps := slices.Clone(history.Snaps)
	catalog.Mark(snaps, history.Lines)
	slices.SortFunc(snaps, func(a, b catalog.Snapshot) int { return b.Time.Compare(a.Time) })
	var problem error // of the newest
	for _, snap := range snaps {
		err := sb.tryBackup(ctx, snap)
		if cause := context.Cause(ctx); cause != nil {
			return nil, cause
		}
		if err == nil {
			readable := withChanges(listedBackup(snap), history.captured.Reach(snap))
			return &decide.Remains{Readable: &readable, IsLatest: problem == nil && !snap.Imported}, nil
		}
		if !repository.IsUnreadable(err) {
			return nil, fmt.Errorf("find out whether backup %s can be read: %w", snap.ID, err)
		}
		if problem == nil {
			problem = err
		}
	}
	lost := catalog.Count(len(snaps), "backup") + " cannot be read here"
	if len(snaps) > 0 {
		if m, err := sb.Repository.Manifest(ctx, snaps[0]); err == nil {
			lost += fmt.Sprintf("; the newest had %d keys, and Patroni writes some ten for each scope", m.Keys)
		}
	} else {
		if lost = history.newestMissing(time.Time{}); lost == "" || history.Unlisted() != nil {
			return &decide.Remains{}, nil
		}
		lost, problem = "no store has "+lost, errors.New("is the store mounted, with the right path or bucket?")
	}
	return &decide.Remains{Unreadable: fmt.Sprintf("%s: %v", lost, problem)}, nil
}

// tryBackup reads a backup to its end, and returns an error if that is not possible. What it reads is not kept.
func (sb *storedBackups) tryBackup(ctx context.Context, snap catalog.Snapshot) error {
	m, err := sb.Repository.Manifest(ctx, snap)
	if err != nil {
		return err
	}
	f, err := os.CreateTemp(sb.SpoolDir, "try-*")
	if err != nil {
		return err
	}
	defer f.Close()
	if err := os.Remove(f.Name()); err != nil { // so that nothing stays if this process is killed
		return err
	}
	return sb.Repository.Fetch(ctx, snap, m, f, nil)
}

// suggestEmpty adds the command for a new, empty cluster to the error that nothing can be restored, unless that command
// would be refused because of what is left of the old cluster, or because of the configured agents.
func (sf *sourceFinder) suggestEmpty(ctx context.Context, history *storedHistory, o *observation, err error) error {
	replacesMembers := sf.Elsewhere == nil && !sf.Sandbox && !sf.isHostless
	if !errors.Is(err, ErrNothingToRestore) || sf.At != "" || !replacesMembers || len(o.healthy) > 0 {
		return err
	}
	patroni := false // a configured scope, which always has keys
	for _, a := range sf.Agents {
		if _, ok := a.Agent.(agents.Seeder); !ok {
			return err
		}
		_, keyed := a.Agent.(agents.Keyed)
		patroni = patroni || keyed
	}
	if !patroni {
		return err
	}
	left, failure := sf.gatherer.findRemains(ctx, history)
	if failure != nil {
		return err
	}
	if history.Unlisted() != nil { // the choices below answer these
		left.StoreError = nil
		for i := range left.Members {
			left.Members[i].KeptBy = nil
		}
	}
	if sf.assess(decide.Restore, decide.Facts{Remains: left}).Err() != nil {
		return err
	}
	if history.Unlisted() != nil {
		choices := decide.EmptyWithoutStore(history.Unlisted(), message.Switch("--empty"))
		return &message.Error{Err: err, Offer: message.Of(choices...)}
	}
	return fmt.Errorf("%w\n  if this etcd had nothing but Patroni's state, a new, empty one is enough: %s", err,
		sf.commandLine("restore", "--empty"))
}

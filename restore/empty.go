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
	"github.com/requorum/requorum/internal/etcd/dbfile"
	"github.com/requorum/requorum/internal/history/state"
	"github.com/requorum/requorum/internal/text/safetext"
	"github.com/requorum/requorum/storage/catalog"
	"github.com/requorum/requorum/storage/repository"
)

// FromEmpty is the value of Options.From for a new, empty cluster: nothing is restored, and the agents' programs write
// their keys again. It is refused as long as anything of the old cluster can be read.
const FromEmpty = "empty"

// chooseEmpty returns the source of a new, empty cluster, which has what the agents need to start safely.
func (r *restoration) chooseEmpty(ctx context.Context, history *storedHistory, o *observation) (*databaseSource,
	error) {
	// The agents are asked first, because they forget their settings soon after etcd is lost.
	seeds, err := agents.SeedsFor(ctx, r.Agents, r.agentOptions())
	refusals, err := agents.SplitRefusals(err)
	if err != nil {
		return nil, err
	}
	found, err := r.findRemains(ctx, history, o)
	if err != nil {
		return nil, err
	}
	refusals = append(found, refusals...)
	if len(seeds.Agents) == 0 && len(refusals) == 0 {
		refusals = append(refusals, agents.Refusal{
			What: "the configuration names no Patroni scope of cluster " + r.Cluster,
			Risk: "an empty etcd lets a PostgreSQL node that lags behind become the primary: committed rows are lost",
			Flag: "- patroni: {scope: NAME, rest: [URL of each node]} under agents in the configuration",
		})
	}
	if len(refusals) > 0 {
		return nil, agents.JoinRefusals(refusals)
	}
	src := emptySource(Source{
		Kind: FromEmpty, ID: "nothing", Time: r.Now().UTC(), Keys: seeds.Keys,
		Note: fmt.Sprintf("only these are protected: %s. Are these all Patroni scopes of this etcd? One that "+
			"is missing in the configuration can lose committed rows", strings.Join(seeds.Agents, ", ")),
		Gap: "nothing is restored: what only etcd had is lost",
	})
	for _, snap := range history.snaps { // they cannot be read, but their manifests can
		if m, err := r.Repository.Manifest(ctx, snap); err == nil && m.Member != nil {
			src.serverVersion = m.Member.ServerVersion
		}
	}
	return src, nil
}

// emptySource returns the source of a database that has only the keys of s.
func emptySource(s Source) *databaseSource {
	write := func(_ context.Context, dst *os.File, _ func(int64)) error { return dbfile.New(dst.Name(), s.Keys) }
	return &databaseSource{Source: s, from: &state.Source{Kind: s.Kind, ID: s.ID, Write: write}}
}

// describe returns what is restored, for the text of a plan.
func (s Source) describe() string {
	if s.Kind == FromEmpty {
		return "nothing: the new etcd is empty"
	}
	if s.Captured > 0 {
		s.ID += " with " + catalog.Count(s.Captured, "captured revision")
	}
	if s.Past || s.Time.IsZero() { // Note has the time, if it is known
		return fmt.Sprintf("%s %s, revision %d, from %s", s.Kind, s.ID, s.Revision, s.Where)
	}
	return fmt.Sprintf("%s %s, revision %d of %s, from %s", s.Kind, s.ID, s.Revision, stamp(s.Time), s.Where)
}

// openNote returns the note that the new cluster has no users and roles, with the commands that create them again.
func (r *restoration) openNote(src *databaseSource) string {
	etcdctl := fmt.Sprintf("%s --endpoints %s ", r.Etcdctl, r.targets()[0].ClientURL)
	commands := []string{"user add root", "user grant-role root root", "user add patroni", "role add patroni"}
	var dirs []string
	for key := range src.Keys {
		dirs = append(dirs, agents.Directory(key))
	}
	slices.Sort(dirs)
	for _, dir := range slices.Compact(dirs) {
		commands = append(commands, "role grant-permission --prefix patroni readwrite "+safetext.Command(dir))
	}
	commands = append(commands, "user grant-role patroni patroni", "auth enable")
	return "the new etcd has no users and roles, so whoever reaches it can change it. If the old one had " +
		"them, create them " +
		"again:\n    " + etcdctl + strings.Join(commands, "\n    "+etcdctl)
}

// findRemains returns a refusal for everything of the old cluster that can be read, or that could not be inspected.
func (r *restoration) findRemains(ctx context.Context, history *storedHistory, o *observation) ([]agents.Refusal,
	error) {
	refusals, err := r.findReadableBackup(ctx, history)
	if err != nil {
		return nil, err
	}
	members, err := r.findMemberData(ctx, o)
	return append(refusals, members...), err
}

// findReadableBackup returns a refusal if a backup can be read, if a store does not answer, or if backups exist that
// cannot be read here.
func (r *restoration) findReadableBackup(ctx context.Context, history *storedHistory) ([]agents.Refusal, error) {
	if history.err != nil {
		return []agents.Refusal{{
			What: fmt.Sprintf("not every store answered, so there may be a backup: %v", history.err),
			Risk: "a new, empty etcd has nothing of what the backup has",
			Flag: "repair the store, or take it out of the cluster's stores if it is lost for good",
		}}, nil
	}
	snaps := slices.Clone(history.snaps)
	catalog.Mark(snaps, history.lines)
	slices.SortFunc(snaps, func(a, b catalog.Snapshot) int { return b.Time.Compare(a.Time) })
	var problem error // of the newest
	for _, snap := range snaps {
		err := r.tryBackup(ctx, snap)
		if cause := context.Cause(ctx); cause != nil {
			return nil, cause
		}
		if err == nil {
			instead := r.commandLine("restore") // which also takes a newer disk
			if problem != nil || snap.Imported {
				instead = r.commandLine("restore", "--at "+history.captured.Ref(snap))
			}
			return []agents.Refusal{{
				What: fmt.Sprintf("backup %s of %s can be read", snap.ID, stamp(snap.Time)),
				Risk: "a new, empty etcd has nothing of what the backup has, and Patroni starts just as safely from " +
					"the backup",
				Flag: instead,
			}}, nil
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
		if m, err := r.Repository.Manifest(ctx, snaps[0]); err == nil {
			lost += fmt.Sprintf("; the newest had %d keys, and Patroni writes some ten for each scope", m.Keys)
		}
	} else {
		if lost = history.newestMissing(time.Time{}); lost == "" {
			return nil, nil
		}
		lost, problem = "no store has "+lost, errors.New("is the store mounted, with the right path or bucket?")
	}
	if r.DiscardBackups {
		return nil, nil
	}
	return []agents.Refusal{{
		What: fmt.Sprintf("%s: %v", lost, problem),
		Risk: "they may have keys that Patroni does not write again, such as data of applications: find the " +
			"key or the store first, because a new, empty etcd has nothing of what they have",
		Flag: "--discard-backups",
	}}, nil
}

// tryBackup reads a backup to its end, and returns an error if that is not possible. What it reads is not kept.
func (r *restoration) tryBackup(ctx context.Context, snap catalog.Snapshot) error {
	m, err := r.Repository.Manifest(ctx, snap)
	if err != nil {
		return err
	}
	f, err := os.CreateTemp(r.SpoolDir, "try-*")
	if err != nil {
		return err
	}
	defer f.Close()
	if err := os.Remove(f.Name()); err != nil { // so that nothing stays if this process is killed
		return err
	}
	return r.Repository.Fetch(ctx, snap, m, f, nil)
}

// findMemberData returns a refusal for each member that has data, and for each whose disk could not be inspected.
func (r *restoration) findMemberData(ctx context.Context, o *observation) (refusals []agents.Refusal, err error) {
	states, errs, err := inspectMembers(ctx, r.Members, InspectRequest{Log: true})
	if err != nil {
		return nil, err
	}
	for _, m := range r.Members {
		s, unreachable := states[m.Name], errs[m.Name]
		switch {
		case unreachable != nil && slices.Contains(r.answers.Fenced, m.Name) && slices.Contains(r.without, m.Name):
		case unreachable != nil:
			refusals = append(refusals, agents.Refusal{
				What: fmt.Sprintf("nobody could look at the disk of %s: %v", m.Name, unreachable),
				Risk: "its data may be all that is left of the cluster",
				Flag: "repair the connection, or, if the machine is lost for good, " +
					safetext.Command("--without", m.Name, "--fenced", m.Name),
			})
		case s.Exists || s.Log != nil:
			refusals = append(refusals, agents.Refusal{
				What: fmt.Sprintf("member %s has data in %s", m.Name, s.DataDir),
				Risk: "a new, empty etcd has nothing of it; only if a restore reports that the data is damaged, move " +
					"it away and try again",
				Flag: r.commandLine("restore", survivorFlag(m.Name)),
			})
		case len(s.Kept) > 0:
			refusals = append(refusals, agents.Refusal{
				What: fmt.Sprintf("%s has the old data dir that run %s kept", m.Name, strings.Join(s.Kept, ", ")),
				Risk: "a new, empty etcd has nothing of it",
				Flag: r.commandLine("rollback") + ", or move it away if it is of no use",
			})
		}
	}
	return refusals, nil
}

// suggestEmpty adds the command for a new, empty cluster to the error that nothing can be restored, unless that command
// would be refused because of what is left of the old cluster, or because of the configured agents.
func (r *restoration) suggestEmpty(ctx context.Context, history *storedHistory, o *observation, err error) error {
	if !errors.Is(err, ErrNothingToRestore) || r.At != "" || r.Elsewhere != nil || r.Sandbox || len(o.healthy) > 0 {
		return err
	}
	patroni := false // a configured scope, which always has keys
	for _, a := range r.Agents {
		if _, ok := a.Agent.(agents.Seeder); !ok {
			return err
		}
		_, keyed := a.Agent.(agents.Keyed)
		patroni = patroni || keyed
	}
	if !patroni {
		return err
	}
	if found, ferr := r.findRemains(ctx, history, o); ferr != nil || len(found) > 0 {
		return err
	}
	return fmt.Errorf("%w\n  if this etcd had nothing but Patroni's state, a new, empty one is enough: %s", err,
		r.commandLine("restore", "--empty"))
}

package keys

import (
	"context"
	"fmt"
	"slices"

	"github.com/requorum/requorum/cmd/requorum/internal/cli"
	"github.com/requorum/requorum/cmd/requorum/internal/wiring"
	"github.com/requorum/requorum/internal/history/decide"
	"github.com/requorum/requorum/internal/history/deletion"
	"github.com/requorum/requorum/internal/history/state"
	"github.com/requorum/requorum/internal/recovery/restorekeys"
	"github.com/requorum/requorum/internal/text/advice"
	"github.com/requorum/requorum/storage/repository"
)

// This file has what restore-keys prints about the states that it chooses without --at.

// noteDefaultStates prints from which states the keys come.
func noteDefaultStates(t *wiring.Target, r restorekeys.Request, writes []restorekeys.Step) {
	if len(r.Ranges) > 0 {
		t.PrintNote("comparing with %s", r.Point)
	}

	for _, m := range r.Missing {
		if !slices.ContainsFunc(writes, func(s restorekeys.Step) bool { return s.Key() == m.Key }) {
			continue // its step shows why it is skipped
		}

		key, origin := state.ShowKey(m.Key), describeOrigin(t, m.Last.Point)
		if m.Last.IsFinal {
			t.PrintNote("%s will get the value that it had before its deletion (%s)", key, origin)
			continue
		}
		t.PrintNote("%s will get its last known value (%s)", key, origin)
		t.PrintNote("warning: no backup shows when it was deleted, so the key can have had a later value")
	}
}

// describeOrigin returns where the value of a missing key comes from. The running cluster has it only in its history.
func describeOrigin(t *wiring.Target, p state.Point) string {
	switch {
	case p.Note != "" || t.IsDetailed():
		return p.String()
	case p.Kind == state.KindCluster:
		return "read from etcd's own history, so no backup is needed"
	default:
		return fmt.Sprintf("its value at revision %d, from the backups", p.Revision)
	}
}

// spellLog returns the command that shows the changes of the cluster.
func spellLog(t *wiring.Target, flags ...advice.Flag) string {
	return t.Spell(advice.Run("log", t.Cluster.Name).With(flags...).Command)
}

// offerCorrection returns the present call for the state ref, in a form that also works after this call.
func offerCorrection(f RestoreKeysFlags, d writeDecision, ref string) advice.Choice {
	const result = "puts the keys back as they were just before the deletion"

	createsOldValues := d.changesCluster() && !f.resets()
	if createsOldValues {
		return advice.Repeat(advice.At(ref), advice.Switch("--overwrite")).
			Noting(result + ", and also resets what clients have changed since")
	}

	return advice.Repeat(advice.At(ref)).Noting(result)
}

// offerBetterState offers the command with the state just before the deletion, if the newest backup is another state.
func offerBetterState(ctx context.Context, t *wiring.Target, finder *state.Finder, repo *repository.Repository,
	r restorekeys.Request, correct func(ref string) advice.Choice) {
	ref, mass, err := r.FindDeletion(ctx, finder, repo)
	if err != nil {
		t.PrintNote("warning: %s", deletion.DescribeUnknown(err))
	}

	switch p := r.Point; {
	case ref == "" && finder.Captured(ctx, p.Revision).Ref(p.Backup) != p.ID:
		t.PrintNote("warning: keys were written after this backup. For their later values, choose a revision for "+
			"--at: %s",
			spellLog(t, advice.Flag{Name: "--since", Value: p.ID}))
	case ref == "", ref == p.ID:
	case mass != nil:
		t.PrintNote("warning: %s; backup %s is not the state just before that", mass, p.ID)
		printInstead(t.App, correct(ref), mass.Acknowledge(decide.Request{Cluster: t.Cluster.Name}))
	default:
		t.PrintNote("warning: backup %s lacks what was written between it and the last deletion of these keys", p.ID)
		printInstead(t.App, correct(ref))
	}
}

// printInstead prints commands that are better than the present one, which continues.
func printInstead(a *cli.App, choices ...advice.Choice) {
	for i, c := range choices {
		choices[i].Command.Line = a.Spell(c.Command)
	}
	if !a.Quiet {
		fmt.Fprint(a.Err, advice.Of(choices...).List("  try"))
	}
}

package restore_test

import (
	"context"
	"errors"
	"path/filepath"
	"slices"
	"testing"

	"github.com/requorum/requorum/internal/etcdtest"
	"github.com/requorum/requorum/restore"
	"github.com/requorum/requorum/restore/hostapi"
)

// A dry run changes nothing, with no Confirm and with one that answers yes.
func TestDryRunChangesNothing(t *testing.T) {
	t.Parallel()
	b := newBed(t, etcdtest.Options{Members: 1})
	b.fill(3)
	b.backup()
	b.run(overHealthy)
	oldDirs := func() []string {
		dirs, _ := filepath.Glob(b.Members()[0].DataDir + ".before-*")
		return dirs
	}
	kept, cluster := oldDirs(), b.clusterID(t)

	shown := 0
	sayYes := func(context.Context, restore.Plan) (bool, error) {
		shown++
		return true, nil
	}
	for _, confirm := range []func(context.Context, restore.Plan) (bool, error){nil, sayYes} {
		r := b.before(hostapi.ActLock, func() { t.Error("a dry run locks a host") }, overHealthy,
			func(o *options) {
				o.DryRun, o.Confirm, o.DiscardWrites, o.PruneUnproven = true, confirm, true, true
			})
		if _, err := r.Run(t.Context()); !errors.Is(err, restore.ErrDeclined) {
			t.Errorf("Run: %v", err)
		}
		if _, err := r.Rollback(t.Context(), ""); !errors.Is(err, restore.ErrDeclined) {
			t.Errorf("Rollback: %v", err)
		}
		if listed, err := r.Prune(t.Context(), "", false); err != nil || len(listed) != 1 {
			t.Errorf("Prune: %v, %v", listed, err)
		}
	}
	if shown != 2 {
		t.Errorf("Confirm got %d plans, want those of Run and Rollback", shown)
	}
	if now := oldDirs(); !slices.Equal(now, kept) || b.clusterID(t) != cluster {
		t.Errorf("the cluster was replaced, or its old dirs %v have become %v", kept, now)
	}
}

func TestDryRunReplacesNoMember(t *testing.T) {
	t.Parallel()
	b := newBed(t, etcdtest.Options{Members: 3})
	b.backup()
	lost := b.Members()[0]
	lost.Kill(t)
	lost.Wipe(t)
	r := b.before(hostapi.ActLock, func() { t.Error("a dry run locks a host") },
		func(o *options) { o.DryRun = true })
	if _, err := r.ReplaceMember(t.Context(), lost.Name); !errors.Is(err, restore.ErrDeclined) {
		t.Errorf("want only the plan: %v", err)
	}
}

func TestDryRunContinuesNoRestore(t *testing.T) {
	t.Parallel()
	b := newBed(t, etcdtest.Options{Members: 1})
	b.fill(3)
	b.backup()
	again := append(b.interruptAt("done:exchange", overHealthy), func(o *options) { o.DryRun = true })
	r := b.before(hostapi.ActLock, func() { t.Error("a dry run locks a host") }, again...)
	if _, err := r.Run(t.Context()); err == nil {
		t.Error("the run was continued")
	}
	if _, err := r.Rollback(t.Context(), ""); !errors.Is(err, restore.ErrDeclined) {
		t.Errorf("want only the plan of the rollback: %v", err)
	}
}

package main

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"github.com/requorum/requorum/internal/history/objects"
	"github.com/requorum/requorum/internal/history/state"
	"github.com/requorum/requorum/internal/recovery/undelete"
	"github.com/requorum/requorum/storage/catalog"
)

type undeleteFlags struct {
	at                        string
	skip                      []string
	yes, dryRun, otherCluster bool
	timeout                   time.Duration
}

func newKubeUndeleteCommand(a *app) *cobra.Command {
	var k kubeCall
	var f undeleteFlags
	cmd := &cobra.Command{
		Use:   "undelete CLUSTER KIND/NAME",
		Short: "Create a deleted object again, with all that was deleted with it",
		Long: `Finds the last state before the deletion began, shows the plan, asks, creates the objects through the API
server of your kubeconfig, and waits until the workloads are ready. Objects that exist stay as they are.
Exit code 3 means that some are not back or not ready: the same command continues.`,
	}
	k.define(a, cmd, func(ctx context.Context) error { return k.undelete(ctx, f) }, "CLUSTER", "KIND/NAME")
	flags := cmd.Flags()
	flags.StringVar(&f.at, "at", "", "`REVISION`, moment or ID of a backup (default just before the deletion)")
	flags.StringArrayVar(&f.skip, "skip", nil, "do not create `KIND[/NAME]`; may be repeated")
	flags.BoolVarP(&f.yes, "yes", "y", false, "do not ask")
	flags.BoolVar(&f.dryRun, "dry-run", false, "only show the plan")
	flags.BoolVar(&f.otherCluster, "other-cluster", false, "allow the API server of another cluster")
	flags.DurationVar(&f.timeout, "timeout", 5*time.Minute, "`DURATION` to wait for the workloads")
	return cmd
}

func (k *kubeCall) undelete(ctx context.Context, f undeleteFlags) error {
	if !f.yes && !f.dryRun && !isTerminal(k.in) {
		return needsYes("there is no terminal to ask on, so give --yes; --dry-run shows the plan")
	}
	plan, err := k.planUndelete(ctx, f)
	if err != nil {
		return err
	}
	out := k.prose(k.out)
	if k.json() {
		out = k.prose(k.err)
	}
	plan.Show(out)
	if !f.yes && !f.dryRun && plan.Writes() > 0 {
		if confirmed, err := k.askName(ctx); err != nil || !confirmed {
			return errors.Join(err, errors.New("not confirmed: nothing was created"))
		}
	}
	if f.dryRun {
		fmt.Fprintf(out, "This would write %s.\n", catalog.Count(plan.Writes(), "object"))
	} else if err = plan.Apply(ctx); err == nil {
		waits := func(what string) { k.printNote("waiting up to %s for %s", f.timeout, what) }
		if err = plan.Await(ctx, f.timeout, waits); err == nil {
			err = plan.Report(out)
		}
	}
	if k.json() && ctx.Err() == nil {
		return k.printResult(map[string]any{"ok": err == nil, "dry_run": f.dryRun, "state": pointJSON(plan.Point),
			"objects": plan.Steps, "warnings": plan.Doubts}, err)
	}
	return err
}

func (k *kubeCall) planUndelete(ctx context.Context, f undeleteFlags) (*undelete.Plan, error) {
	api, err := k.login.Connect()
	if err != nil {
		return nil, err
	}
	past, err := k.findPast(ctx, f.at)
	if err == nil && !f.otherCluster {
		err = undelete.RefuseForeign(ctx, k.reader, api, past)
	}
	if err != nil {
		return nil, err
	}
	k.printNote("%s", past.Point)
	skip := make([]objects.Query, len(f.skip))
	for i, word := range f.skip {
		if skip[i], err = k.query(ctx, []string{word}, past.Point); err != nil {
			return nil, err
		}
		skip[i].Namespace = ""
	}
	if !f.dryRun {
		waits := func() { k.printNote("waiting until the deletion of %s has ended", past.Root.ID) }
		if err := undelete.AwaitGone(ctx, api, past.Root, f.timeout, waits); err != nil {
			return nil, err
		}
	}
	past.Cluster = k.cluster.Name
	return undelete.NewPlan(ctx, k.reader, api, past, skip)
}

func (k *kubeCall) findPast(ctx context.Context, at string) (past undelete.Past, err error) {
	var points []state.Point
	if at != "" {
		p, err := k.resolve(ctx, k.reader.Finder, state.Request{At: at, Writes: true})
		if err != nil {
			return past, err
		}
		points = append(points, p)
	}
	q, err := k.query(ctx, k.words, points...)
	switch {
	case err != nil:
		return past, err
	case q.Name == "" || len(q.Kinds) != 1:
		return past, usage("expected one KIND/NAME; namespace/NAME with --at brings back all that a namespace lacks")
	case at != "":
		return undelete.At(ctx, k.reader, q, points[0])
	}
	return undelete.Find(ctx, k.reader, q)
}

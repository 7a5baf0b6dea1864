package keys

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/requorum/requorum/cmd/requorum/internal/cli"
	"github.com/requorum/requorum/cmd/requorum/internal/wiring"
	"github.com/requorum/requorum/internal/archive"
	"github.com/requorum/requorum/internal/history"
	"github.com/requorum/requorum/internal/kube"
	"github.com/requorum/requorum/internal/message"
	"github.com/requorum/requorum/repair/undelete"
	"github.com/requorum/requorum/storage/catalog"
)

type undeleteFlags struct {
	at                        string
	skip                      []string
	yes, dryRun, otherCluster bool
	overwrite                 bool
	timeout                   time.Duration
}

func newKubeUndeleteCommand(env *wiring.Env) *cobra.Command {
	var k kubeCall
	var f undeleteFlags
	cmd := &cobra.Command{
		Use:        "undelete [CLUSTER] KIND/NAME",
		SuggestFor: []string{"undelete"},
		Short:      "Create a deleted object again, with all that was deleted with it",
		Long: `Finds the last state before the deletion began, shows the plan, asks, creates the objects through the API
server of your kubeconfig, and waits until the workloads are ready. release/NAME undoes helm uninstall.
Objects that exist stay as they are. --overwrite puts changed ones back: it shows the difference, saves
their present version for 30 days, and prints the command that undoes it. Exit code 3 means that some
objects are not back as asked for, or not ready.`,
		Example: `  requorum kube undelete namespace/shop
  requorum kube undelete release/web -n shop
  requorum kube undelete configmap/conf -n shop --overwrite`,
	}
	k.define(env, cmd, func(ctx context.Context) error { return k.undelete(ctx, f) }, "CLUSTER")
	checkArgs := cmd.Args
	cmd.Args = func(cmd *cobra.Command, args []string) error {
		switch {
		case len(args) == 1 && !cmd.Flag("undo").Changed:
			return env.MissingArgument(cmd, "KIND/NAME")
		case k.undo != "" && (len(args) > 1 || f.at != ""):
			return message.Usage("--undo puts back all that was saved: without KIND/NAME and --at")
		}
		return checkArgs(cmd, args)
	}
	flags := cmd.Flags()
	flags.StringVar(&f.at, "at", "", "`REVISION`, moment or ID of a backup (default just before the deletion)")
	flags.StringArrayVar(&f.skip, "skip", nil, "do not write `KIND[/NAME]`; may be repeated")
	flags.BoolVar(&f.overwrite, "overwrite", false, "also put changed objects back as they were")
	flags.StringVar(&k.undo, "undo", "", "undo the --overwrite that saved its objects under this `ID`")
	k.addShowSecrets(cmd)
	flags.BoolVarP(&f.yes, "yes", "y", false, "do not ask")
	cli.AddPlan(cmd, &f.dryRun, "only show the plan")
	flags.BoolVar(&f.otherCluster, "other-cluster", false, "allow the API server of another cluster")
	cli.DurationVar(flags, &f.timeout, "timeout", 5*time.Minute, "`DURATION` to wait for the workloads")
	return cmd
}

func (k *kubeCall) undelete(ctx context.Context, f undeleteFlags) error {
	if !f.yes && !f.dryRun && !cli.IsTerminal(k.In) {
		return message.NeedsYes("there is no terminal to ask on, so give --yes; --plan shows it")
	}
	plan, err := k.planUndelete(ctx, f)
	if err != nil {
		return err
	}
	out := k.Out
	if k.JSON() {
		out = k.Err
	}
	plan.Show(k.Prose(out))
	plan.ShowDifferences(out)
	if !f.yes && !f.dryRun && plan.Writes() > 0 {
		if confirmed, err := k.AskName(ctx); err != nil || !confirmed {
			return errors.Join(err, errors.New("not confirmed: nothing was written"))
		}
	}
	result := map[string]any{"dry_run": f.dryRun, "state": wiring.PointJSON(plan.Point), "objects": plan.Steps,
		"warnings": plan.Doubts}
	if f.dryRun {
		fmt.Fprintf(out, "This would write %s.\n", catalog.Count(plan.Writes(), "object"))
	} else {
		saved, saveErr := plan.Save(ctx, k.reader, k.places)
		if saveErr != nil {
			return fmt.Errorf("nothing was written, because the present objects cannot be saved first: %w", saveErr)
		}
		if saved != "" { // before the writes, so that no interruption hides it
			undo := k.undoCommand(saved)
			result["saved"], result["undo"] = saved, undo
			fmt.Fprintf(out, "To undo the overwrite:\n  %s\n", undo)
		}
		err = k.applyUndelete(ctx, plan, f.timeout, k.Prose(out))
	}
	if offer := plan.Offer(); offer != nil && err == nil {
		printInstead(k.App, offer.Choices...)
	} else if offer != nil {
		err = &message.Error{Err: err, Offer: offer}
	}
	if result["ok"] = err == nil; k.JSON() && ctx.Err() == nil {
		return k.PrintResult(result, err)
	}
	return err
}

func (k *kubeCall) applyUndelete(ctx context.Context, plan *undelete.Plan, timeout time.Duration, out io.Writer) error {
	if err := plan.Apply(ctx); err != nil {
		return err
	}
	waits := func(what string) { k.PrintNote("waiting up to %s for %s", timeout, what) }
	if err := plan.Await(ctx, timeout, waits); err != nil {
		return err
	}
	return plan.Report(out)
}

// undoCommand returns the command that puts saved objects back.
func (k *kubeCall) undoCommand(id string) string {
	undo := message.Run("kube undelete", k.Settings.Name).With(message.Flag{Name: "--undo", Value: id}).
		With(k.accessFlags()...)
	if k.Settings.CannotSign() { // so the saved objects have no signature
		undo = undo.With(message.Switch(archive.UnsignedFlag))
	}
	return k.Spell(undo.Command)
}

// accessFlags returns the given flags that another undelete needs for the same stores and API server.
func (k *kubeCall) accessFlags() (flags []message.Flag) {
	kept := []string{"store", "path", "identity-file", "signer", "allow-unsigned", "spool-dir", "allow-tmpfs-spool",
		"etcd-prefix", "encryption-config", "kubeconfig", "context", "other-cluster", "timeout", "yes"}
	k.Flags.Visit(func(f *pflag.Flag) {
		if slices.Contains(kept, f.Name) {
			flags = append(flags, cli.FlagsOf("--"+f.Name, f)...)
		}
	})
	return flags
}

func (k *kubeCall) planUndelete(ctx context.Context, f undeleteFlags) (*undelete.Plan, error) {
	api, err := k.login.Connect()
	if err != nil {
		return nil, err
	}
	past, err := k.findPast(ctx, f)
	if err == nil && !f.otherCluster {
		err = undelete.RefuseForeign(ctx, k.reader, api, past)
	}
	if err != nil {
		return nil, err
	}
	k.PrintNote("%s", past.Point)
	skip := make([]undelete.Query, len(f.skip))
	for i, word := range f.skip {
		if skip[i], err = k.query(ctx, []string{word}, past.Point); err != nil {
			return nil, err
		}
		skip[i].Namespace = ""
	}
	if !f.dryRun {
		waits := func(obstacle string) {
			if obstacle == "" {
				k.PrintNote("waiting until the deletion of %s has ended", past.Root.ObjectID)
			} else {
				k.PrintNote("the deletion of %s cannot end: %s", past.Root.ObjectID, obstacle)
			}
		}
		if err := undelete.AwaitGone(ctx, api, past.Root, f.timeout, waits); err != nil {
			return nil, err
		}
	}
	past.Cluster = k.Settings.Name
	return undelete.NewPlan(ctx, k.reader, api, past,
		undelete.Options{Skip: skip, Overwrite: f.overwrite || k.undo != "", Form: k.form, Access: k.accessFlags()})
}

// findPast returns what the arguments name, in the state from which it returns.
func (k *kubeCall) findPast(ctx context.Context, f undeleteFlags) (past undelete.Past, err error) {
	var points []history.Point
	if at := cmp.Or(k.undo, f.at); at != "" {
		p, err := k.Resolve(ctx, k.reader.Finder, history.Request{At: at, Writes: true})
		if err != nil {
			return past, err
		}
		points = append(points, p)
	}
	if k.undo != "" {
		return undelete.Saved(ctx, k.reader, points[0])
	}
	find := func(t undelete.Target) (undelete.Past, error) {
		if f.at != "" {
			return undelete.At(ctx, k.reader, t, points[0])
		}
		return undelete.Find(ctx, k.reader, t)
	}
	var noRelease error
	if name, ok := strings.CutPrefix(strings.Join(k.words, "/"), "release/"); ok && name != "" {
		scope, err := k.query(ctx, nil)
		if err != nil {
			return past, err
		}
		past, noRelease = find(undelete.ReleaseTarget(kube.Release{Namespace: scope.Namespace, Name: name}))
		if !errors.Is(noRelease, catalog.ErrNothingToRestore) { // otherwise, a custom kind can have this name
			return past, noRelease
		}
	}
	q, err := k.query(ctx, k.words, points...)
	switch {
	case err != nil:
		return past, cmp.Or(noRelease, err)
	case q.Name == "" || len(q.Kinds) != 1:
		return past, message.Usage("expected one KIND/NAME; namespace/NAME with --at brings back all that a namespace lacks")
	}
	return find(undelete.Target{Query: q, OrChange: f.overwrite})
}

// printInstead prints commands that are better than the present one, which continues.
func printInstead(a *cli.App, choices ...message.Choice) {
	for i, c := range choices {
		choices[i].Command.Line = a.Spell(c.Command)
	}
	if !a.Quiet {
		fmt.Fprint(a.Err, message.Of(choices...).List("  try"))
	}
}

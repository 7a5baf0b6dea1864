package keys

import (
	"context"
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/requorum/requorum/cmd/requorum/internal/cli"
	"github.com/requorum/requorum/cmd/requorum/internal/wiring"
	"github.com/requorum/requorum/internal/archive"
	"github.com/requorum/requorum/internal/message"
	"github.com/requorum/requorum/repair/undelete"
	"github.com/requorum/requorum/storage/catalog"
)

func newKubeUndeleteCommand(env *wiring.Env) *cobra.Command {
	var k kubeCall
	var r undelete.ObjectsRequest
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
	k.define(env, cmd, func(ctx context.Context) error { return k.undelete(ctx, r) }, "CLUSTER")
	checkArgs := cmd.Args
	cmd.Args = func(cmd *cobra.Command, args []string) error {
		switch {
		case len(args) == 1 && !cmd.Flag("undo").Changed:
			return env.MissingArgument(cmd, "KIND/NAME")
		case k.source.Undo != "" && (len(args) > 1 || r.At != ""):
			return message.Usage("--undo puts back all that was saved: without KIND/NAME and --at")
		}
		return checkArgs(cmd, args)
	}
	flags := cmd.Flags()
	flags.StringVar(&r.At, "at", "", "`REVISION`, moment or ID of a backup (default just before the deletion)")
	flags.StringArrayVar(&r.Skip, "skip", nil, "do not write `KIND[/NAME]`; may be repeated")
	flags.BoolVar(&r.Overwrite, "overwrite", false, "also put changed objects back as they were")
	flags.StringVar(&k.source.Undo, "undo", "", "undo the --overwrite that saved its objects under this `ID`")
	k.addShowSecrets(cmd)
	flags.BoolVarP(&r.Yes, "yes", "y", false, "do not ask")
	cli.AddPlan(cmd, &r.DryRun, "only show the plan")
	flags.BoolVar(&r.OtherCluster, "other-cluster", false, "allow the API server of another cluster")
	cli.DurationVar(flags, &r.Timeout, "timeout", 5*time.Minute, "`DURATION` to wait for the workloads")
	return cmd
}

func (k *kubeCall) undelete(ctx context.Context, r undelete.ObjectsRequest) error {
	if !r.Yes && !r.DryRun && !cli.IsTerminal(k.In) {
		return message.NeedsYes("there is no terminal to ask on, so give --yes; --plan shows it")
	}
	t := &undeleteTerminal{call: k, out: k.Out}
	if k.JSON() {
		t.out = k.Err
	}
	r.Selector, r.Form, r.Access = k.selector, k.form, k.accessFlags()
	plan, err := undelete.RestoreObjects(ctx, k.reader, r, t)
	if plan == nil {
		return err
	}

	if r.DryRun {
		fmt.Fprintf(t.out, "This would write %s.\n", catalog.Count(plan.Writes(), "object"))
	}
	if offer := plan.Offer(); offer != nil && err == nil {
		printInstead(k.App, offer.Choices...)
	} else if offer != nil {
		err = &message.Error{Err: err, Offer: offer}
	}
	if !k.JSON() || ctx.Err() != nil {
		return err
	}
	result := map[string]any{"dry_run": r.DryRun, "state": wiring.PointJSON(plan.Point), "objects": plan.Steps,
		"warnings": plan.Warnings, "ok": err == nil}
	if t.saved != "" {
		result["saved"], result["undo"] = t.saved, k.undoCommand(t.saved)
	}
	return k.PrintResult(result, err)
}

// undeleteTerminal is the [undelete.ObjectsOperator] of the command.
type undeleteTerminal struct {
	call  *kubeCall
	out   io.Writer // for text
	saved string    // the ID of the safety copy, once there is one
}

func (t *undeleteTerminal) ShowPlan(plan *undelete.Plan) {
	plan.Show(t.Output())
	plan.ShowDifferences(t.out)
}

func (t *undeleteTerminal) Confirm(ctx context.Context) (bool, error) {
	return t.call.AskName(ctx, t.call.cluster.Settings.Name)
}

func (t *undeleteTerminal) ShowSaved(id string) {
	t.saved = id
	fmt.Fprintf(t.out, "To undo the overwrite:\n  %s\n", t.call.undoCommand(id))
}

func (t *undeleteTerminal) Output() io.Writer { return t.call.Prose(t.out) }

// undoCommand returns the command that puts saved objects back.
func (k *kubeCall) undoCommand(id string) string {
	undo := message.Run("kube undelete", k.cluster.Settings.Name).With(message.Flag{Name: "--undo", Value: id}).
		With(k.accessFlags()...)
	if k.cluster.Settings.CannotSign() { // so the saved objects have no signature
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

// printInstead prints commands that are better than the present one, which continues.
func printInstead(a *cli.App, choices ...message.Choice) {
	for i, c := range choices {
		choices[i].Command.Line = a.Spell(c.Command)
	}
	if !a.Quiet {
		fmt.Fprint(a.Err, message.Of(choices...).List("  try"))
	}
}

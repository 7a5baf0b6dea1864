package keys

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"github.com/requorum/requorum/cluster/states"
	"github.com/requorum/requorum/cmd/requorum/internal/wiring"
	"github.com/requorum/requorum/repair/undelete"
)

type kubeLogFlags struct {
	period states.Period
	all    bool
}

func newKubeLogCommand(env *wiring.Env) *cobra.Command {
	var k kubeCall
	var f kubeLogFlags
	cmd := &cobra.Command{
		Use:   "log [CLUSTER] [KIND[/NAME]]",
		Short: "What was created, changed and deleted, and when",
		Long: `Prints the changes of objects in all namespaces, or in that of -n. It needs no API server. A change
happened between the two times that are shown. "deleting" is the beginning of a deletion.`,
	}
	k.define(env, cmd, func(ctx context.Context) error { return k.printLog(ctx, f) }, "CLUSTER")
	cmd.Flags().StringVar(&f.period.Since, "since", "1h", "`REVISION`, moment, duration, or ID of a backup")
	cmd.Flags().StringVar(&f.period.Until, "until", "", "`REVISION`, moment or ID of a backup (default now)")
	cmd.Flags().BoolVar(&f.all, "all", false, "also events, leases, and changes of the status alone")
	k.addSelectors(cmd)
	return cmd
}

func (k *kubeCall) printLog(ctx context.Context, f kubeLogFlags) error {
	k.selector.AllNamespaces = k.selector.AllNamespaces || k.selector.Namespace == ""
	q, err := k.reader.NewQuery(ctx, k.selector)
	if err != nil {
		return err
	}
	parts, err := states.FindParts(ctx, k.cluster, k.reader.Finder, f.period)
	if err != nil {
		return err
	}
	each := func(do func(undelete.ObjectChange) error) error {
		isWanted := func(id undelete.ObjectID) bool { return f.all || q.Kinds != nil || !id.IsNoise() }
		for c, err := range k.reader.Changes(ctx, parts, q, isWanted) {
			if err == nil && (f.all || c.What != undelete.StatusChanged) {
				err = do(c)
			}
			if err != nil {
				return err
			}
		}
		return nil
	}
	if k.JSON() {
		return streamJSON(k.App, map[string]any{"gaps": gapsOf(parts)}, "changes", func(add func(any) error) error {
			return each(func(c undelete.ObjectChange) error {
				return add(objectChange{c.Revision, c.After, c.Before, c.What, c.Kind(), c.Namespace, c.Name})
			})
		})
	}
	warnOfGaps(k.App, parts)
	const columns = "%-10v  %s  %-8s  %s\n"
	w, times := k.data(), newTimeColumn(k.App)
	fmt.Fprintf(w, columns, "REVISION", times.header(), "CHANGE", "OBJECT")
	return cmp.Or(each(func(c undelete.ObjectChange) error {
		_, err := fmt.Fprintf(w, columns, c.Revision, times.next(c.After, c.Before), c.What, c.String())
		return err
	}), w.Flush())
}

// objectChange is an [undelete.ObjectChange] in JSON.
type objectChange struct {
	Revision  int64     `json:"revision"`
	After     time.Time `json:"after,omitzero"`
	Before    time.Time `json:"before,omitzero"`
	Change    string    `json:"change"`
	Kind      string    `json:"kind"`
	Namespace string    `json:"namespace,omitempty"`
	Name      string    `json:"name"`
}

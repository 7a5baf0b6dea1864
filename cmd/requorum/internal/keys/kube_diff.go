package keys

import (
	"cmp"
	"context"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/requorum/requorum/cmd/requorum/internal/wiring"
	"github.com/requorum/requorum/internal/history"
	"github.com/requorum/requorum/repair/undelete"
	"github.com/requorum/requorum/storage/catalog"
)

func newKubeDiffCommand(env *wiring.Env) *cobra.Command {
	var k kubeCall
	var at, to string
	cmd := &cobra.Command{
		Use:   "diff [CLUSTER] KIND[/NAME]",
		Short: "How objects have changed, as a diff of their YAML",
		Long:  `Compares objects at --at with those in the running etcd, or at --to. It needs no API server.`,
	}
	k.define(env, cmd, func(ctx context.Context) error { return k.printDiff(ctx, at, to) }, "CLUSTER", "KIND")
	wiring.AddAt(cmd, &at)
	cmd.Flags().StringVar(&to, "to", "now", "`REVISION`, moment, ID of a backup, or latest")
	k.addSelectors(cmd)
	k.addForm(cmd)
	return cmd
}

func (k *kubeCall) printDiff(ctx context.Context, at, to string) error {
	from, err := k.reader.PointAt(ctx, at)
	if err != nil {
		return err
	}
	later, err := k.reader.PointAt(ctx, to)
	if err != nil {
		return err
	}
	history.ShareSource(&from, &later)
	q, err := k.reader.NewQuery(ctx, k.selector, from, later)
	if err != nil {
		return err
	}
	head, count := map[string]any{"from": noteSide(k.App, "from", from), "to": noteSide(k.App, "to", later)}, 0
	each := func(do func(undelete.ObjectDiff) error) error {
		for d, err := range k.reader.Diff(ctx, from, later, q, k.form) {
			if count++; d.Unread != nil {
				k.skip(d.ObjectID, d.Unread)
			} else if err == nil {
				err = do(d)
			}
			if err != nil {
				return err
			}
		}
		return nil
	}
	if k.JSON() {
		return streamJSON(k.App, head, "differences", func(add func(any) error) error {
			return each(func(d undelete.ObjectDiff) error {
				return add(map[string]string{"kind": d.Kind(), "namespace": d.Namespace, "name": d.Name, "diff": d.Text})
			})
		})
	}
	w := k.data()
	err = cmp.Or(each(func(d undelete.ObjectDiff) error {
		_, err := w.WriteString(d.Text)
		return err
	}), w.Flush())
	if err != nil || count > 0 {
		return err
	}
	if s, err := k.reader.Get(ctx, from, q); err != nil || s.Revision == 0 {
		return cmp.Or(err, fmt.Errorf("%w: neither state has a %s", catalog.ErrNothingToRestore, q))
	}
	k.PrintNote("no differences")
	return nil
}

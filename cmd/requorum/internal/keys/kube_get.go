package keys

import (
	"bufio"
	"cmp"
	"context"
	"fmt"
	"iter"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"github.com/requorum/requorum/cmd/requorum/internal/cli"
	"github.com/requorum/requorum/cmd/requorum/internal/wiring"
	"github.com/requorum/requorum/internal/kubeapi"
	"github.com/requorum/requorum/internal/message"
	"github.com/requorum/requorum/repair/undelete"
	"github.com/requorum/requorum/storage/catalog"
)

func newKubeGetCommand(env *wiring.Env) *cobra.Command {
	var k kubeCall
	var at string
	cmd := &cobra.Command{
		Use:   "get [CLUSTER] KIND[/NAME]",
		Short: "Objects as they were",
		Long: `Prints a table, or with -o yaml or -o json what kubectl get printed at --at. It needs no API server.
Objects that cannot be decrypted or decoded are named, and give exit code 3.`,
		Annotations: map[string]string{cli.MoreOutputs: "yaml name wide"},
	}
	k.define(env, cmd, func(ctx context.Context) error { return k.get(ctx, at) }, "CLUSTER", "KIND")
	wiring.AddAt(cmd, &at)
	k.addSelectors(cmd)
	k.addForm(cmd)
	return cmd
}

func (k *kubeCall) get(ctx context.Context, at string) error {
	p, err := k.reader.PointAt(ctx, at)
	if err != nil {
		return err
	}
	k.PrintNote("%s", p)
	q, err := k.reader.NewQuery(ctx, k.selector, p)
	if err != nil {
		return err
	}
	found := 0
	var readErr error
	all := func(yield func(undelete.ObjectVersion) bool) {
		for s, err := range k.reader.List(ctx, p, q) {
			if found, readErr = found+1, err; err != nil || !yield(s) {
				return
			}
		}
	}
	if k.JSON() || k.Output == "yaml" || k.form.Clean {
		err = k.printObjects(all, q)
	} else {
		err = k.printNames(all, q)
	}
	if err = cmp.Or(readErr, err); err != nil || found > 0 {
		return err
	}
	missing := fmt.Sprintf("there is no %s at revision %d, below %s; %s shows deletions", q,
		p.Revision, k.reader.Prefix, k.Mention("kube log"))
	if q.Name != "" {
		return fmt.Errorf("%w: %s", catalog.ErrNothingToRestore, missing)
	}
	k.PrintNote("%s", missing)
	return nil
}

func (k *kubeCall) printNames(all iter.Seq[undelete.ObjectVersion], q undelete.Query) error {
	w := k.data()
	table := objectTable{w: w, hasNamespaces: k.selector.AllNamespaces}
	for s := range all {
		row := [4]string{message.SafeLine(s.Namespace), message.SafeLine(s.Name), cli.TimeOrDash(s.Created),
			strconv.FormatInt(s.Revision, 10)}
		if len(q.Kinds) > 1 || k.Output == "name" {
			row[1] = message.SafeLine(s.Ref())
		}
		if s.Terminating {
			row[3] += "  Terminating"
		}
		switch {
		case s.Unread != nil:
			k.skip(s.ObjectID, s.Unread)
		case k.Output == "name":
			fmt.Fprintln(w, row[1])
		default:
			table.add(row)
		}
	}
	table.flush()
	return w.Flush()
}

// tableRows is the number of rows that an objectTable aligns at once.
const tableRows = 10_000

// An objectTable prints rows in parts, as kubectl does. A later part can have wider columns. An empty table has no
// heading.
type objectTable struct {
	w             *bufio.Writer
	hasNamespaces bool

	rows   [][4]string // that are not printed yet
	widths [2]int      // of namespaces and names; 0 before the heading
}

func (t *objectTable) add(row [4]string) {
	if t.widths[0] == 0 {
		t.keep([4]string{"NAMESPACE", "NAME", "CREATED", "REVISION"})
	}
	if t.keep(row); len(t.rows) >= tableRows {
		t.flush()
	}
}

func (t *objectTable) keep(row [4]string) {
	t.rows, t.widths = append(t.rows, row), [2]int{max(t.widths[0], len(row[0])), max(t.widths[1], len(row[1]))}
}

// flush writes the rows to w, which keeps its error.
func (t *objectTable) flush() {
	for _, row := range t.rows {
		if t.hasNamespaces {
			fmt.Fprintf(t.w, "%-*s  ", t.widths[0], row[0])
		}
		fmt.Fprintf(t.w, "%-*s  %-20s  %s\n", t.widths[1], row[1], row[2], row[3])
	}
	t.rows = t.rows[:0]
}

// printObjects prints one object, or a List whose items it does not keep in memory.
func (k *kubeCall) printObjects(all iter.Seq[undelete.ObjectVersion], q undelete.Query) error {
	each := func(add func(any) error) error {
		for s := range all {
			if o, err := k.form.Show(s); err != nil {
				k.skip(s.ObjectID, err)
			} else if err := add(o); err != nil {
				return err
			}
		}
		return nil
	}
	isOne := q.Name != "" && len(q.Kinds) == 1 && !k.selector.AllNamespaces
	if k.JSON() && isOne {
		return each(k.PrintJSON)
	} else if k.JSON() {
		return streamJSON(k.App, map[string]string{"apiVersion": "v1", "kind": "List"}, "items", each)
	}
	w, head := k.data(), "apiVersion: v1\nitems:"
	err := each(func(item any) error {
		o := item.(kubeapi.Object)
		if !isOne { // at its indentation, because long texts are folded
			o = kubeapi.Object{"items": []any{o}}
		}
		text, err := o.YAML()
		if !isOne {
			text, head = head+strings.TrimSuffix(strings.TrimPrefix(text, "items:"), "\n"), ""
		}
		_, writeErr := w.WriteString(text)
		return cmp.Or(err, writeErr)
	})
	if head != "" {
		head += " []"
	}
	if !isOne {
		fmt.Fprint(w, head, "\nkind: List\nmetadata:\n  resourceVersion: \"\"\n")
	}
	return cmp.Or(err, w.Flush())
}

// Package keys has the commands that read past keys and put single ones back: get, log, diff, open, restore-keys and
// kube.
package keys

import (
	"bufio"
	"context"
	"errors"
	"iter"

	"github.com/spf13/cobra"

	"github.com/requorum/requorum/cmd/requorum/internal/cli"
	"github.com/requorum/requorum/cmd/requorum/internal/wiring"
	"github.com/requorum/requorum/internal/dbfile"
	"github.com/requorum/requorum/internal/history"
	"github.com/requorum/requorum/internal/message"
	"github.com/requorum/requorum/storage/catalog"
)

type getFlags struct {
	from      wiring.SourceFlags
	at        string
	prefix    bool
	keysOnly  bool
	valueOnly bool
}

func NewGetCommand(env *wiring.Env) *cobra.Command {
	var f getFlags
	cmd := &cobra.Command{
		Use:   "get [CLUSTER] KEY",
		Short: "Keys and values as they were, from a backup",
		Long: `Prints a key and its value as etcdctl get does, from the newest backup or as they were at --at. A
backup contains every revision since the last compaction. For a moment, it is the last revision that is
known before it. If this revision is compacted, the next backup has the keys that did not change.
Metadata is in -o json.`,
		Args: env.ExactArgs("CLUSTER", "KEY"),
		RunE: func(cmd *cobra.Command, args []string) error { return runGet(cmd.Context(), env, f, args[0], args[1]) },
	}
	flags := cmd.Flags()
	wiring.AddAt(cmd, &f.at)
	flags.BoolVar(&f.prefix, "prefix", false, "all keys that begin with KEY")
	flags.BoolVar(&f.keysOnly, "keys-only", false, "no values")
	flags.BoolVar(&f.valueOnly, "print-value-only", false,
		"only the value, for one key without a line break at its end")
	f.from.AddFile(cmd)
	f.from.AddStores(cmd)
	f.from.AddIdentity(cmd)
	f.from.AddSpool(cmd)
	return cmd
}

func runGet(ctx context.Context, env *wiring.Env, f getFlags, name, key string) error {
	if f.keysOnly && f.valueOnly {
		return message.Usage("either --keys-only or --print-value-only")
	}
	if f.at == "0" { // as for etcdctl
		f.at = ""
	}
	if key == "" && !f.prefix {
		return message.Usage("KEY is empty: for all keys, add --prefix")
	}
	t, err := env.TargetToRead(&f.from, name)
	if err != nil {
		return err
	}
	finder, err := t.Finder(ctx)
	if err != nil {
		return err
	}
	defer finder.Close()
	selected := dbfile.OneKey(key)
	if f.prefix {
		selected = dbfile.WithPrefix(key)
	}
	point, err := t.Resolve(ctx, finder, history.Request{At: f.at})
	if errors.Is(err, catalog.ErrNothingToRestore) {
		if done, gapErr := getInGap(ctx, env.App, f, finder, nil, selected); done {
			return gapErr
		}
	}
	if err != nil {
		return err
	}
	env.PrintNote("%s", point)
	if done, err := getInGap(ctx, env.App, f, finder, &point, selected); done {
		return err
	}
	keys, err := history.Keys(ctx, finder, point, selected)
	if err != nil {
		return err
	}
	if env.JSON() {
		return getJSON(env.App, f, getHead(point), keys)
	}
	if count, err := printKeys(env.App, f, keys); err != nil || count > 0 {
		return err
	}
	last, err := finder.LastChangeOf(ctx, point, selected)
	if last.Deleted {
		env.PrintNote("%s was deleted at revision %d; to see it before that, add --at %d", message.SafeLine(last.Key),
			last.ModRevision, last.ModRevision-1)
	} else if err == nil {
		env.PrintNote("there is no key %s", message.SafeLine(key))
	}
	return err
}

// getInGap prints the keys at a revision that was compacted before the next backup, and notes which are not exact.
// point is the last state before it, or nil. done is false if no later backup adds anything to this state.
func getInGap(ctx context.Context, a *cli.App, f getFlags, finder *history.Finder, point *history.Point,
	selected dbfile.KeyRange) (done bool, err error) {
	revision, next, err := finder.After(ctx, f.at, point)
	if revision == 0 {
		return err != nil, err
	}
	a.PrintNote("revision %d is compacted: keys that did not change until revision %d are exact, from backup %s; "+
		"keys that are in no backup are missing", revision, next.Revision, next.ID)
	later, err := history.Keys(ctx, finder, next, selected)
	var earlier iter.Seq2[history.Key, error] = func(func(history.Key, error) bool) {}
	if err == nil && point != nil {
		earlier, err = history.Keys(ctx, finder, *point, selected)
	}
	if err != nil {
		return true, err
	}
	unknown := func(key string) { a.PrintNote("%s existed, but no backup has its value", message.SafeLine(key)) }
	keys := func(yield func(history.Key, error) bool) {
		for k, err := range history.KeysBetween(revision, earlier, later, unknown) {
			if k.Uncertain && !a.JSON() {
				a.PrintNote("%s is uncertain: this is its value at revision %d, from backup %s", message.SafeLine(k.Key),
					point.Revision, point.ID)
			}
			if !yield(k, err) {
				return
			}
		}
	}
	if a.JSON() {
		head := getHead(next)
		head["revision"], head["compacted"], head["exact"] = revision, true, false
		return true, getJSON(a, f, head, keys)
	}
	_, err = printKeys(a, f, keys)
	return true, err
}

// getHead returns the fields that precede the keys in JSON.
func getHead(point history.Point) map[string]any {
	head := wiring.PointJSON(point)
	head["backup_time"] = point.Backup.Time
	return head
}

func getJSON(a *cli.App, f getFlags, head map[string]any, keys iter.Seq2[history.Key, error]) error {
	return streamJSON(a, head, "keys", func(add func(any) error) error {
		for k, err := range keys {
			if err != nil {
				return err
			}
			out := newKeyJSON(k.Version)
			out.Uncertain = k.Uncertain
			if !f.keysOnly {
				value, err := k.Value()
				if err != nil {
					return err
				}
				out.setValue(value)
			}
			if err := add(out); err != nil {
				return err
			}
		}
		return nil
	})
}

// printKeys prints keys and values as etcdctl does. On a terminal, it replaces control characters.
func printKeys(a *cli.App, f getFlags, keys iter.Seq2[history.Key, error]) (count int, err error) {
	w := bufio.NewWriter(message.RawWriter(a.Out))
	terminal := cli.IsTerminal(message.RawWriter(a.Out))
	print := func(text, end string, clean func(string) string) {
		if terminal {
			text, end = clean(text), "\n"
		}
		_, _ = w.WriteString(text + end) // Flush returns the error
	}
	for k, err := range keys {
		if err != nil {
			return count, err
		}
		count++
		if !f.valueOnly {
			print(k.Key, "\n", message.SafeLine)
		}
		if f.keysOnly {
			continue
		}
		value, err := k.Value()
		if err != nil {
			return count, err
		}
		end := "\n"
		if f.valueOnly && !f.prefix {
			end = ""
		}
		print(string(value), end, message.SafeText)
	}
	return count, w.Flush()
}

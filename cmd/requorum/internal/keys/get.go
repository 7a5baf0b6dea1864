// Package keys has the commands that read past keys and put single ones back: get, log, diff, open, restore-keys and
// kube.
package keys

import (
	"bufio"
	"context"
	"iter"

	"github.com/spf13/cobra"

	"github.com/requorum/requorum/cluster/states"
	"github.com/requorum/requorum/cmd/requorum/internal/cli"
	"github.com/requorum/requorum/cmd/requorum/internal/wiring"
	"github.com/requorum/requorum/internal/dbfile"
	"github.com/requorum/requorum/internal/history"
	"github.com/requorum/requorum/internal/message"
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
	c, err := env.ClusterToRead(&f.from, name)
	if err != nil {
		return err
	}
	selected := dbfile.OneKey(key)
	if f.prefix {
		selected = dbfile.WithPrefix(key)
	}
	keys, err := states.Get(ctx, c, states.GetRequest{Keys: selected, At: f.at})
	if err != nil {
		return err
	}
	defer keys.Close()

	if env.JSON() {
		return getJSON(env.App, f, getHead(keys), keys.All)
	}
	if count, err := printKeys(env.App, f, notingUncertain(env.App, keys)); err != nil || count > 0 || keys.Compacted > 0 {
		return err
	}
	last, err := keys.LastChange(ctx)
	if last.Deleted {
		env.PrintNote("%s was deleted at revision %d; to see it before that, add --at %d", message.SafeLine(last.Key),
			last.ModRevision, last.ModRevision-1)
	} else if err == nil {
		env.PrintNote("there is no key %s", message.SafeLine(key))
	}
	return err
}

// notingUncertain yields the keys, and prints a note before each one that is not exact.
func notingUncertain(a *cli.App, keys *states.PastKeys) iter.Seq2[history.Key, error] {
	return func(yield func(history.Key, error) bool) {
		for k, err := range keys.All {
			if k.Uncertain {
				a.PrintNote("%s is uncertain: this is its value at revision %d, from backup %s", message.SafeLine(k.Key),
					keys.Earlier.Revision, keys.Earlier.ID)
			}
			if !yield(k, err) {
				return
			}
		}
	}
}

// getHead returns the fields that precede the keys in JSON.
func getHead(keys *states.PastKeys) map[string]any {
	head := wiring.PointJSON(keys.Point)
	head["backup_time"] = keys.Point.Backup.Time
	if keys.Compacted > 0 {
		head["revision"], head["compacted"], head["exact"] = keys.Compacted, true, false
	}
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

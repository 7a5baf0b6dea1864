package main

import (
	"bufio"
	"context"
	"iter"
	"strings"
	"unicode"

	"github.com/spf13/cobra"

	"github.com/requorum/requorum/internal/dbfile"
	"github.com/requorum/requorum/internal/history"
)

type getFlags struct {
	from      sourceFlags
	at        string
	prefix    bool
	keysOnly  bool
	valueOnly bool
}

func newGetCommand(a *app) *cobra.Command {
	var f getFlags
	cmd := &cobra.Command{
		Use:   "get CLUSTER KEY",
		Short: "Keys and values as they were, from a backup",
		Long: `Prints a key and its value as etcdctl get does, from the newest backup or as they were at --at. A
backup contains every revision since the last compaction. For a moment, it is the last revision that is
known before it. If this revision is compacted, the next backup has the keys that did not change.
Metadata is in -o json.`,
		Args: a.exactArgs("CLUSTER", "KEY"),
		RunE: func(cmd *cobra.Command, args []string) error { return a.get(cmd.Context(), f, args[0], args[1]) },
	}
	flags := cmd.Flags()
	addAt(cmd, &f.at)
	flags.BoolVar(&f.prefix, "prefix", false, "all keys that begin with KEY")
	flags.BoolVar(&f.keysOnly, "keys-only", false, "no values")
	flags.BoolVar(&f.valueOnly, "print-value-only", false,
		"only the value, for one key without a line break at its end")
	f.from.addStores(cmd)
	f.from.addIdentity(cmd)
	f.from.addSpool(cmd)
	return cmd
}

func addAt(cmd *cobra.Command, at *string) {
	cmd.Flags().StringVar(at, "at", "",
		"`REVISION`, moment such as \"2h ago\", or ID of a backup (default the newest backup)")
}

func (a *app) get(ctx context.Context, f getFlags, name, key string) error {
	if f.keysOnly && f.valueOnly {
		return usage("either --keys-only or --print-value-only")
	}
	if key == "" && !f.prefix {
		return usage("KEY is empty: for all keys, add --prefix")
	}
	t, err := a.targetOr(&f.from, name)
	if err != nil {
		return err
	}
	p, err := t.openPast(ctx)
	if err != nil {
		return err
	}
	defer p.close()
	point, gap, err := p.findOrGap(ctx, f.at)
	if err != nil {
		return err
	}
	selected := dbfile.OneKey(key)
	if f.prefix {
		selected = dbfile.WithPrefix(key)
	}
	if gap != nil {
		return p.getInGap(ctx, f, gap, selected)
	}
	keys, err := p.keys(ctx, point, selected)
	if err != nil {
		return err
	}
	a.printNote("%s", describe(point))
	if a.json() {
		return a.getJSON(f, getHead(point), keys)
	}
	count, err := a.printKeys(f, keys)
	if err == nil && count == 0 {
		return p.explainMissing(ctx, point, key, selected)
	}
	return err
}

// getHead returns the fields that precede the keys in JSON.
func getHead(point history.Point) map[string]any {
	return map[string]any{"revision": point.Revision, "backup": point.Backup.ID, "backup_time": point.Backup.Time}
}

func (a *app) getJSON(f getFlags, head map[string]any, keys iter.Seq2[history.Key, error]) error {
	return a.streamJSON(head, "keys", func(add func(any) error) error {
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
func (a *app) printKeys(f getFlags, keys iter.Seq2[history.Key, error]) (count int, err error) {
	w := bufio.NewWriter(a.out)
	terminal := isTerminal(a.out)
	print := func(text string, end string) {
		if terminal {
			text, end = printableLines(text), "\n"
		}
		_, _ = w.WriteString(text + end) // Flush returns the error
	}
	for k, err := range keys {
		if err != nil {
			return count, err
		}
		count++
		if !f.valueOnly {
			print(k.Key, "\n")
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
		print(string(value), end)
	}
	return count, w.Flush()
}

// printableLines does the same as printable, but keeps line breaks and tabs.
func printableLines(s string) string {
	return strings.Map(func(r rune) rune {
		if r == '\n' || r == '\t' || unicode.IsPrint(r) {
			return r
		}
		return '·'
	}, s)
}

// explainMissing reports when a key was deleted, if the backup still knows.
func (p *past) explainMissing(ctx context.Context, point history.Point, name string, keys dbfile.KeyRange) error {
	last, err := p.lastChange(ctx, point, keys)
	if err != nil {
		return err
	}
	if last.Deleted {
		p.printNote("%s was deleted at revision %d; to see it before that, add --at %d", printable(last.Key),
			last.ModRevision,
			last.ModRevision-1)
		return nil
	}
	p.printNote("there is no key %s", printable(name))
	return nil
}

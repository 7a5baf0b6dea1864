package keys

import (
	"bufio"
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"iter"
	"slices"
	"strings"

	"github.com/rogpeppe/go-internal/diff"
	"github.com/spf13/cobra"

	"github.com/requorum/requorum/cluster/states"
	"github.com/requorum/requorum/cmd/requorum/internal/cli"
	"github.com/requorum/requorum/cmd/requorum/internal/wiring"
	"github.com/requorum/requorum/internal/dbfile"
	"github.com/requorum/requorum/internal/history"
	"github.com/requorum/requorum/internal/message"
)

func NewDiffCommand(env *wiring.Env) *cobra.Command {
	from := wiring.SourceFlags{MayRedirect: true}
	var prefix string
	var isPrefix, values bool
	cmd := &cobra.Command{
		Use:   "diff [CLUSTER] A [B] [KEY]",
		Short: "Keys that differ between two revisions, moments or backups",
		Long: `Prints which keys were added, changed and deleted from A to B. Each is a revision, a moment such as
"2h ago", or the ID of a backup. Without B, it is the running cluster. A key is changed if its value is another one.
With --from, A and B are revisions of a snapshot file, and A can be left out.`,
		Args: func(cmd *cobra.Command, args []string) error {
			if len(args) == 3 || len(args) == 4 || len(args) == 1 && from.HasFile() {
				return nil
			}
			return env.ExactArgs("CLUSTER", "A")(cmd, args)
		},
		RunE: func(cmd *cobra.Command, args []string) error {
			points := args[1:]
			if from.HasFile() && (len(points) == 0 || strings.HasPrefix(points[0], "/")) {
				points = append([]string{"latest"}, points...)
			}
			refs, keys, err := splitDiffArgs(points, prefix, isPrefix)
			if err != nil {
				return err
			}
			r := states.DiffRequest{Keys: keys, From: refs[0], To: strings.Join(refs[1:], "")}
			return runDiff(cmd.Context(), env, from, args[0], r, values)
		},
	}
	cmd.Flags().StringVar(&prefix, "prefix", "", "only keys that begin with KEY, or with `PREFIX`")
	cli.AddKeyIsPrefix(cmd, &isPrefix)
	cmd.Flags().BoolVar(&values, "values", false, "also print the lines of the values that differ")
	from.AddFile(cmd)
	from.AddEndpoints(cmd)
	from.AddIdentity(cmd)
	from.AddSpool(cmd)
	return cmd
}

// splitDiffArgs returns the states and the keys in A [B] [KEY]. A mistyped B must not become a key that has no
// differences, so without B a key needs a slash, or --prefix.
func splitDiffArgs(args []string, prefix string, isPrefix bool) (refs []string, keys dbfile.KeyRange, err error) {
	last := args[len(args)-1]
	_, notState := history.ParseRef(last, cli.Now())
	isKey := len(args) > 1 && notState != nil && (isPrefix || len(args) == 3 || strings.HasPrefix(last, "/"))
	switch {
	case !isKey && (isPrefix || len(args) == 3):
		return nil, keys, message.Usage("KEY is missing, or looks like a revision, a time or an id: give --prefix=KEY")
	case !isKey:
		return args, dbfile.WithPrefix(prefix), nil
	case prefix != "":
		return nil, keys, message.Usage("either KEY or --prefix=%s", prefix)
	case isPrefix:
		return args[:len(args)-1], dbfile.WithPrefix(last), nil
	}
	return args[:len(args)-1], dbfile.OneKey(last), nil
}

func runDiff(ctx context.Context, env *wiring.Env, from wiring.SourceFlags, name string, r states.DiffRequest,
	values bool) error {
	c, err := env.ClusterToRead(&from, name)
	if err != nil {
		return err
	}
	d, err := states.Diff(ctx, c, r)
	if err != nil {
		return err
	}
	defer d.Close()

	head := map[string]any{"from": noteSide(env.App, "from", d.From)}
	if d.To != nil {
		head["to"] = noteSide(env.App, "to", *d.To)
	} else {
		head["to"] = map[string]any{"revision": d.RunningRevision}
		env.PrintNote("to:   revision %d, of the running cluster", d.RunningRevision)
	}
	return showDifferences(env.App, head, d.All, values)
}

// noteSide prints which point one side of the comparison is, and returns the same for JSON.
func noteSide(a *cli.App, side string, point history.Point) map[string]any {
	a.PrintNote("%-5s %s", side+":", point)
	return wiring.PointJSON(point)
}

// describeChange returns what happened to a key between two states.
func describeChange(d history.KeyDifference) string {
	switch {
	case d.Before == nil:
		return "added"
	case d.After == nil:
		return "deleted"
	}
	return "changed"
}

func showDifferences(a *cli.App, head map[string]any, differences iter.Seq2[history.KeyDifference, error],
	values bool) error {
	if a.JSON() {
		return streamJSON(a, head, "differences", func(add func(any) error) error {
			for d, err := range differences {
				if err != nil {
					return err
				}
				out, err := differenceJSON(d, values)
				if err != nil {
					return err
				}
				if err := add(out); err != nil {
					return err
				}
			}
			return nil
		})
	}
	w := bufio.NewWriter(a.Out)
	counts := map[string]int{}
	for d, err := range differences {
		var lines string
		if err == nil && values {
			lines, err = diffValues(d)
		}
		if err != nil {
			return err
		}
		counts[describeChange(d)]++
		if _, err := fmt.Fprintf(w, "%-8s %s\n%s", describeChange(d), message.SafeLine(d.Key()), lines); err != nil {
			return err
		}
	}
	if err := w.Flush(); err != nil {
		return err
	}
	a.PrintNote("%d added, %d changed, %d deleted", counts["added"], counts["changed"], counts["deleted"])
	return nil
}

func differenceJSON(d history.KeyDifference, values bool) (map[string]any, error) {
	out := map[string]any{"change": describeChange(d)}
	for side, k := range map[string]*history.Key{"before": d.Before, "after": d.After} {
		if k == nil {
			continue
		}
		key := newKeyJSON(k.Version)
		if values {
			value, err := k.Value()
			if err != nil {
				return nil, err
			}
			key.setValue(value)
		}
		out[side] = key
	}
	return out, nil
}

// diffValues returns the indented hunks of a unified diff of the two values.
func diffValues(d history.KeyDifference) (string, error) {
	var texts [2][]byte
	for i, k := range []*history.Key{d.Before, d.After} {
		if k == nil {
			continue
		}
		value, err := k.Value()
		if err != nil {
			return "", err
		}
		texts[i] = splitIntoLines(value)
	}

	_, hunks, differ := strings.Cut(string(diff.Diff("A", texts[0], "B", texts[1])), "\n+++ B\n")
	if !differ { // only in the white space of JSON, or in a final newline
		return "", nil
	}
	return indent(hunks), nil
}

// splitIntoLines returns a value as whole lines. JSON, such as Patroni's config, gets a line for each field.
func splitIntoLines(value []byte) []byte {
	var indented bytes.Buffer
	if json.Indent(&indented, value, "", "  ") == nil {
		value = indented.Bytes()
	}
	return slices.Concat(bytes.TrimSuffix(value, []byte("\n")), []byte("\n"))
}

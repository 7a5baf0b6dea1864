package keys

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/requorum/requorum/cluster/exitcode"
	"github.com/requorum/requorum/cmd/requorum/internal/cli"
	"github.com/requorum/requorum/cmd/requorum/internal/wiring"
	"github.com/requorum/requorum/internal/dbfile"
	"github.com/requorum/requorum/internal/history"
	"github.com/requorum/requorum/internal/message"
	"github.com/requorum/requorum/storage/catalog"
)

// LogFlags are the flags of log.
type LogFlags struct {
	from         wiring.SourceFlags
	prefix       prefixFlag
	since, until string
	values       bool
}

// prefixFlag is a switch: KEY is a prefix. --prefix=KEY names the prefix itself.
type prefixFlag struct {
	set bool
	key string
}

func (p *prefixFlag) String() string { return "" }

func (*prefixFlag) Type() string { return "bool" }

// Set implements [pflag.Value].
func (p *prefixFlag) Set(value string) error {
	p.set = true
	if value != "true" {
		p.key = value
	}
	return nil
}

func NewLogCommand(env *wiring.Env) *cobra.Command {
	var f LogFlags
	cmd := &cobra.Command{
		Use:   "log [CLUSTER] [KEY]",
		Short: "All changes of keys in order, from the backups and the running cluster",
		Long: `Prints every put and every deletion since the last compaction before the newest backup. With --since,
earlier backups are read too. Later changes come from a snapshot of the running cluster.
etcd stores no times: a change happened between the two times that are shown.
--since and --until also print what may have happened just before or after a moment.`,
		Args: env.ClusterAndOptional,
		RunE: func(cmd *cobra.Command, args []string) error {
			name, keys, err := changedKeys(env.App, f.prefix, args)
			if err != nil {
				return err
			}

			err = RunLog(cmd.Context(), env, f, name, keys)
			if err != nil && len(args) == 1 && name != "" {
				return offerAsKey(env.App, cmd, name, err)
			}
			return err
		},
	}
	flags := cmd.Flags()
	flags.Var(&f.prefix, "prefix", "all keys that begin with KEY")
	flags.Lookup("prefix").NoOptDefVal = "true"
	flags.StringVar(&f.since, "since", "", "`REVISION`, moment such as \"2h ago\", or ID of a backup")
	flags.StringVar(&f.until, "until", "", "`REVISION`, moment or ID of a backup (default now)")
	flags.BoolVar(&f.values, "values", false, "also print values")
	f.from.AddCluster(cmd)
	return cmd
}

// offerAsKey adds the command in which the only argument is a key to an error, if the only cluster has another name.
func offerAsKey(a *cli.App, cmd *cobra.Command, arg string, err error) error {
	if cli.ExitCode(err, 0) != exitcode.Usage && !errors.Is(err, catalog.ErrNothingToRestore) {
		return err
	}

	names, _ := a.ClusterNames(cmd) // without them, the error stays as it is
	if len(names) != 1 || names[0] == arg {
		return err
	}
	return &message.Error{Err: err, Offer: message.Of(a.RepeatWithCluster(cmd, names[0]).OnlyIf(arg + " is a key"))}
}

// changedKeys returns the cluster and the keys that the arguments name. "--prefix KEY" can also come before CLUSTER.
func changedKeys(a *cli.App, prefix prefixFlag, args []string) (name string, keys dbfile.KeyRange, err error) {
	name = args[0]
	key := prefix.key
	if len(args) == 2 {
		if key != "" {
			return "", keys, message.Usage("either KEY or --prefix=%s", key)
		}
		key = args[1]
		if i := slices.Index(a.Args, "--prefix"); i >= 0 && i+1 < len(a.Args) && a.Args[i+1] == name &&
			a.ReadableConfig().Clusters[name] == nil {
			name, key = key, name
		}
		if key == "" && !prefix.set {
			return "", keys, message.Usage("KEY is empty: for all keys, leave it out")
		}
	}
	if prefix.set || len(args) == 1 {
		return name, dbfile.WithPrefix(key), nil
	}
	return name, dbfile.OneKey(key), nil
}

// RunLog prints the changes of keys in the cluster name.
func RunLog(ctx context.Context, env *wiring.Env, f LogFlags, name string, keys dbfile.KeyRange) error {
	t, err := env.TargetOr(&f.from, name)
	if err != nil {
		return err
	}
	finder, err := t.Finder(ctx)
	if err != nil {
		return err
	}
	defer finder.Close()
	parts, err := findParts(ctx, t, finder, f)
	if err != nil {
		return err
	}
	hasEarlier := finder.HasEarlier(parts)
	history.PreferRunning(parts)
	for _, part := range parts {
		if !part.IsGap() && t.IsDetailed() {
			t.PrintNote("revisions %d to %d, from %s", part.First, part.Last, part.Source)
		}
	}
	if f.since == "" && hasEarlier {
		t.PrintNote("for earlier changes, begin at revision 1: requorum %s --since 1", message.QuoteCommand(env.Args...))
	}
	if env.JSON() {
		return streamJSON(env.App, map[string]any{"gaps": gapsOf(parts)}, "changes", func(add func(any) error) error {
			return eachChange(ctx, finder, parts, keys, f.values, func(c keyChange) error { return add(c.json()) })
		})
	}
	warnOfGaps(t.App, parts)
	w, times := bufio.NewWriter(env.Out), newTimeColumn(t.App)
	fmt.Fprintf(w, changeColumns, "REVISION", times.header(), "CHANGE", "BYTES", "KEY")
	printRow := func(c keyChange) error { return c.print(w, times) }
	if err := eachChange(ctx, finder, parts, keys, f.values, printRow); err != nil {
		return err
	}
	return w.Flush()
}

// gapsOf returns the gaps among the parts, for JSON.
func gapsOf(parts []history.Part) (gaps []map[string]int64) {
	for _, part := range parts {
		if part.IsGap() {
			gaps = append(gaps, map[string]int64{"first": part.First, "last": part.Last})
		}
	}
	return gaps
}

func warnOfGaps(a *cli.App, parts []history.Part) {
	for _, part := range parts {
		if !part.IsGap() {
			continue
		}

		skipped := min(part.Last, part.NextLineStart)
		if skipped >= part.First {
			a.PrintNote("a restore skipped the revision numbers %d to %d", part.First, skipped)
		}
		if lost := max(part.First, skipped+1); lost <= part.Last {
			a.PrintNote("warning: revisions %d to %d are in no backup: they were compacted before the next one, or "+
				"their captured changes are lost", lost, part.Last)
		}
	}
}

// findParts returns the parts of the history between --since and --until.
func findParts(ctx context.Context, t *wiring.Target, finder *history.Finder, f LogFlags) ([]history.Part, error) {
	var first, last int64
	err := finder.Focus(ctx, f.since, f.until)
	if f.since != "" && err == nil {
		first, err = finder.FirstChange(ctx, f.since)
	}
	if f.until != "" && err == nil {
		last, err = finder.LastChange(ctx, f.until)
	}
	if err != nil {
		return nil, err
	}
	if last > 0 && first > last {
		return nil, message.Usage("--since %s is after --until %s", f.since, f.until)
	}
	parts, err := finder.Parts(ctx, first, last)
	return parts, t.AddOtherClusters(ctx, err)
}

const changeColumns = "%-10v  %s  %-6s  %8v  %s\n"

// keyChange is a put or a deletion, which happened between two times. They are zero if unknown.
type keyChange struct {
	dbfile.Version
	after, before time.Time
	value         []byte // nil if it is not wanted
}

// eachChange calls do for every change of the keys, with its value if values is true.
func eachChange(ctx context.Context, f *history.Finder, parts []history.Part, keys dbfile.KeyRange, values bool,
	do func(keyChange) error) error {
	for _, part := range parts {
		for k, err := range history.Changes(ctx, f, part, keys) {
			if err != nil {
				return err
			}
			c := keyChange{Version: k.Version}
			c.after, c.before = part.Written(k.ModRevision)
			if values && !k.Deleted {
				if c.value, err = k.Value(); err != nil {
					return err
				}
			}
			if err := do(c); err != nil {
				return err
			}
		}
	}
	return nil
}

func (c keyChange) kind() string {
	if c.Deleted {
		return "delete"
	}
	return "put"
}

func (c keyChange) print(w io.Writer, times *timeColumn) error {
	size := fmt.Sprint(c.ValueSize)
	if c.Deleted {
		size = "-"
	}
	_, err := fmt.Fprintf(w, changeColumns, c.ModRevision, times.next(c.after, c.before), c.kind(), size,
		message.SafeLine(c.Key))
	if err == nil && c.value != nil {
		_, err = io.WriteString(w, indent(string(c.value)))
	}
	return err
}

// indent returns the lines that show a value below its key.
func indent(value string) string {
	text := strings.TrimSuffix(message.SafeText(value), "\n")
	return "    " + strings.ReplaceAll(text, "\n", "\n    ") + "\n"
}

func (c keyChange) json() any {
	out := struct {
		Change string     `json:"change"` // put or delete
		After  *time.Time `json:"after,omitempty"`
		Before *time.Time `json:"before,omitempty"`
		keyJSON
	}{Change: c.kind(), keyJSON: newKeyJSON(c.Version)}
	if !c.after.IsZero() {
		out.After = &c.after
	}
	if !c.before.IsZero() {
		out.Before = &c.before
	}
	if c.value != nil {
		out.setValue(c.value)
	}
	return out
}

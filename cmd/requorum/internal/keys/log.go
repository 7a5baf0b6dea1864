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
	"github.com/requorum/requorum/cluster/states"
	"github.com/requorum/requorum/cmd/requorum/internal/cli"
	"github.com/requorum/requorum/cmd/requorum/internal/wiring"
	"github.com/requorum/requorum/internal/dbfile"
	"github.com/requorum/requorum/internal/history"
	"github.com/requorum/requorum/internal/message"
	"github.com/requorum/requorum/storage/catalog"
)

// LogFlags are the flags of log.
type LogFlags struct {
	from   wiring.SourceFlags
	prefix prefixFlag
	period states.Period
	values bool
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
	flags.StringVar(&f.period.Since, "since", "", "`REVISION`, moment such as \"2h ago\", or ID of a backup")
	flags.StringVar(&f.period.Until, "until", "", "`REVISION`, moment or ID of a backup (default now)")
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
	c, err := env.Cluster(&f.from, name)
	if err != nil {
		return err
	}
	log, err := states.OpenChanges(ctx, c, f.period)
	if err != nil {
		return err
	}
	defer log.Close()

	for _, part := range log.Parts {
		if !part.IsGap() && env.IsDetailed() {
			env.PrintNote("revisions %d to %d, from %s", part.First, part.Last, part.Source)
		}
	}
	if f.period.Since == "" && log.HasEarlier {
		env.PrintNote("for earlier changes, begin at revision 1: requorum %s --since 1", message.QuoteCommand(env.Args...))
	}
	eachRow := func(do func(changeRow) error) error {
		return log.Each(ctx, keys, func(change states.KeyChange) (err error) {
			row := changeRow{KeyChange: change}
			if f.values && !change.Deleted {
				if row.value, err = change.Value(); err != nil {
					return err
				}
			}
			return do(row)
		})
	}
	if env.JSON() {
		return streamJSON(env.App, map[string]any{"gaps": gapsOf(log.Parts)}, "changes", func(add func(any) error) error {
			return eachRow(func(row changeRow) error { return add(row.json()) })
		})
	}

	warnOfGaps(env.App, log.Parts)
	w, times := bufio.NewWriter(env.Out), newTimeColumn(env.App)
	fmt.Fprintf(w, changeColumns, "REVISION", times.header(), "CHANGE", "BYTES", "KEY")
	if err := eachRow(func(row changeRow) error { return row.print(w, times) }); err != nil {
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

const changeColumns = "%-10v  %s  %-6s  %8v  %s\n"

// A changeRow is a change in the output of log.
type changeRow struct {
	states.KeyChange
	value []byte // nil if it is not wanted
}

func (r changeRow) kind() string {
	if r.Deleted {
		return "delete"
	}
	return "put"
}

func (r changeRow) print(w io.Writer, times *timeColumn) error {
	size := fmt.Sprint(r.ValueSize)
	if r.Deleted {
		size = "-"
	}
	_, err := fmt.Fprintf(w, changeColumns, r.ModRevision, times.next(r.After, r.Before), r.kind(), size,
		message.SafeLine(r.Key.Key))
	if err == nil && r.value != nil {
		_, err = io.WriteString(w, indent(string(r.value)))
	}
	return err
}

// indent returns the lines that show a value below its key.
func indent(value string) string {
	text := strings.TrimSuffix(message.SafeText(value), "\n")
	return "    " + strings.ReplaceAll(text, "\n", "\n    ") + "\n"
}

func (r changeRow) json() any {
	out := struct {
		Change string     `json:"change"` // put or delete
		After  *time.Time `json:"after,omitempty"`
		Before *time.Time `json:"before,omitempty"`
		keyJSON
	}{Change: r.kind(), keyJSON: newKeyJSON(r.Version)}
	if !r.After.IsZero() {
		out.After = &r.After
	}
	if !r.Before.IsZero() {
		out.Before = &r.Before
	}
	if r.value != nil {
		out.setValue(r.value)
	}
	return out
}

package main

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"

	"github.com/spf13/cobra"

	"github.com/requorum/requorum/internal/cluster"
	"github.com/requorum/requorum/internal/dbfile"
	"github.com/requorum/requorum/internal/putback"
	"github.com/requorum/requorum/internal/state"
)

type restoreKeysFlags struct {
	from                          sourceFlags
	prefixes, keys                []string
	at                            string
	overwrite, exact, dryRun, yes bool
	all                           bool
}

func newRestoreKeysCommand(a *app) *cobra.Command {
	var f restoreKeysFlags
	cmd := &cobra.Command{
		Use:   "restore-keys CLUSTER",
		Short: "Put deleted keys back into the running cluster",
		Long: `Compares keys of a past state with the running cluster, shows what it would write, asks, and writes. It
creates missing keys; --overwrite also resets changed ones. A key that somebody changes meanwhile stays as it is.
After an interruption, the same command continues. Keys with a lease and Patroni's own keys always stay as they are.
So does a key that may have changed between the last known state and the one of --at (exit code 3).`,
		Args: a.exactArgs("CLUSTER"),
		RunE: func(cmd *cobra.Command, args []string) error { return a.restoreKeys(cmd.Context(), f, args[0]) },
	}
	flags := cmd.Flags()
	flags.StringArrayVar(&f.prefixes, "prefix", nil, "all keys that begin with `PREFIX`; may be repeated")
	flags.StringArrayVar(&f.keys, "key", nil, "one `KEY`; may be repeated")
	flags.BoolVar(&f.all, "all-keys", false, "every key of the cluster")
	addAt(cmd, &f.at)
	flags.BoolVar(&f.overwrite, "overwrite", false, "also reset keys that have another value by now")
	flags.BoolVar(&f.exact, "exact", false, "also delete keys that did not exist at that time, and reset changed ones")
	flags.BoolVar(&f.dryRun, "dry-run", false, "only show what would be written")
	flags.BoolVar(&f.yes, "yes", false, "do not ask")
	f.from.addIdentity(cmd)
	f.from.addSpool(cmd)
	return cmd
}

func (f restoreKeysFlags) ranges() []dbfile.KeyRange {
	if f.all {
		return []dbfile.KeyRange{{}}
	}
	var all []dbfile.KeyRange
	for _, prefix := range f.prefixes {
		all = append(all, dbfile.WithPrefix(prefix))
	}
	for _, key := range f.keys {
		all = append(all, dbfile.OneKey(key))
	}
	return all
}

func (a *app) restoreKeys(ctx context.Context, f restoreKeysFlags, name string) error {
	switch {
	case slices.Contains(f.prefixes, ""): // such as an unset variable of a script
		return usage("--prefix is empty: for every key of the cluster, give --all-keys")
	case f.all && len(f.prefixes)+len(f.keys) > 0:
		return usage("either --all-keys, or --prefix and --key")
	case !f.all && len(f.prefixes)+len(f.keys) == 0:
		return usage("--prefix or --key is missing: which keys to put back")
	case slices.Contains(f.keys, ""):
		return usage("--key is empty")
	case !f.yes && !f.dryRun && !isTerminal(a.in):
		return usage("there is no terminal to ask on, so give --yes; --dry-run shows what would be written")
	}
	t, err := a.targetOr(&f.from, name)
	if err != nil {
		return err
	}
	client, err := t.dial()
	if err != nil {
		return err
	}
	defer client.Close()
	finder, point, err := t.findPoint(ctx, state.Request{At: f.at})
	if err != nil {
		return err
	}
	defer finder.Close()
	r := putback.Request{Point: point, Ranges: f.ranges(), Overwrite: f.overwrite, Exact: f.exact}
	for _, agent := range t.cluster.Agents {
		if agent.Kind() == "patroni" {
			r.Scopes = append(r.Scopes, agent.Name()+"/")
		}
	}
	steps, err := putback.Plan(ctx, finder, client, r)
	if err != nil {
		return err
	}
	writes := slices.DeleteFunc(slices.Clone(steps), func(s putback.Step) bool { return s.Skip != "" })
	if err := t.confirmSteps(ctx, f, steps, len(writes)); err != nil {
		return err
	}
	var results map[string]string
	if len(writes) > 0 && !f.dryRun {
		at := point.Ref()
		if !point.Exact() { // the point itself would also select the keys that are left alone
			ref, _ := state.ParseRef(f.at, finder.Now) // it was resolved
			at = ref.String()
		}
		results, err = a.writeSteps(ctx, client, at, writes)
	}
	if slices.ContainsFunc(steps, func(s putback.Step) bool { return s.Uncertain }) {
		a.printNote("the state that was asked for is not known for some keys: requorum log %s shows its revision; "+
			"for the earlier state, give --at %s", t.cluster.Name, point.Ref())
		if err == nil && !f.dryRun {
			err = codeError{exitPartly}
		}
	}
	if a.json() {
		return errors.Join(err, a.stepsJSON(point, steps, results))
	}
	return err
}

// confirmSteps shows the steps. If keys will be written, it asks, and returns an error unless the answer is yes.
func (t *target) confirmSteps(ctx context.Context, f restoreKeysFlags, steps []putback.Step, writes int) error {
	asks := writes > 0 && !f.dryRun && !f.yes
	if !t.json() || asks {
		out := t.out
		if t.json() { // stdout gets the same as JSON at the end
			out = t.err
		}
		if err := showSteps(out, steps); err != nil {
			return err
		}
	}
	switch {
	case writes == 0:
		t.printNote("nothing to write; requorum log %s shows when keys were changed, for --at", t.cluster.Name)
	case f.dryRun:
		t.printNote("would write %d keys", writes)
	case asks:
		t.printNote("This writes %d keys into the running cluster %s.", writes, t.cluster.Name)
		if confirmed, err := t.askName(ctx); err != nil || !confirmed {
			return errors.Join(err, errors.New("not confirmed: nothing was written"))
		}
	}
	return nil
}

// writeSteps writes keys into the cluster. It returns "written" or "conflict" for each key that it has tried.
func (a *app) writeSteps(ctx context.Context, client *cluster.Client, at string, steps []putback.Step) (
	map[string]string, error) {
	results, conflicts := make(map[string]string), 0
	err := putback.Write(ctx, client, slices.Values(steps),
		func(s putback.Step) { results[s.Key()] = "written" },
		func(s putback.Step) {
			results[s.Key()] = "conflict"
			conflicts++
			a.printNote("%s was changed meanwhile, and stays as it is", printable(s.Key()))
		})
	a.printNote("%d of %d keys written", len(results)-conflicts, len(steps))
	if err != nil {
		a.printNote("to continue, repeat the command with --at %s", at)
	} else if conflicts > 0 {
		err = codeError{exitPartly}
	}
	return results, err
}

func showSteps(out io.Writer, steps []putback.Step) error {
	w := bufio.NewWriter(out)
	for _, s := range steps {
		action, why := s.Action(), ""
		if s.Skip != "" {
			action, why = "leave", "  ("+s.Skip+")"
		}
		fmt.Fprintf(w, "%-9s  %s%s\n", action, printable(s.Key()), why)
	}
	return w.Flush()
}

func (a *app) stepsJSON(point state.Point, steps []putback.Step, done map[string]string) error {
	return a.streamJSON(pointJSON(point), "keys", func(add func(any) error) error {
		for _, s := range steps {
			out := struct {
				Action    string `json:"action"` // create, overwrite, delete or leave
				Why       string `json:"why,omitempty"`
				Result    string `json:"result,omitempty"` // written, or conflict after a concurrent change
				Key       string `json:"key,omitempty"`
				KeyBase64 []byte `json:"key_base64,omitempty"`
			}{Action: s.Action(), Why: s.Skip, Result: done[s.Key()]}
			if s.Skip != "" {
				out.Action = "leave"
			}
			out.Key, out.KeyBase64 = textOrBinary([]byte(s.Key()))
			if err := add(out); err != nil {
				return err
			}
		}
		return nil
	})
}

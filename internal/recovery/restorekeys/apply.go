package restorekeys

import (
	"context"
	"fmt"
	"slices"

	"github.com/requorum/requorum/internal/etcd/cluster"
	"github.com/requorum/requorum/internal/history/state"
	"github.com/requorum/requorum/internal/text/advice"
	"github.com/requorum/requorum/internal/text/safetext"
	"github.com/requorum/requorum/internal/upkeep/safetycopy"
	"github.com/requorum/requorum/storage/catalog"
)

// Outcome is what [Apply] has done.
type Outcome struct {
	Saved   string            // the ID of the import that undoes the writes; empty if none was tried
	Results map[string]Result // by key, of those that were tried
	Left    int               // the number of results that are not Written
}

// Apply saves the keys that the steps change, and then writes them. It writes nothing unless they are saved. No step
// may be skipped. It reports to f.Say. The outcome is also valid with an error.
func Apply(ctx context.Context, f *state.Finder, client *cluster.Client, to safetycopy.Places, steps []Step) (
	o Outcome, err error) {
	if err := refuseSplitKeys(ctx, client, steps); err != nil {
		return o, err
	}
	changed, err := findChanged(ctx, client, steps)
	if err != nil {
		return o, adviseRights(err)
	}
	// A key that is left alone is not saved, so that the undo leaves it alone, too.
	writes := slices.DeleteFunc(slices.Clone(steps), func(s Step) bool { return changed[s.Key()] })
	if len(writes) > 0 {
		if o.Saved, err = save(ctx, f, client, to, writes); err != nil {
			return o, fmt.Errorf("nothing was written, because the keys cannot be saved first: %w", err)
		}
	}
	o.Results = map[string]Result{}
	done := func(s Step, r Result) {
		o.Results[s.Key()] = r
		switch r {
		case Written:
			return
		case Conflict:
			f.Say("%s was changed meanwhile, and stays as it is", safetext.Line(s.Key()))
		case TooLarge:
			f.Say("%s is too large for a transaction, and stays as it is: raise etcd's --max-request-bytes, "+
				"or pipe %s into etcdctl put", safetext.Line(s.Key()), advice.Mention(ctx, "get", "--print-value-only"))
		}
		o.Left++
	}
	for _, s := range steps {
		if changed[s.Key()] {
			done(s, Conflict)
		}
	}
	err = Write(ctx, client, slices.Values(writes), done)

	verb := "deleted"
	if slices.ContainsFunc(steps, func(s Step) bool { return s.Action() != "delete" }) {
		verb = "written"
	}
	f.Say("%d of %s %s", len(o.Results)-o.Left, catalog.Count(len(steps), "key"), verb)
	return o, adviseRights(err)
}

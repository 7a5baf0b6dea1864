package undelete

import (
	"context"
	"fmt"
	"slices"

	"github.com/requorum/requorum/backup"
	"github.com/requorum/requorum/internal/etcd"
	"github.com/requorum/requorum/internal/history"
	"github.com/requorum/requorum/internal/message"
	"github.com/requorum/requorum/storage/catalog"
)

// KeysOutcome is what [applyKeys] has done.
type KeysOutcome struct {
	Saved   string               // the ID of the import that undoes the writes; empty if none was tried
	Results map[string]KeyResult // by key, of those that were tried
	Left    int                  // the number of results that are not Written
}

// applyKeys saves the keys that the steps change, and then writes them. It writes nothing unless they are saved. No
// step may be skipped. It reports to f.Say. The outcome is also valid with an error.
func applyKeys(ctx context.Context, f *history.Finder, client *etcd.Client, to backup.SafetyCopyPlaces,
	steps []KeyStep) (
	o KeysOutcome, err error) {
	if err := refuseSplitKeys(ctx, client, steps); err != nil {
		return o, err
	}
	changed, err := findChanged(ctx, client, steps)
	if err != nil {
		return o, adviseRights(err)
	}
	// A key that is left alone is not saved, so that the undo leaves it alone, too.
	writes := slices.DeleteFunc(slices.Clone(steps), func(s KeyStep) bool { return changed[s.Key()] })
	if len(writes) > 0 {
		if o.Saved, err = saveKeys(ctx, f, client, to, writes); err != nil {
			return o, fmt.Errorf("nothing was written, because the keys cannot be saved first: %w", err)
		}
	}
	o.Results = map[string]KeyResult{}
	done := func(s KeyStep, r KeyResult) {
		o.Results[s.Key()] = r
		switch r {
		case KeyWritten:
			return
		case KeyConflict:
			f.Say("%s was changed meanwhile, and stays as it is", message.SafeLine(s.Key()))
		case KeyExpired:
			f.Say("%s was not written, because its lease has ended meanwhile", message.SafeLine(s.Key()))
		case KeyTooLarge:
			f.Say("%s is too large for a transaction, and stays as it is: raise etcd's --max-request-bytes, "+
				"or pipe %s into etcdctl put", message.SafeLine(s.Key()), message.Mention(ctx, "get", "--print-value-only"))
		}
		o.Left++
	}
	for _, s := range steps {
		if changed[s.Key()] {
			done(s, KeyConflict)
		}
	}
	err = writeKeys(ctx, client, slices.Values(writes), done)

	verb := "deleted"
	if slices.ContainsFunc(steps, func(s KeyStep) bool { return s.Action() != "delete" }) {
		verb = "written"
	}
	f.Say("%d of %s %s", len(o.Results)-o.Left, catalog.Count(len(steps), "key"), verb)
	return o, adviseRights(err)
}

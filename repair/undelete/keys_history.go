package undelete

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/requorum/requorum/agents"
	"github.com/requorum/requorum/internal/dbfile"
	"github.com/requorum/requorum/internal/etcd"
	"github.com/requorum/requorum/internal/history"
	"github.com/requorum/requorum/internal/message"
	"github.com/requorum/requorum/storage/catalog"
)

// maxOffers limits the deletions that a refusal lists.
const maxOffers = 8

// A NamedKey is a key that was named by itself, with its value before its last change.
type NamedKey struct {
	Now  dbfile.Version    // in the running cluster; a missing key has only its name
	Last history.LastValue // without a source if no value was found
	// SearchEnd is the revision at which the search for a value has given up, although backups have earlier ones; or 0.
	SearchEnd int64
}

// Exists reports whether the running cluster has the key.
func (k NamedKey) Exists() bool { return k.Now.ModRevision > 0 }

// findLastValues returns the keys of the request in key order, each once.
func findLastValues(ctx context.Context, f *history.Finder, client *etcd.Client, r keyQuery) ([]NamedKey, error) {
	names := slices.Compact(slices.Sorted(slices.Values(r.Keys)))
	if len(names) == 0 {
		return nil, nil
	}

	current := make([]dbfile.Version, len(names))
	for i, name := range names {
		current[i].Key = name
	}
	for k, err := range readEach(ctx, client, names) {
		if err != nil {
			return nil, adviseRights(err)
		}
		current[slices.Index(names, k.Key)] = k.Version
	}

	values, end, err := f.LastValues(ctx, r.Point.Source, current)
	if err != nil {
		return nil, err
	}

	var keys []NamedKey
	for _, now := range current {
		last, isKnown := values[now.Key]
		k := NamedKey{Now: now, Last: last}
		if !isKnown {
			k.SearchEnd = end
		} else if err := f.Admit(last.Point); err != nil {
			return nil, err
		}
		keys = append(keys, k)
	}
	return keys, nil
}

// findPrefixDeletion returns the deletion that has removed the missing keys below the prefixes. If no key is missing,
// it returns the last deletion, or nil. The error is a refusal if several deletions have removed the missing keys, or
// if the state just before the deletion is not known. end is the revision at which the search has given up, or 0.
func findPrefixDeletion(ctx context.Context, f *history.Finder, client *etcd.Client, leases liveLeases,
	r keyQuery) (_ *history.Deletion, end int64, _ error) {
	if len(r.Prefixes) == 0 {
		return nil, 0, nil
	}

	query := history.DeletionQuery{Exists: map[string]bool{}, After: r.Acknowledged, Leased: leases.selectReturning}
	for _, prefix := range r.Prefixes {
		query.Keys = append(query.Keys, dbfile.WithPrefix(prefix))
		_, current, err := history.CurrentKeys(ctx, client, dbfile.WithPrefix(prefix))
		if err != nil {
			return nil, 0, adviseRights(err)
		}
		for k, err := range current {
			if err != nil {
				return nil, 0, adviseRights(err)
			}
			query.Exists[k.Key] = true
		}
	}

	all, end, err := f.Deletions(ctx, r.Point.Source, query)
	if err != nil || len(all) == 0 {
		return nil, end, err
	}

	last := all[len(all)-1]
	all = slices.DeleteFunc(all, func(d history.Deletion) bool { return d.Missing == 0 })
	switch {
	case len(all) == 0:
		return &last, 0, f.Admit(last.Before)
	case len(all) > 1:
		return nil, 0, agents.Refusal{
			What: fmt.Sprintf("the missing keys were removed by %d deletions", len(all)),
			Risk: "some of them may have been intended, and no state has the last values of all keys",
		}.Offering(offerDeletions(all)...)
	case !all[0].Before.Exact():
		return nil, 0, agents.Refusal{
			What: "the state just before the deletion is not known; the last one before it is " + all[0].Before.String(),
			Risk: "keys return as they were then, and later ones do not return",
		}.Offering(offerDeletions(all)...)
	}
	return &all[0], 0, f.Admit(all[0].Before)
}

// offerDeletions returns a command for the state before each deletion, the newest first. Of many deletions, it offers
// the largest ones. Following several offers in this order gives each key its last value.
func offerDeletions(all []history.Deletion) (choices []message.Choice) {
	slices.SortStableFunc(all, func(a, b history.Deletion) int { return cmp.Compare(b.Missing, a.Missing) })
	offered := all[:min(len(all), maxOffers)]
	slices.SortFunc(offered, func(a, b history.Deletion) int { return cmp.Compare(b.Before.Revision, a.Before.Revision) })

	for _, d := range offered {
		note := "puts back " + DescribeDeletion(d) + ", and keys that were deleted later"
		if !d.Before.Exact() {
			note += "; their values can be outdated"
		}
		choices = append(choices, message.Repeat(message.At(d.Before.Ref())).Noting(note))
	}
	if len(all) > len(offered) {
		choices = append(choices, message.Run("log").With(message.Flag{Name: "--since", Value: "24h ago"}).
			Noting("shows the smaller deletions, too"))
	}
	return choices
}

// DescribeDeletion returns which keys a deletion has removed, and when.
func DescribeDeletion(d history.Deletion) string {
	text := history.ShowKey(d.Key)
	if d.Missing > 1 {
		text += " and " + catalog.Count(d.Missing-1, "other key")
	}
	text += fmt.Sprintf(", deleted after revision %d", d.Before.Revision)
	if !d.Time.IsZero() {
		text += " and by " + d.Time.UTC().Format(time.RFC3339)
	}
	return text
}

package putback

import (
	"context"
	"slices"

	"go.etcd.io/etcd/api/v3/mvccpb"

	"github.com/requorum/requorum/agents"
	"github.com/requorum/requorum/agents/kubernetes"
	"github.com/requorum/requorum/agents/patroni"
	"github.com/requorum/requorum/internal/cluster"
	"github.com/requorum/requorum/internal/dbfile"
	"github.com/requorum/requorum/internal/history"
	"github.com/requorum/requorum/internal/state"
)

// A Request selects the keys to put back.
type Request struct {
	Point            state.Point
	Ranges           []dbfile.KeyRange // may overlap
	Overwrite, Exact bool              // see [Rules]
	Scopes           []string          // the directories of the configured Patroni scopes, each with its last slash
}

// Plan compares the past state with the running cluster, and decides for each key that differs. The error is an
// [agents.Refusal] if an object of Kubernetes would be written.
func Plan(ctx context.Context, f *state.Finder, client *cluster.Client, r Request) ([]Step, error) {
	var differences []history.Difference
	for i, keys := range r.Ranges {
		before, err := history.Keys(ctx, f, r.Point, keys)
		if err != nil {
			return nil, err
		}
		_, after, err := history.Current(ctx, client, keys)
		if err != nil {
			return nil, err
		}
		for d, err := range history.Compare(before, after) {
			if err != nil {
				return nil, err
			}
			known := slices.ContainsFunc(r.Ranges[:i], func(o dbfile.KeyRange) bool { return o.Contains(d.Key()) })
			if !known {
				differences = append(differences, d)
			}
		}
	}
	owner, err := patroniKeys(ctx, f, client, r, differences)
	if err != nil {
		return nil, err
	}
	rules := Rules{Overwrite: r.Overwrite, Exact: r.Exact, Protected: owner}
	if !r.Point.Exact() && len(differences) > 0 {
		if rules.Uncertain, err = findUncertain(ctx, f, r); err != nil {
			return nil, err
		}
	}
	var steps []Step
	for _, d := range differences {
		s := rules.Decide(d)
		if s.Skip == "" {
			if err := refuseKubernetes(d); err != nil {
				return nil, err
			}
		}
		steps = append(steps, s)
	}
	return steps, nil
}

// findUncertain returns a function that reports whether a key may have changed between the point and the state that
// was asked for. This is true of every key unless all revisions in between can be read.
func findUncertain(ctx context.Context, f *state.Finder, r Request) (func(key string) bool, error) {
	all := func(string) bool { return true }
	if r.Point.Until <= r.Point.Revision {
		return all, nil
	}
	parts, err := f.Parts(ctx, r.Point.Revision+1, r.Point.Until)
	if err != nil || len(parts) == 0 || parts[len(parts)-1].Last != r.Point.Until ||
		slices.ContainsFunc(parts, func(p state.Part) bool { return p.IsGap() || p.Source.Line != r.Point.Line }) {
		return all, err
	}
	changed := map[string]bool{}
	for _, part := range parts {
		for _, keys := range r.Ranges {
			for k, err := range history.Changes(ctx, f, part, keys) {
				if err != nil {
					return nil, err
				}
				changed[k.Key] = true
			}
		}
	}
	return func(key string) bool { return changed[key] }, nil
}

// refuseKubernetes returns a refusal if a key has an object of Kubernetes.
func refuseKubernetes(d history.Difference) error {
	for _, k := range []*history.Key{d.Before, d.After} {
		if k == nil {
			continue
		}
		value, err := k.Value()
		if err != nil {
			return err
		}
		if kubernetes.IsObject(value) {
			return agents.Refusal{
				What: state.ShowKey(k.Key) + " is an object of Kubernetes",
				Risk: "controllers do not see what is written behind the API server, and act on old objects",
				Flag: "no flag allows this: create the object again with kubectl, or choose other keys",
			}
		}
	}
	return nil
}

// patroniKeys returns a function that returns why a key must not be written because of Patroni. It recognises scopes in
// the past state and in the running cluster.
func patroniKeys(ctx context.Context, f *state.Finder, client *cluster.Client, r Request,
	differences []history.Difference) (func(key string, overwrite bool) string, error) {
	candidates := make(map[string]bool)
	for _, d := range differences {
		for _, dir := range patroni.PossibleScopes(d.Key()) {
			candidates[dir] = true
		}
	}
	scopes := make(map[string]bool)
	for _, dir := range r.Scopes {
		scopes[dir] = true
	}
	if len(candidates) > 0 {
		past, err := scopeKeys(ctx, f, r.Point, candidates)
		if err != nil {
			return nil, err
		}
		var running []*mvccpb.KeyValue
		for dir := range candidates {
			for _, name := range patroni.ScopeKeys() {
				found, err := client.Get(ctx, dir+name)
				if err != nil {
					return nil, err
				}
				running = append(running, found...)
			}
		}
		for _, keys := range []cluster.KeyList{past, running} {
			for _, dir := range patroni.ScopesOf(keys) {
				scopes[dir] = true
			}
		}
	}
	return func(key string, overwrite bool) string {
		for _, dir := range patroni.PossibleScopes(key) {
			switch {
			case !scopes[dir]:
			case key != dir+"config":
				return "Patroni owns it"
			case !overwrite:
				return "Patroni's configuration: --overwrite writes it"
			}
		}
		return ""
	}, nil
}

// scopeKeys returns the keys at a point that can belong to one of the scopes.
func scopeKeys(ctx context.Context, f *state.Finder, point state.Point, scopes map[string]bool) (
	cluster.KeyList, error) {
	all, err := history.Keys(ctx, f, point, dbfile.KeyRange{})
	if err != nil {
		return nil, err
	}
	var found cluster.KeyList
	for k, err := range all {
		if err != nil {
			return nil, err
		}
		if !slices.ContainsFunc(patroni.PossibleScopes(k.Key), func(dir string) bool { return scopes[dir] }) {
			continue
		}
		value, err := k.Value()
		if err != nil {
			return nil, err
		}
		found = append(found, &mvccpb.KeyValue{Key: []byte(k.Key), Value: value, Lease: k.Lease})
	}
	return found, nil
}

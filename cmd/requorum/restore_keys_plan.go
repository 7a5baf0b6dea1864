package main

import (
	"context"
	"iter"
	"slices"
	"strings"

	"go.etcd.io/etcd/api/v3/mvccpb"

	"github.com/requorum/requorum/agents"
	"github.com/requorum/requorum/agents/kubernetes"
	"github.com/requorum/requorum/agents/patroni"
	"github.com/requorum/requorum/internal/cluster"
	"github.com/requorum/requorum/internal/dbfile"
	"github.com/requorum/requorum/internal/history"
)

// planKeys compares the past state with the running cluster, and decides for each key that differs.
func (p *past) planKeys(ctx context.Context, client *cluster.Client, point history.Point, f restoreKeysFlags) (
	[]history.Step, error) {
	var differences []history.Difference
	ranges := f.ranges()
	for i, keys := range ranges {
		before, err := p.keys(ctx, point, keys)
		if err != nil {
			return nil, err
		}
		_, after, err := runningKeys(ctx, client, keys)
		if err != nil {
			return nil, err
		}
		for d, err := range history.Compare(before, after) {
			if err != nil {
				return nil, err
			}
			known := slices.ContainsFunc(ranges[:i], func(r dbfile.KeyRange) bool { return r.Contains(d.Key()) })
			if !known {
				differences = append(differences, d)
			}
		}
	}
	owner, err := p.patroniKeys(ctx, client, point, differences)
	if err != nil {
		return nil, err
	}
	rules := history.Rules{Overwrite: f.overwrite, Exact: f.exact, Protected: owner}
	var steps []history.Step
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
				What: printable(k.Key) + " is an object of Kubernetes",
				Risk: "controllers do not see what is written behind the API server, and act on old objects",
				Flag: "no flag allows this: create the object again with kubectl, or choose other keys",
			}
		}
	}
	return nil
}

// patroniKeys returns a function that returns why a key must not be written because of Patroni. It recognises scopes in
// the past state and in the running cluster.
func (p *past) patroniKeys(ctx context.Context, client *cluster.Client, point history.Point,
	differences []history.Difference) (func(key string, overwrite bool) string, error) {
	candidates := make(map[string]bool)
	for _, d := range differences {
		for _, dir := range patroni.PossibleScopes(d.Key()) {
			candidates[dir] = true
		}
	}
	scopes := make(map[string]bool)
	for _, agent := range p.cluster.Agents {
		if agent.Kind() == "patroni" {
			scopes[agent.Name()+"/"] = true
		}
	}
	if len(candidates) > 0 {
		past, err := p.scopeKeys(ctx, point, candidates)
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
		for _, keys := range []keyList{past, running} {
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
func (p *past) scopeKeys(ctx context.Context, point history.Point, scopes map[string]bool) (keyList, error) {
	all, err := p.keys(ctx, point, dbfile.KeyRange{})
	if err != nil {
		return nil, err
	}
	var found keyList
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

// keyList implements [agents.Reader] for the recognition of scopes.
type keyList []*mvccpb.KeyValue

func (l keyList) Keys(prefix string) iter.Seq[*mvccpb.KeyValue] {
	return func(yield func(*mvccpb.KeyValue) bool) {
		for _, kv := range l {
			if strings.HasPrefix(string(kv.Key), prefix) && !yield(kv) {
				return
			}
		}
	}
}

func (keyList) Lease(int64) (int64, bool) { return 0, false }
func (keyList) Revision() int64           { return 0 }

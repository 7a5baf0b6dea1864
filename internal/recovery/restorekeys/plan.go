package restorekeys

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"iter"
	"slices"
	"strings"
	"time"

	"go.etcd.io/etcd/api/v3/mvccpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"

	"github.com/requorum/requorum/agents"
	"github.com/requorum/requorum/agents/kubernetes"
	"github.com/requorum/requorum/agents/patroni"
	"github.com/requorum/requorum/internal/etcd/cluster"
	"github.com/requorum/requorum/internal/etcd/dbfile"
	"github.com/requorum/requorum/internal/history/keydiff"
	"github.com/requorum/requorum/internal/history/state"
	"github.com/requorum/requorum/internal/k8s/kube"
	"github.com/requorum/requorum/internal/text/advice"
	"github.com/requorum/requorum/internal/text/safetext"
	"github.com/requorum/requorum/storage/catalog"
)

// A Request selects the keys to put back.
type Request struct {
	Cluster          string // its name
	Point            state.Point
	Ranges           []dbfile.KeyRange // may overlap
	Missing          []MissingKey      // have their own states instead of Point
	Unknown          []string          // named keys that the cluster lacks, and of which no value was found
	Overwrite, Exact bool              // see [Rules]
	// Undo resets the keys of a partial database that still are as restore-keys wrote them.
	Undo       bool
	Scopes     []string // the directories of the configured Patroni scopes, each with its last slash
	Kubernetes []string // the prefixes of API servers
	Quota      int64    // in bytes, of members that do not report theirs; 0 if unknown
	// HasDefaultEndpoint means that no one has named the endpoints, so the etcd there can be another cluster.
	HasDefaultEndpoint bool

	OtherCluster, IgnoreQuota bool // the answers to refusals
}

// Ranges returns the ranges of prefixes and keys. Without any, it returns that of all keys.
func Ranges(prefixes, keys []string) (all []dbfile.KeyRange) {
	for _, prefix := range prefixes {
		all = append(all, dbfile.WithPrefix(prefix))
	}
	for _, key := range keys {
		all = append(all, dbfile.OneKey(key))
	}
	if all == nil {
		return []dbfile.KeyRange{{}}
	}
	return all
}

// Repeat returns the words for what a repeated command needs to select the same keys. at was given at the time now.
func (r Request) Repeat(at string, now time.Time) string {
	switch {
	case r.Undo, len(r.Missing) > 0:
		return ""
	case r.Point.Exact():
		return " with --at " + r.Point.Ref()
	}
	ref, _ := state.ParseRef(at, now) // it was resolved; the point itself would also select the uncertain keys
	return " with --at " + ref.String()
}

// Show writes one line for each step.
func Show(out io.Writer, steps []Step) error {
	w := bufio.NewWriter(out)
	for _, s := range steps {
		action, why := s.Action(), ""
		if s.Skip != "" {
			action, why = "leave", "  ("+s.Skip+")"
		}
		fmt.Fprintf(w, "%-9s  %s%s\n", action, safetext.Line(s.Key()), why)
	}
	return w.Flush()
}

// Plan compares the past state with the running cluster, and decides for each key that differs. The steps are valid
// until f is closed. The error is an [agents.Refusal] if the state is of another cluster, if an object of Kubernetes
// would be written, or if the writes do not fit into the quota.
//
// unseen reports that keys without a step may have been different in the state that was asked for.
func Plan(ctx context.Context, f *state.Finder, client *cluster.Client, r Request) (steps []Step, unseen bool,
	err error) {
	if r.Undo && (!r.Point.Partial() || r.Point.Past) {
		return nil, false, fmt.Errorf("%w: --undo needs the ID that restore-keys printed, which %s also shows; "+
			"for other states, give --at", catalog.ErrReference, advice.Mention(ctx, "list"))
	}
	if !r.Undo && r.Point.Partial() { // it does not know the other keys
		return nil, false, r.Point.RefusePartial()
	}
	if err := refuseForeign(ctx, f, client, r); err != nil {
		return nil, false, err
	}
	members, err := client.Status(ctx)
	if err == nil {
		err = refuseDiverged(ctx, client, members, r)
	}
	if err != nil {
		return nil, false, err
	}
	differences, err := compare(ctx, f, client, r)
	if err != nil {
		return nil, false, adviseRights(err)
	}
	rules := Rules{Overwrite: r.Overwrite, Exact: r.Exact}
	if rules.Protected, err = patroniKeys(ctx, f, client, r, differences); err != nil {
		return nil, false, err
	}
	if r.Undo {
		rules.Untouched, err = findUntouched(ctx, f, r.Point.Source, differences)
	} else if !r.Point.Exact() {
		var d doubt
		d, err = findDoubt(ctx, f, r, differences)
		wentOn := func(m cluster.MemberStatus) bool { return m.Revision != r.Point.Revision }
		rules.Uncertain, unseen = d.covers, d.unseen && slices.ContainsFunc(members, wentOn)
	}
	if err != nil {
		return nil, false, err
	}
	for _, d := range differences {
		s := rules.Decide(d)
		if s.Skip == "" {
			if err := refuseKubernetes(d, r.Kubernetes); err != nil {
				return nil, false, err
			}
		}
		steps = append(steps, s)
	}
	return steps, unseen, refuseQuota(ctx, client, r, steps)
}

// compare returns the selected keys that differ, each once. Their values are in files.
func compare(ctx context.Context, f *state.Finder, client *cluster.Client, r Request) ([]keydiff.Difference, error) {
	values, err := f.Temp()
	if err != nil {
		return nil, err
	}
	var differences []keydiff.Difference
	selections := r.selections()
	for i, s := range selections {
		before, err := keydiff.Keys(ctx, f, s.point, s.keys)
		if err != nil {
			return nil, err
		}
		var after iter.Seq2[keydiff.Key, error]
		if s.point.Partial() {
			after, err = currentOfPartial(ctx, f, client, s.point.Source, s.keys)
		} else {
			_, after, err = keydiff.Current(ctx, client, s.keys)
		}
		if err != nil {
			return nil, err
		}
		for d, err := range keydiff.Compare(before, after) {
			if err != nil {
				return nil, err
			}
			if slices.ContainsFunc(selections[:i], func(o selection) bool { return o.keys.Contains(d.Key()) }) {
				continue
			}
			if d.After != nil {
				if err := d.After.Spill(values); err != nil {
					return nil, fmt.Errorf("keep the present values in spool_dir: %w", err)
				}
			}
			differences = append(differences, d)
		}
	}
	return differences, nil
}

// refuseKubernetes returns a refusal if a key has an object of an API server. Other programs store the same JSON, so
// that counts only below one of the prefixes.
func refuseKubernetes(d keydiff.Difference, prefixes []string) error {
	isBelow := slices.ContainsFunc(prefixes, func(prefix string) bool { return strings.HasPrefix(d.Key(), prefix) })
	for _, k := range []*keydiff.Key{d.Before, d.After} {
		if k == nil {
			continue
		}
		value, err := k.Value()
		if err != nil {
			return err
		}
		if isBelow && kubernetes.IsObject(value) || kube.HasOwnForm(value) {
			return agents.Refusal{
				What: state.ShowKey(k.Key) + " is an object of Kubernetes",
				Risk: "the write would bypass validation, admission and the audit log of the API server",
			}.Offering(advice.Run("kube undelete").With(advice.Switch("--help")).
				Noting("shows how objects return through the API server; no flag of restore-keys allows this"))
		}
	}
	return nil
}

// patroniKeys returns a function that returns why a key must not be written because of Patroni. It recognises scopes in
// the past state, and in those keys of the running cluster that the user may read.
func patroniKeys(ctx context.Context, f *state.Finder, client *cluster.Client, r Request,
	differences []keydiff.Difference) (func(key string, overwrite bool) string, error) {
	candidates := make(map[string]bool)
	for _, d := range differences {
		for _, dir := range patroni.PossibleScopes(d.Key()) {
			candidates[dir] = true
		}
	}
	scopes, held := make(map[string]bool), make(map[string]bool)
	for _, dir := range r.Scopes {
		scopes[dir] = true
	}
	if len(candidates) > 0 {
		var past []cluster.KeyList
		for _, point := range r.points() {
			keys, err := scopeKeys(ctx, f, point, candidates)
			if err != nil {
				return nil, err
			}
			past = append(past, keys)
		}

		var running []*mvccpb.KeyValue
		for dir := range candidates {
			for _, name := range patroni.ScopeKeys() {
				found, err := readScopeKey(ctx, client, dir+name)
				if err != nil && !errors.Is(err, rpctypes.ErrPermissionDenied) {
					return nil, err
				}
				running = append(running, found...)
			}
		}
		for _, keys := range append(past, running) {
			for _, dir := range patroni.ScopesOf(keys) {
				scopes[dir] = true
			}
			for _, kv := range keys {
				held[string(kv.Key)] = held[string(kv.Key)] || patroni.IsHeld(kv.Value)
			}
		}
	}
	return func(key string, overwrite bool) string {
		for _, dir := range patroni.PossibleScopes(key) {
			switch {
			case !scopes[dir]:
			case key != dir+"config":
				return "Patroni owns it"
			case held[key]:
				return "a restore holds the scope, or held it then: finish that, or choose another moment"
			case !overwrite:
				return "Patroni's configuration: --overwrite writes it"
			}
		}
		return ""
	}, nil
}

// readScopeKey returns a key of the running cluster, or all keys below a name that ends with a slash.
func readScopeKey(ctx context.Context, client *cluster.Client, name string) ([]*mvccpb.KeyValue, error) {
	if strings.HasSuffix(name, "/") {
		return client.Get(ctx, name)
	}
	kv, err := client.GetKey(ctx, name)
	if kv == nil {
		return nil, err
	}
	return []*mvccpb.KeyValue{kv}, nil
}

// scopeKeys returns the keys at a point that can belong to one of the scopes.
func scopeKeys(ctx context.Context, f *state.Finder, point state.Point, scopes map[string]bool) (
	cluster.KeyList, error) {
	all, err := keydiff.Keys(ctx, f, point, dbfile.KeyRange{})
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

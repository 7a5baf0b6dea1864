package undelete

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"iter"
	"slices"
	"strings"

	"go.etcd.io/etcd/api/v3/mvccpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"

	"github.com/requorum/requorum/agents"
	"github.com/requorum/requorum/agents/kubernetes"
	"github.com/requorum/requorum/agents/patroni"
	"github.com/requorum/requorum/internal/dbfile"
	"github.com/requorum/requorum/internal/etcd"
	"github.com/requorum/requorum/internal/history"
	"github.com/requorum/requorum/internal/kube"
	"github.com/requorum/requorum/internal/message"
	"github.com/requorum/requorum/storage/catalog"
)

// A keyQuery is a [KeysRequest] with its state, and with what the configuration adds.
type keyQuery struct {
	Cluster        string   // its name
	Keys, Prefixes []string // may overlap; the empty prefix selects all keys
	Point          history.Point
	// Searches means that no state was named, and Point is the newest stored one. Each of Keys then gets its value before
	// its last change, and the prefixes get the state before the deletion of their missing keys.
	Searches     bool
	Acknowledged int64 // the search ignores deletions up to this revision

	Overwrite, Exact bool // see [keyRules]
	// Undo resets the keys of a partial database that still are as restore-keys wrote them.
	Undo       bool
	Scopes     []string // the directories of the configured Patroni scopes, each with its last slash
	Kubernetes []string // the prefixes of API servers
	Quota      int64    // in bytes, of members that do not report theirs; 0 if unknown
	// HasDefaultEndpoint means that no one has named the endpoints, so the etcd there can be another cluster.
	HasDefaultEndpoint bool
	// IsRedirected means that a flag has replaced the endpoints of a configuration.
	IsRedirected bool

	OtherCluster, IgnoreQuota bool // allow what would be refused
}

func (r keyQuery) ranges() (all []dbfile.KeyRange) {
	for _, key := range r.Keys {
		all = append(all, dbfile.OneKey(key))
	}
	for _, prefix := range r.Prefixes {
		all = append(all, dbfile.WithPrefix(prefix))
	}
	return all
}

// A KeysPlan is the comparison of the past with the running cluster.
type KeysPlan struct {
	Steps []KeyStep // one for each key that differs, also if it is skipped
	// Point is the state of the prefixes, or else that of the first key.
	Point    history.Point
	Deletion *history.Deletion // what a search has found for the prefixes, or nil
	Named    []NamedKey        // what a search has found for the keys
	// SearchEnd is the revision at which the search for a deletion below the prefixes has given up, although backups have
	// earlier ones; or 0.
	SearchEnd int64

	// Unknown are the requested keys and prefixes for which there is no past value.
	Unknown []string
	// IsIncomplete means that a requested key will not get, or may not get, the value that was asked for. Keys that are
	// skipped below a prefix do not count, unless the prefix has no others.
	IsIncomplete bool
	// HasUncertainKeys means that only an earlier state than the one asked for is known for some keys.
	HasUncertainKeys bool

	selections []selection // for a key in several selections, the first one counts
}

// A selection is a requested key or prefix, and the state from which it is put back.
type selection struct {
	name  string
	keys  dbfile.KeyRange
	point history.Point
}

// IsSearchCut reports whether a search has given up on a key or on the prefixes before the first backup.
func (p KeysPlan) IsSearchCut() bool {
	return p.SearchEnd > 0 || slices.ContainsFunc(p.Named, func(k NamedKey) bool { return k.SearchEnd > 0 })
}

// Writes returns the steps that are not skipped.
func (p KeysPlan) Writes() []KeyStep {
	return slices.DeleteFunc(slices.Clone(p.Steps), func(s KeyStep) bool { return s.Skip != "" })
}

// ShowKeySteps writes one line for each step.
func ShowKeySteps(out io.Writer, steps []KeyStep) error {
	w := bufio.NewWriter(out)
	for _, s := range steps {
		action, why := s.Action(), ""
		if s.Skip != "" {
			action, why = "leave", "  ("+s.Skip+")"
		}
		fmt.Fprintf(w, "%-9s  %s%s\n", action, message.SafeLine(s.Key()), why)
	}
	return w.Flush()
}

// newKeysPlan compares the past state with the running cluster, and decides for each key that differs. The steps are
// valid until f is closed. The error is an [agents.Refusal] if the state is of another cluster, if a search finds no
// single state, if an object of Kubernetes would be written, or if the writes do not fit into the quota.
func newKeysPlan(ctx context.Context, f *history.Finder, client *etcd.Client, r keyQuery) (p KeysPlan, err error) {
	if r.Undo && (!r.Point.Partial() || r.Point.Past) {
		return p, fmt.Errorf("%w: --undo needs the ID that restore-keys printed, which %s also shows; "+
			"for other states, give --at", catalog.ErrReference, message.Mention(ctx, "list"))
	}
	if !r.Undo && r.Point.Partial() { // it does not know the other keys
		return p, r.Point.RefusePartial()
	}
	if r.Exact && r.Point.Extracted.IsKeyList { // a pipe is known only once it is read
		return p, errExactOfList
	}
	if err := refuseRedirect(ctx, f, client, r); err != nil {
		return p, err
	}
	if err := refuseForeign(ctx, f, client, r); err != nil {
		return p, err
	}
	leases := liveLeases{client: client, kubernetes: r.Kubernetes, granted: map[int64]int64{}}
	members, err := client.Status(ctx)
	if err == nil {
		err = refuseDiverged(ctx, client, members, r)
	}
	if err == nil {
		err = p.selectStates(ctx, f, client, leases, r)
	}
	if err != nil {
		return p, err
	}
	differences, err := compare(ctx, f, client, p.selections)
	if err != nil {
		return p, adviseRights(err)
	}
	rules := keyRules{Overwrite: r.Overwrite, Exact: r.Exact}
	if rules.Protected, err = patroniKeys(ctx, f, client, r.Scopes, p.points(), differences); err != nil {
		return p, err
	}
	if rules.Obstacles, err = leases.findObstacles(ctx, f, r, p.Point, differences); err != nil {
		return p, err
	}
	switch {
	case r.Undo:
		rules.Untouched, err = findUntouched(ctx, f, r.Point.Source, differences)
	case r.Searches: // a guess may create a key, but not replace one
		rules.Uncertain = func(key string) bool {
			return slices.ContainsFunc(p.Named, func(k NamedKey) bool {
				return k.Now.Key == key && k.Exists() && !k.Last.IsFinal
			})
		}
	case !r.Point.Exact():
		var uncertain uncertainKeys
		uncertain, err = findUncertainKeys(ctx, f, r, differences)
		wentOn := func(m etcd.MemberStatus) bool { return m.Revision != r.Point.Revision }
		rules.Uncertain, p.HasUncertainKeys = uncertain.covers, uncertain.unseen && slices.ContainsFunc(members, wentOn)
	}
	if err != nil {
		return p, err
	}
	for _, d := range differences {
		s := rules.Decide(d)
		if s.Skip == "" {
			if err := refuseKubernetes(d, r.Kubernetes); err != nil {
				return p, err
			}
		}
		p.Steps, p.HasUncertainKeys = append(p.Steps, s), p.HasUncertainKeys || s.Uncertain
	}
	if err := p.findUnmet(ctx, f, r); err != nil {
		return p, err
	}
	return p, refuseQuota(ctx, client, r, p.Steps)
}

// selectStates chooses the state for each requested key and prefix.
func (p *KeysPlan) selectStates(ctx context.Context, f *history.Finder, client *etcd.Client, leases liveLeases,
	r keyQuery) (err error) {
	p.Point = r.Point
	if r.Searches {
		if p.Deletion, p.SearchEnd, err = findPrefixDeletion(ctx, f, client, leases, r); err != nil {
			return err
		}
		if p.Named, err = findLastValues(ctx, f, client, r); err != nil {
			return err
		}
	} else {
		for _, key := range r.Keys {
			p.selections = append(p.selections, selection{key, dbfile.OneKey(key), r.Point})
		}
	}

	for _, k := range p.Named {
		if k.Last.Source != nil {
			p.selections = append(p.selections, selection{k.Now.Key, dbfile.OneKey(k.Now.Key), k.Last.Point})
		}
	}
	if p.Deletion != nil {
		p.Point = p.Deletion.Before
	} else if len(r.Prefixes) == 0 && len(p.selections) > 0 {
		p.Point = p.selections[0].point
	}
	for _, prefix := range r.Prefixes {
		p.selections = append(p.selections, selection{prefix, dbfile.WithPrefix(prefix), p.Point})
	}
	return nil
}

// points returns the states from which keys are put back, each once.
func (p KeysPlan) points() (all []history.Point) {
	for _, s := range p.selections {
		if !slices.Contains(all, s.point) {
			all = append(all, s.point)
		}
	}
	return all
}

// findUnmet sets Unknown and IsIncomplete.
func (p *KeysPlan) findUnmet(ctx context.Context, f *history.Finder, r keyQuery) error {
	steps := map[string]KeyStep{}
	for _, s := range p.Steps {
		steps[s.Key()] = s
		p.IsIncomplete = p.IsIncomplete || s.Skip != "" && (r.Undo || slices.Contains(r.Keys, s.Key()))
	}

	for _, k := range p.Named {
		_, differs := steps[k.Now.Key]
		switch isUnchanged := k.Now.Version == 1 && k.SearchEnd == 0; { // or an earlier call has put it back
		case !differs && !isUnchanged:
			p.Unknown = append(p.Unknown, k.Now.Key)
		case differs && !k.Last.IsFinal:
			p.IsIncomplete = true
		}
	}

	for _, s := range p.selections {
		_, differs := steps[s.name]
		if isKey := s.keys == dbfile.OneKey(s.name); r.Undo || isKey && (differs || r.Searches) {
			continue
		}
		hasKeys, hasRestorable, err := inspectSelection(ctx, f, s, steps)
		switch {
		case err != nil:
			return err
		case !hasKeys && r.Searches && slices.ContainsFunc(p.Steps, func(d KeyStep) bool { return s.keys.Contains(d.Key()) }):
			// Its keys are newer than all stored states, and none was deleted.
		case !hasKeys && !r.Exact:
			p.Unknown = append(p.Unknown, s.name)
		case hasKeys && !hasRestorable:
			p.IsIncomplete = true
		}
	}

	p.IsIncomplete = p.IsIncomplete || p.HasUncertainKeys || len(p.Unknown) > 0 || p.IsSearchCut()
	return nil
}

// inspectSelection reports whether the past state has any selected key, and any that is not left to its program.
func inspectSelection(ctx context.Context, f *history.Finder, s selection, steps map[string]KeyStep) (
	hasKeys, hasRestorable bool, err error) {
	keys, err := history.Keys(ctx, f, s.point, s.keys)
	if err != nil {
		return false, false, err
	}
	for k, err := range keys {
		if hasKeys = true; err != nil || !steps[k.Key].IsOwned {
			return true, true, err
		}
	}
	return hasKeys, false, nil
}

// compare returns the selected keys that differ, each once. Their values are in files.
func compare(ctx context.Context, f *history.Finder, client *etcd.Client, selections []selection) (
	[]history.KeyDifference, error) {
	values, err := f.Temp()
	if err != nil {
		return nil, err
	}
	var differences []history.KeyDifference
	for i, s := range selections {
		before, err := history.Keys(ctx, f, s.point, s.keys)
		if err != nil {
			return nil, err
		}
		var after iter.Seq2[history.Key, error]
		switch {
		case s.point.Partial():
			after, err = currentOfPartial(ctx, f, client, s.point.Source, s.keys)
		case s.point.Extracted.IsKeyList:
			after, err = currentOf(ctx, client, before)
		default:
			_, after, err = history.CurrentKeys(ctx, client, s.keys)
		}
		if err != nil {
			return nil, err
		}
		for d, err := range history.DiffKeys(before, after) {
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
func refuseKubernetes(d history.KeyDifference, prefixes []string) error {
	for _, k := range []*history.Key{d.Before, d.After} {
		if k == nil {
			continue
		}
		value, err := k.Value()
		if err != nil {
			return err
		}
		if hasPrefix(d.Key(), prefixes) && kubernetes.IsObject(value) || kube.HasOwnForm(value) {
			return agents.Refusal{
				What: history.ShowKey(k.Key) + " is an object of Kubernetes",
				Risk: "the write would bypass validation, admission and the audit log of the API server",
			}.Offering(message.Run("kube undelete").With(message.Switch("--help")).
				Noting("shows how objects return through the API server; no flag of restore-keys allows this"))
		}
	}
	return nil
}

// patroniKeys returns a function that returns why a key must not be written because of Patroni. It recognises scopes in
// the past state, and in those keys of the running cluster that the user may read.
func patroniKeys(ctx context.Context, f *history.Finder, client *etcd.Client, configured []string,
	points []history.Point, differences []history.KeyDifference) (func(key string, overwrite bool) string, error) {
	candidates := make(map[string]bool)
	for _, d := range differences {
		for _, dir := range patroni.PossibleScopes(d.Key()) {
			candidates[dir] = true
		}
	}
	scopes, held := make(map[string]bool), make(map[string]bool)
	for _, dir := range configured {
		scopes[dir] = true
	}
	if len(candidates) > 0 {
		var past []etcd.KeyList
		for _, point := range points {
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
func readScopeKey(ctx context.Context, client *etcd.Client, name string) ([]*mvccpb.KeyValue, error) {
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
func scopeKeys(ctx context.Context, f *history.Finder, point history.Point, scopes map[string]bool) (
	etcd.KeyList, error) {
	all, err := history.Keys(ctx, f, point, dbfile.KeyRange{})
	if err != nil {
		return nil, err
	}
	var found etcd.KeyList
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

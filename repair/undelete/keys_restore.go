package undelete

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"github.com/requorum/requorum/backup"
	"github.com/requorum/requorum/cluster"
	"github.com/requorum/requorum/internal/dbfile"
	"github.com/requorum/requorum/internal/decide"
	"github.com/requorum/requorum/internal/etcd"
	"github.com/requorum/requorum/internal/history"
	"github.com/requorum/requorum/internal/message"
	"github.com/requorum/requorum/storage/catalog"
	"github.com/requorum/requorum/storage/repository"
)

// A KeysOperator follows [RestoreKeys]. The values in a proposal can be read only during these calls.
type KeysOperator interface {
	// ShowProposal is called before anything is written, also if nothing will be. An error ends the run.
	ShowProposal(*KeysProposal) error
	// Confirm reports whether the keys may be written. It is called only for [WriteIfConfirmed].
	Confirm(context.Context, *KeysProposal) (bool, error)
}

// A KeysProposal is a plan, with what an operator needs to judge it.
type KeysProposal struct {
	KeysPlan
	Action    WriteAction
	Endpoints []string // of the etcd that gets the keys

	// MeantAsPrefix has those unknown keys with which other keys of the state begin.
	MeantAsPrefix map[string]bool
	// FollowsRestore means that the current line continues an earlier line, which no search reads.
	FollowsRestore bool
}

// A KeysResult is what [RestoreKeys] has done.
type KeysResult struct {
	KeysPlan
	KeysOutcome
	// ExitCode says whether the requested keys have the values asked for. It applies only without an error.
	ExitCode int

	// RepeatAt and RepeatOverwrites are what the request needs in addition to write the same values again, after an
	// error that left some keys written.
	RepeatAt         string
	RepeatOverwrites bool
}

// errNotConfirmed means that the operator has declined the writes.
var errNotConfirmed = errors.New("not confirmed: nothing was written")

// RestoreKeys puts keys back into the running cluster. It saves their present values first. The result is nil if the
// run has ended before it could write. With an error and a result, some keys can be written.
//
// The error is an [agents.Refusal] if the state is of another cluster, if a search finds no single state, if an object
// of Kubernetes would be written, or if the writes do not fit into the quota.
func RestoreKeys(ctx context.Context, c *cluster.Cluster, r KeysRequest, op KeysOperator) (*KeysResult, error) {
	if err := r.Validate(); err != nil {
		return nil, err
	}
	client, err := c.Dial()
	if err != nil {
		return nil, err
	}
	defer client.Close()

	run := &keysRun{KeysRequest: r, cluster: c, client: client}
	point, err := run.openPast(ctx)
	if err != nil {
		return nil, run.offerFirstBackup(ctx, err)
	}
	defer run.finder.Close()

	proposal, err := run.propose(ctx, point)
	if err != nil {
		return nil, err
	}
	if err := op.ShowProposal(proposal); err != nil {
		return nil, err
	}
	if proposal.Action == WriteIfConfirmed {
		if confirmed, err := op.Confirm(ctx, proposal); err != nil || !confirmed {
			return nil, errors.Join(err, errNotConfirmed)
		}
	}
	return run.carryOut(ctx, proposal)
}

// A keysRun is one call of [RestoreKeys], with its connections.
type keysRun struct {
	KeysRequest
	cluster *cluster.Cluster
	client  *etcd.Client

	places backup.SafetyCopyPlaces // where the present keys are saved
	repo   *repository.Repository  // with the past state
	finder *history.Finder
}

// openPast opens the stores, and returns the state that the request names, or else the newest stored one. After a
// success, the caller closes r.finder.
func (r *keysRun) openPast(ctx context.Context) (point history.Point, err error) {
	c := r.cluster
	if r.places, err = c.SafetyCopyPlaces(ctx); err != nil {
		return point, err
	}
	r.places.HasNoStore = r.HasNoStore
	if r.repo, err = r.places.Containing(ctx, r.Undo); err != nil {
		return point, err
	}

	if r.Undo != "" && r.HasNoStore {
		if _, isSaved := history.Load(ctx, r.repo).Backup(r.Undo); !isSaved {
			return point, message.Usage("%s has no safety copy %s: give the -c, --store or --spool-dir of the run that "+
				"saved it", c.Spool().Dir, r.Undo)
		}
	}

	wanted := history.Request{At: cmp.Or(r.Undo, r.At), Writes: true, Undoes: r.Undo != ""}
	if r.NamesState() {
		r.finder, point, err = c.FindPointIn(ctx, r.repo, wanted)
		return point, err
	}

	if r.finder, err = c.FinderIn(ctx, r.repo); err != nil {
		return point, err
	}
	if point, err = c.Resolve(ctx, r.finder, wanted); err != nil {
		r.finder.Close()
	} else if point.Note != "" {
		c.Note("%s", point.Note)
	}
	return point, err
}

// newQuery returns what the request and the configuration ask for.
func (r *keysRun) newQuery(ctx context.Context, point history.Point) keyQuery {
	settings := r.cluster.Settings
	q := keyQuery{
		Cluster: settings.Name, Keys: r.Keys, Prefixes: r.Prefixes,
		Point: point, Undo: r.Undo != "", Searches: !r.NamesState(),
		Overwrite: r.Overwrite || r.asksToOverwrite(), Exact: r.Exact,
		Scopes: settings.Scopes(), Kubernetes: settings.KubernetesPrefixes(), Quota: int64(settings.Thresholds.Quota),
		HasDefaultEndpoint: r.cluster.HasDefaultEndpoint, IsRedirected: r.IsRedirected,
		OtherCluster: r.OtherCluster, IgnoreQuota: r.IgnoreQuota,
	}
	if len(q.Keys)+len(q.Prefixes) == 0 {
		q.Prefixes = []string{""}
	}
	if q.Searches && len(q.Prefixes) > 0 {
		q.Acknowledged = decide.DeletionIntent.Read(ctx, r.repo, point.Line, time.Time{})
	}
	return q
}

// propose compares the past with the running cluster.
func (r *keysRun) propose(ctx context.Context, point history.Point) (*KeysProposal, error) {
	plan, err := newKeysPlan(ctx, r.finder, r.client, r.newQuery(ctx, point))
	if err != nil {
		return nil, err
	}
	current, _ := catalog.Current(r.finder.Lines)
	p := &KeysProposal{KeysPlan: plan, Action: r.chooseAction(plan), Endpoints: r.client.Endpoints(),
		MeantAsPrefix: map[string]bool{}, FollowsRestore: current.Parent != ""}

	for _, name := range plan.Unknown {
		if slices.Contains(r.Keys, name) && !plan.NamedKeyExists(name) {
			if p.MeantAsPrefix[name], err = r.hasKeysBelow(ctx, plan.Point, name); err != nil {
				return nil, err
			}
		}
	}
	return p, nil
}

// NamedKeyExists reports whether a key was searched for, and exists in the running cluster.
func (p KeysPlan) NamedKeyExists(key string) bool {
	return slices.ContainsFunc(p.Named, func(k NamedKey) bool { return k.Now.Key == key && k.Exists() })
}

// hasKeysBelow reports whether a state has a key with a prefix.
func (r *keysRun) hasKeysBelow(ctx context.Context, point history.Point, prefix string) (bool, error) {
	keys, err := history.Keys(ctx, r.finder, point, dbfile.WithPrefix(prefix))
	if err != nil {
		return false, err
	}
	for _, err := range keys {
		return err == nil, err
	}
	return false, nil
}

// carryOut saves and writes the keys, if the action is to write.
func (r *keysRun) carryOut(ctx context.Context, p *KeysProposal) (result *KeysResult, err error) {
	result = &KeysResult{KeysPlan: p.KeysPlan}
	if p.Action.changesCluster() {
		result.KeysOutcome, err = applyKeys(ctx, r.finder, r.client, r.places, p.Writes())

		mayBeMissed := r.At != "" && r.cluster.File == nil && r.finder.Unlisted() == nil
		if err == nil && mayBeMissed {
			r.cluster.SettleMissed(ctx, r.repo)
		}
	}
	result.ExitCode = r.chooseExitCode(p.KeysPlan, result.KeysOutcome)
	result.RepeatAt, result.RepeatOverwrites = r.findRepetition(p.KeysPlan)
	return result, err
}

// findRepetition returns what a repeated request needs to write the same values.
func (r *keysRun) findRepetition(plan KeysPlan) (at string, overwrites bool) {
	switch {
	case len(plan.Named) == 1 && plan.Named[0].Exists() && r.asksToOverwrite():
		return plan.Point.Ref(), true
	case r.Undo != "", len(plan.Named) > 0:
		return "", false
	case plan.Point.Exact():
		return plan.Point.Ref(), false
	}
	ref, _ := history.ParseRef(r.At, r.finder.Now) // it was resolved; the point would also select the uncertain keys
	return ref.String(), false
}

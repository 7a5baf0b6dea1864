package undelete

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"

	"github.com/requorum/requorum/agents"
	"github.com/requorum/requorum/internal/etcd"
	"github.com/requorum/requorum/internal/history"
	"github.com/requorum/requorum/internal/message"
	"github.com/requorum/requorum/storage/catalog"
)

// refuseForeign returns a refusal if the past state is of another cluster than the one at the endpoints.
func refuseForeign(ctx context.Context, f *history.Finder, client *etcd.Client, r keyQuery) error {
	source := history.Cluster{Where: "in " + r.Point.Source.String()}
	switch {
	case r.OtherCluster, r.Point.Kind == history.KindCluster:
		return nil
	case r.Point.Manifest != nil:
		source = history.ClusterOfBackup(*r.Point.Manifest)
	}
	if len(source.Members) == 0 { // of an import or a file
		if _, err := f.Open(ctx, r.Point.Source); err != nil {
			return err
		}
		for _, m := range r.Point.Report().Members {
			source.Members = append(source.Members, history.Member{ID: etcd.HexID(m.ID), Name: m.Name, PeerURLs: m.PeerURLs})
		}
	}

	switch found := findForeign(ctx, f, client, source, r.Point.Line); {
	case found == nil:
		return nil
	case r.HasDefaultEndpoint && found.Backup == "": // else the store also has backups of this etcd
		return refuseLocalEtcd(*found, r.Cluster)
	default:
		return found.Refusal(r.Cluster)
	}
}

// refuseRedirect returns a refusal if endpoints that replace the configured ones lead to another cluster. No flag
// accepts that, because the safety copy would be stored with the backups of the configured cluster.
func refuseRedirect(ctx context.Context, f *history.Finder, client *etcd.Client, r keyQuery) error {
	if !r.IsRedirected {
		return nil
	}
	current, _ := f.Current()
	for _, own := range f.CurrentCluster(ctx) {
		if found := findForeign(ctx, f, client, own, current.Line); found != nil {
			return agents.Refusal{
				What: fmt.Sprintf("the etcd at --endpoints is not cluster %s: %s", r.Cluster, found.What),
				Risk: "the keys of two clusters would be mixed",
			}.Offering(message.After("correct --endpoints; for another etcd, also give --store"))
		}
	}
	return nil
}

// findForeign returns how the cluster of some data on a line differs from the one at the endpoints, or nil.
func findForeign(ctx context.Context, f *history.Finder, client *etcd.Client, source history.Cluster,
	line string) *history.Mismatch {
	e := history.ClusterEvidence{Source: source, Resolve: history.SystemResolver(ctx),
		Members: history.AskClusters(ctx, "at the endpoints", client)}
	for _, c := range e.Members { // the keys go to these members, whichever ones are configured
		for _, m := range c.Members {
			e.Configured = append(e.Configured, history.Member{Name: m.Name, PeerURLs: m.PeerURLs})
		}
	}
	return f.FindForeign(ctx, e, line)
}

// refuseLocalEtcd returns the refusal for a call without --endpoints. There the data is probably right, and the etcd is
// the wrong one.
func refuseLocalEtcd(found history.Mismatch, name string) agents.Refusal {
	return agents.Refusal{
		What: fmt.Sprintf("the etcd on this machine is not cluster %s: %s", name, found.What),
		Risk: "it would get the keys of another cluster",
	}.Offering(
		message.Repeat(message.Flag{Name: "--endpoints", Value: "URL"}).OnlyIf(name+" runs elsewhere, at URL"),
		message.Repeat(message.Switch("--other-cluster")).OnlyIf("the etcd on this machine is meant to get these keys").
			Losing("the data that it replaces"))
}

// refuseDiverged returns an error if members are of different clusters, or have other data at the same raft index. Each
// member decides the conditions of a transaction by itself, so only some would write the keys.
func refuseDiverged(ctx context.Context, client *etcd.Client, all []etcd.MemberStatus, r keyQuery) error {
	if mixed := etcd.MixedClusters(all); mixed != "" {
		return fmt.Errorf("%s; %s shows how to repair that first", mixed, message.Mention(ctx, "check", r.Cluster))
	}
	if d := client.CompareData(ctx, all); d.What != "" {
		return fmt.Errorf("the members have different data (%s); %s shows how to repair that first",
			d.What, message.Mention(ctx, "check", r.Cluster))
	}
	return nil
}

// refuseSplitKeys returns an error if members differ in a key that is to be written: only one value would be saved.
func refuseSplitKeys(ctx context.Context, client *etcd.Client, steps []KeyStep) error {
	keys := make([]string, len(steps))
	for i, s := range steps {
		keys[i] = s.Key()
	}
	if key := client.CompareKeys(ctx, keys); key != "" {
		return fmt.Errorf("the members have different data in %s, so nothing is written: replace the wrong one first",
			history.ShowKey(key))
	}
	return context.Cause(ctx)
}

// findChanged looks again at the last moment, and returns the keys that were changed since the plan. The transactions
// compare only revisions, so it refuses a cluster that was rebuilt, and has another value at the same revision.
func findChanged(ctx context.Context, client *etcd.Client, steps []KeyStep) (map[string]bool, error) {
	seen, changed := map[string]*history.Key{}, map[string]bool{}
	for _, s := range steps {
		seen[s.Key()], changed[s.Key()] = s.After, s.After != nil // unless it is still there
	}
	for now, err := range readEach(ctx, client, slices.Collect(maps.Keys(seen))) {
		if err != nil {
			return nil, err
		}
		planned := seen[now.Key]
		if changed[now.Key] = planned == nil || now.ModRevision != planned.ModRevision; changed[now.Key] {
			continue
		}
		if same, err := history.SameValue(now, *planned); err != nil {
			return nil, err
		} else if !same {
			return nil, agents.Refusal{
				What: fmt.Sprintf("the cluster was replaced since the plan: %s has another value at revision %d",
					history.ShowKey(now.Key), now.ModRevision),
				Risk: "values would be overwritten that were neither shown nor saved",
			}.Offering(message.Repeat().Noting("plans anew"))
		}
	}
	return changed, nil
}

// refuseQuota returns a refusal if the writes can bring a member to its quota. Free pages in its database do not count,
// because they can be too scattered for the new rows.
func refuseQuota(ctx context.Context, client *etcd.Client, r keyQuery, steps []KeyStep) error {
	var need int64
	for _, s := range steps {
		if s.Skip == "" {
			need += rowBytes(s)
		}
	}
	if need == 0 || r.IgnoreQuota {
		return nil
	}
	need += min(need, maxBytes) // pages that a transaction replaces are not free at once
	for _, m := range client.Spaces(ctx, r.Quota) {
		if free := max(0, m.Quota-m.Size); need > free {
			return agents.Refusal{
				What: fmt.Sprintf("these keys need up to %s, and %s has %s free of its quota of %s",
					catalog.Size(need), m.Endpoint, catalog.Size(free), catalog.Size(m.Quota)),
				Risk: "at the quota, etcd raises NOSPACE and no client can write; compact and defragment, " +
					"raise --quota-backend-bytes, or choose fewer keys",
			}.Offering(message.After("make room in etcd"),
				message.Repeat(message.Switch("--ignore-quota")).OnlyIf("you know that the keys fit"))
		}
	}
	return nil
}

// rowBytes estimates by how much a step enlarges the database. etcd fills a page to 90 %, with at least two rows, and
// gives larger rows whole pages.
func rowBytes(s KeyStep) int64 {
	const page, rowOverhead = 4096, 64
	row := int64(len(s.Key())) + rowOverhead
	if s.Before != nil {
		row += s.Before.ValueSize
	}
	rows := max(2, page*9/10/row)
	return (rows*row + page - 1) / page * page / rows
}

// adviseRights replaces the advice in a denial by etcd, because putting keys back needs no root role.
func adviseRights(err error) error {
	if denied, ok := errors.AsType[*etcd.Error](err); ok && errors.Is(err, rpctypes.ErrPermissionDenied) {
		denied.Advice = "it needs the right to read and write the keys that were selected: " +
			"etcdctl role grant-permission ROLE readwrite KEY"
	}
	return err
}

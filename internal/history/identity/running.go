package identity

import (
	"context"
	"slices"

	"github.com/requorum/requorum/internal/etcd/cluster"
)

// CompareRunning compares the cluster at the endpoints with that of the members and that of the newest backup. It
// returns nothing if no endpoint answers, or if they lead to several clusters, which is reported with their health.
func (c Configuration) CompareRunning(ctx context.Context, stored Backups) []Finding {
	client, err := c.Connect(nil)
	if err != nil {
		return nil
	}
	defer client.Close()
	found := Ask(ctx, "at the endpoints", client)
	if len(found) != 1 {
		return nil
	}
	e := Gather(ctx, found[0], c)
	e.Backups = func() []Cluster { return Newest(ctx, stored) }
	return Compare(e)
}

// RunningID returns the cluster id that etcd reports at the endpoints, or "" if no member answers.
func (c Configuration) RunningID(ctx context.Context) string {
	client, err := c.Connect(nil)
	if err != nil {
		return ""
	}
	defer client.Close()
	statuses, err := client.Status(ctx)
	if err != nil {
		return ""
	}
	i := slices.IndexFunc(statuses, func(s cluster.MemberStatus) bool { return s.Err == nil })
	if i < 0 {
		return ""
	}
	return cluster.HexID(statuses[i].ClusterID)
}

// Advice returns what to try after a finding of [Configuration.CompareRunning] about the cluster with this name.
func (f Finding) Advice(name string) string {
	if f.Kind == MixedUp {
		return "correct endpoints or members: backups are taken from the former, and a restore rebuilds the latter"
	}
	return "if this configuration was copied from another cluster, give it a name or a path of its own; if " + name +
		" was moved to other machines, take a backup, and confirm its line with requorum lines accept"
}

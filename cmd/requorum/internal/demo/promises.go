package demo

import (
	"context"
	"errors"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/requorum/requorum/restore"
)

// checkPromises checks from outside what a restore promises. leader is the agent that led before the disaster.
func (d *demo) checkPromises(ctx context.Context, report restore.Report, leader string) error {
	d.step("After the restore:")
	d.check("the cluster is healthy and proven", report.OK,
		"%d members, RPO %.1f s, RTO %.1f s", len(report.Members), report.RPOSeconds, report.RTOSeconds)
	ghosts := 0
	for _, g := range report.Ghosts {
		ghosts += g.Count
	}
	old, err := d.client.Get(ctx, scope, clientv3.WithPrefix(), clientv3.WithMaxCreateRev(report.TargetRevision))
	if err != nil {
		return err
	}
	d.check("no old leased key is left", ghosts > len(names) && len(old.Kvs) == 0,
		"%d removed from the file, %d keys older than the restore", ghosts, len(old.Kvs))
	for _, a := range report.Agents {
		d.check("agents are back: "+a.Name, a.OK, "%s", a.Verdict)
	}
	now, err := leaderOf(ctx, d.client)
	if err != nil {
		return err
	}
	d.check("the last leader leads, not the backup's", now == leader && now != names[0],
		"%s leads; the backup has %s", now, names[0])
	if err := d.checkLateKey(ctx); err != nil {
		return err
	}
	kept, _ := d.app.upTo(max(d.late.Revision, report.Source.Revision))
	lost, err := d.countLost(ctx, kept)
	if err != nil {
		return err
	}
	d.check("all stored writes are there", lost == 0 && len(kept) > 0, "%d compared, %d differ", len(kept), lost)
	d.check("a watcher from before the disaster is notified", d.isCompacted(ctx), `its next event is "compacted"`)
	before := d.app.count()
	err = d.until(ctx, "new orders", func(context.Context) (bool, error) { return d.app.count() > before, nil })
	d.check("the application writes again", err == nil, "%d orders acknowledged in all", d.app.count())
	d.result.Keys["held"], d.result.Keys["lost"], d.result.Keys["ghosts"] = len(kept), lost, ghosts
	return nil
}

// countLost returns how many orders are missing or changed.
func (d *demo) countLost(ctx context.Context, kept []order) (lost int, err error) {
	got, err := d.client.Get(ctx, orderKeys, clientv3.WithPrefix())
	if err != nil {
		return 0, err
	}
	stored := make(map[order]bool, len(got.Kvs))
	for _, kv := range got.Kvs {
		stored[order{key: string(kv.Key), value: string(kv.Value), revision: kv.ModRevision}] = true
	}
	for _, o := range kept {
		if !stored[o] {
			lost++
		}
	}
	return lost, nil
}

// isCompacted reports whether the watch from before the disaster ends because its history is compacted.
func (d *demo) isCompacted(ctx context.Context) bool {
	ctx, cancel := context.WithTimeout(ctx, waitTimeout)
	defer cancel()
	for {
		select {
		case <-ctx.Done():
			return false
		case resp, open := <-d.watch:
			if errors.Is(resp.Err(), rpctypes.ErrCompacted) {
				return true
			}
			if !open {
				return false
			}
		}
	}
}

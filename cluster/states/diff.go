package states

import (
	"context"
	"fmt"
	"iter"

	"github.com/requorum/requorum/cluster"
	"github.com/requorum/requorum/internal/dbfile"
	"github.com/requorum/requorum/internal/etcd"
	"github.com/requorum/requorum/internal/history"
	"github.com/requorum/requorum/internal/message"
)

// A DiffRequest configures [Diff]. Each state is a revision, a moment or the ID of a backup.
type DiffRequest struct {
	Keys dbfile.KeyRange
	From string
	To   string // default the running cluster
}

// KeyDifferences are the keys that differ between two states. They and their values can be read until Close.
type KeyDifferences struct {
	All  iter.Seq2[history.KeyDifference, error]
	From history.Point
	To   *history.Point // nil for the running cluster

	RunningRevision int64 // at which the running cluster is read, or 0

	finder *history.Finder
	client *etcd.Client // nil unless the running cluster is read
}

// Close removes the databases that were downloaded, and ends the connection to etcd.
func (d *KeyDifferences) Close() {
	if d.client != nil {
		d.client.Close()
	}
	d.finder.Close()
}

// Diff compares the keys of two states. The caller closes the result.
func Diff(ctx context.Context, c *cluster.Cluster, r DiffRequest) (*KeyDifferences, error) {
	finder, err := c.Finder(ctx)
	if err != nil {
		return nil, err
	}

	d := &KeyDifferences{finder: finder}
	d.From, err = c.Resolve(ctx, finder, history.Request{At: r.From})
	switch {
	case err != nil:
	case r.To == "":
		err = d.compareRunning(ctx, c, r)
	default:
		err = d.compareStates(ctx, c, r)
	}
	if err != nil {
		d.Close()
		return nil, err
	}
	return d, nil
}

func (d *KeyDifferences) compareStates(ctx context.Context, c *cluster.Cluster, r DiffRequest) error {
	to, err := c.Resolve(ctx, d.finder, history.Request{At: r.To})
	if err != nil {
		return err
	}
	history.ShareSource(&d.From, &to)

	var states [2]dbfile.State
	for i, point := range []history.Point{d.From, to} {
		states[i].Revision = point.Revision
		if states[i].File, err = d.finder.Open(ctx, point.Source); err != nil {
			return err
		}
	}
	d.To, d.All = &to, history.DiffFiles(ctx, states[0], states[1], r.Keys)
	return nil
}

func (d *KeyDifferences) compareRunning(ctx context.Context, c *cluster.Cluster, r DiffRequest) (err error) {
	if d.client, err = c.Dial(); err != nil {
		return err
	}
	if vote := d.client.AskMajority(ctx); len(vote.Outvoted) > 0 {
		c.Note("warning: the members have different data, and the majority is compared: %s", vote.What)
	} else if vote.What != "" {
		return fmt.Errorf("the members have different data, and no majority agrees: %s; see: %s", vote.What,
			message.Mention(ctx, "check", c.Settings.Name))
	}

	revision, after, err := history.CurrentKeys(ctx, d.client, r.Keys)
	if err != nil {
		return err
	}
	before, err := history.Keys(ctx, d.finder, d.From, r.Keys)
	if err != nil {
		return err
	}
	d.RunningRevision, d.All = revision, history.DiffKeys(before, after)
	return nil
}

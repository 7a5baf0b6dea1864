package requorum

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"iter"
	"strings"
	"time"

	"github.com/requorum/requorum/cluster"
	"github.com/requorum/requorum/cluster/states"

	"github.com/requorum/requorum/internal/dbfile"
	"github.com/requorum/requorum/internal/message"
	"github.com/requorum/requorum/restore/datadir"
	"github.com/requorum/requorum/restore/summary"
)

// GetOptions configure [Cluster.Get]. Each is the flag of "requorum get" with the same name.
type GetOptions struct {
	Prefix bool
	At     string // the ID of a backup, a revision, or a moment such as "10m ago"; default the newest stored state
}

// A KeyValue is a key of etcd in a past state.
type KeyValue struct {
	Key                                         string
	Value                                       []byte
	CreateRevision, ModRevision, Version, Lease int64

	// Revision identifies the state that was read. If no stored state has the requested point, the last earlier state is
	// read.
	Revision int64
	// IsUncertain means that the key may have changed before that point, because no stored state has the point.
	IsUncertain bool
}

// Get yields a key, or the keys with a prefix in their order, as "requorum get" does. It reads one value at a time. An
// error is the last element.
func (c *Cluster) Get(ctx context.Context, key string, o GetOptions) iter.Seq2[KeyValue, error] {
	selected := dbfile.OneKey(key)
	if o.Prefix {
		selected = dbfile.WithPrefix(key)
	}

	return func(yield func(KeyValue, error) bool) {
		err := c.call(ctx, "get", cluster.Reader, func(ctx context.Context, opened *cluster.Cluster) error {
			if key == "" && !o.Prefix {
				return message.Usage("the key is empty: for all keys, set Prefix")
			}
			if opened.IsByFlags() { // as with --store, only the store is read
				opened.Settings.Endpoints = nil
			}
			past, err := states.Get(ctx, opened, states.GetRequest{Keys: selected, At: o.At})
			if err != nil {
				return err
			}
			defer past.Close()
			return yieldKeys(ctx, past, yield)
		})
		if err != nil {
			yield(KeyValue{}, err)
		}
	}
}

func yieldKeys(ctx context.Context, past *states.PastKeys, yield func(KeyValue, error) bool) error {
	for k, err := range past.All {
		if err := cmp.Or(err, context.Cause(ctx)); err != nil {
			return err
		}
		value, err := k.Value()
		if err != nil {
			return err
		}

		kv := KeyValue{Key: k.Key, Value: value, CreateRevision: k.CreateRevision, ModRevision: k.ModRevision,
			Version: k.Version.Version, Lease: k.Lease, Revision: cmp.Or(past.Compacted, past.Point.Revision),
			IsUncertain: k.Uncertain || past.Compacted == 0 && !past.Point.Exact()}
		if !yield(kv, nil) {
			break
		}
	}
	return nil
}

// RestoreOptions configure [Cluster.RestoreDataDir]. Each is the flag of "requorum restore" with the same name. Only
// DataDir is needed.
type RestoreOptions struct {
	DataDir  string // must be empty, or not exist
	SpoolDir string // the database passes through it in plain text; default the cluster's spool

	At string // the ID of a backup, a revision, or a moment such as "10m ago"; default the newest state
	As string // makes a copy with one member under this name, also while the cluster runs

	// Signers are public keys, as "requorum keygen --signing" prints them. With any, a state that none of them has
	// signed is refused.
	Signers []string

	WALDir                   string
	Name                     string // of the member; default from the backup
	InitialAdvertisePeerURLs string // default from the backup

	KeepLeased, DropLeased []string // prefixes of leased keys that keep their leases, and that are removed
}

func (o RestoreOptions) request() cluster.DataDirRequest {
	return cluster.DataDirRequest{
		At: o.At, As: o.As, KeepLeased: o.KeepLeased, DropLeased: o.DropLeased, DataDir: o.DataDir, WALDir: o.WALDir,
		Layout: datadir.Layout{Name: o.Name, PeerURLs: o.InitialAdvertisePeerURLs},
	}
}

// restoreOn is the restore of both [Cluster.RestoreDataDir] and [RestoreDataDir].
func (o RestoreOptions) restoreOn(ctx context.Context, c *cluster.Cluster) (datadir.Result, error) {
	if o.DataDir == "" {
		return datadir.Result{}, message.Usage("the data dir is missing")
	}
	result, err := c.RestoreDataDir(ctx, o.request(), nil)
	if errors.Is(err, datadir.ErrNeedsDecision) {
		err = fmt.Errorf("%w: run requorum restore --data-dir, or set As for a copy with one member", err)
	}
	return result, err
}

// Restored describes a data dir that was written.
type Restored struct {
	Backup   string // the ID of the backup that the state began with
	Revision int64  // of the state; the new cluster begins with a much higher one
	Keys     int64

	// Summary is what the command prints of its plan: which writes are lost, and all warnings. Show it to the operator.
	Summary string
	// FinishFile is for "requorum restore --finish", which verifies and records the restore after etcd has started.
	FinishFile string
}

// RestoreDataDir writes the data dir of a cluster with one member, as "requorum restore --data-dir" does. It only reads
// the stores, and neither stops nor starts etcd.
//
// The error is a [Refusal] if data could be lost, as when the old member answers, or the directory has data. A backup
// of several members, or with Patroni, needs As or the command, because an operator must answer questions.
func (c *Cluster) RestoreDataDir(ctx context.Context, o RestoreOptions) (restored Restored, err error) {
	err = c.call(ctx, "restore", cluster.Restorer, func(ctx context.Context, opened *cluster.Cluster) error {
		if err := (&cluster.Source{SpoolDir: o.SpoolDir, Signers: o.Signers}).Override(opened); err != nil {
			return err
		}
		if opened.HasDefaultEndpoint { // the etcd on this machine can be another cluster
			opened.Settings.Endpoints = nil
		}
		result, err := o.restoreOn(ctx, opened)
		if err != nil {
			return err
		}

		var text strings.Builder
		plan := result.Plan
		(&summary.Writer{Out: &text, Now: time.Now(), SeenUntil: opened.Queue().SeenUntil}).Plan(plan)
		restored = Restored{Backup: plan.Source.ID, Revision: plan.Source.Revision, Keys: plan.Prepared.Keys,
			Summary: text.String(), FinishFile: result.Decision}
		opened.Note("%s", restored.Summary)
		return nil
	})
	return restored, err
}

package requorum

import (
	"cmp"
	"context"
	"time"

	"github.com/requorum/requorum/cluster"
)

// A BackupInfo describes a stored backup.
type BackupInfo struct {
	ID          string
	Time        time.Time // when the snapshot began
	Revision    int64
	IsEncrypted bool
	Stores      []string // the names of the stores that have it
	Damaged     []string // the names of the stores whose copy is known to be damaged
}

// Backup takes a snapshot, checks it, and stores it, as "requorum backup" does. If the result has an ID, the backup
// exists, also beside an error, such as the failure of a second store.
func (c *Cluster) Backup(ctx context.Context) (info BackupInfo, err error) {
	err = c.call(ctx, "backup", cluster.Writer, func(ctx context.Context, opened *cluster.Cluster) error {
		b, err := opened.Backup(ctx, cluster.BackupRequest{})
		info = BackupInfo{ID: b.ID, Time: b.Time, Revision: b.Revision, IsEncrypted: b.Sealed(), Stores: b.Stores}
		return err
	})
	return info, err
}

// List returns the backups, the oldest first. With an error, there can be more.
func (c *Cluster) List(ctx context.Context) (all []BackupInfo, err error) {
	err = c.call(ctx, "list", cluster.Reader, func(ctx context.Context, opened *cluster.Cluster) error {
		listing, err := opened.List(ctx)
		for _, b := range listing.Backups {
			all = append(all, BackupInfo{ID: b.ID, Time: b.Time, Revision: b.Revision, IsEncrypted: b.Encrypted,
				Stores: b.Stores, Damaged: b.Damaged})
		}
		return cmp.Or(err, listing.Unread)
	})
	return all, err
}

// VerifyOptions configure [Cluster.Verify]. The zero value verifies the newest backup.
type VerifyOptions struct {
	ID   string // of a backup, or a moment such as "2h ago"
	All  bool   // every backup, the newest first
	Deep bool   // also start etcd on the database
}

// A Verdict is the result of the verification of one backup.
type Verdict struct {
	ID string
	OK bool // every copy was checked, and is good
	// Scope is how much was checked: "stored" (only the bytes, because the key is missing), "full" or "deep".
	Scope string
}

// Verify downloads and checks backups, and stores each verdict, as "requorum verify" does. The error is nil only if all
// are good. The verdicts are valid beside an error.
func (c *Cluster) Verify(ctx context.Context, o VerifyOptions) (verdicts []Verdict, err error) {
	err = c.call(ctx, "verify", cluster.Reader, func(ctx context.Context, opened *cluster.Cluster) error {
		result, err := opened.Verify(ctx, cluster.VerifyRequest{ID: o.ID, All: o.All, Deep: o.Deep}, nil)
		for _, v := range result.Backups {
			verdicts = append(verdicts, Verdict{ID: v.ID, OK: v.OK, Scope: string(v.Scope)})
		}
		return err
	})
	return verdicts, err
}

// ExpireOptions configure [Cluster.Expire]. Each is the flag of "requorum expire" with the same name.
type ExpireOptions struct {
	Plan          bool // change nothing
	AcceptUnusual bool // continue although the expiry looks like a mistake
}

// An Expired is a copy of a backup that the retention does not keep.
type Expired struct {
	ID, Store string
	IsDeleted bool
	DeleteAt  time.Time // if it is only marked: from then on, an expiry deletes it
}

// Expire applies the retention, as "requorum expire" does: it marks the backups that no rule keeps, and deletes those
// that were marked days ago. The result is valid beside an error.
func (c *Cluster) Expire(ctx context.Context, o ExpireOptions) (expired []Expired, err error) {
	err = c.call(ctx, "expire", cluster.Writer, func(ctx context.Context, opened *cluster.Cluster) error {
		report, err := opened.Expire(ctx, cluster.ExpireRequest{DryRun: o.Plan, AcceptUnusual: o.AcceptUnusual}, nil)
		if report == nil {
			return err
		}
		for _, b := range report.Backups {
			if !b.Keep {
				expired = append(expired, Expired{ID: b.ID, Store: b.Store, IsDeleted: b.Deleted, DeleteAt: b.DeleteAt})
			}
		}
		return err
	})
	return expired, err
}

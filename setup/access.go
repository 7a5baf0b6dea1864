package setup

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"

	"github.com/requorum/requorum/internal/disk"
	"github.com/requorum/requorum/internal/message"
	"github.com/requorum/requorum/storage"
)

// squashAdvice is for a server that takes root for another user.
const squashAdvice = "an NFS export needs the option no_root_squash, or all_squash with the service's user as anonuid"

// A ServiceUser is the account of the service. Only root can call its methods.
//
// Its methods find out whether it can share a directory with root. They try the operations of a backup and a restore as
// both, because modes do not show what groups, access lists and the server of a mount allow.
type ServiceUser struct {
	Name       string
	Credential *syscall.Credential // with all groups
}

// A sharedDir is a store, or the spool.
type sharedDir struct {
	Path    string
	Mounted bool   // as in the settings of a store
	Cluster string // the path of the backups in a store; empty for the spool
}

// Create makes a missing directory for the user. It leaves a missing parent or disk to the backup, which names them.
func (u ServiceUser) Create(ctx context.Context, d sharedDir) error {
	inDir := disk.NewTimedDir(d.Path)
	err := inDir.Do(ctx, func() error {
		_, err := os.Lstat(d.Path)
		return err
	})
	if !errors.Is(err, fs.ErrNotExist) {
		return err
	}

	// The user goes first, because a server may let no one change an owner.
	if u.run(ctx, accessRequest{Dir: d, Step: stepCreate}) == nil {
		return nil
	}

	err = accessRequest{Dir: d, Step: stepCreate}.perform(ctx)
	if errors.Is(err, storage.ErrNoBucket) {
		return nil
	}
	if err != nil {
		return err
	}

	return inDir.Do(ctx, func() error {
		err := os.Lchown(d.Path, int(u.Credential.Uid), int(u.Credential.Gid))
		if err == nil {
			return nil
		}

		_ = os.Remove(d.Path) // it is empty, and of no use to the service
		return fmt.Errorf("%w (%s)", err, squashAdvice)
	})
}

// Try returns why the user cannot take backups in a directory, or why one of the user and root cannot read what the
// other has written. It leaves nothing behind. The text of the error calls the user "it".
func (u ServiceUser) Try(ctx context.Context, d sharedDir) error {
	err := u.run(ctx, accessRequest{Dir: d, Step: stepBackUp})
	if refusal, ok := errors.AsType[*accessError](err); ok && refusal.IsDenied {
		return fmt.Errorf("it cannot write to %s (%w): %s", d.Path, err, message.QuoteCommand("chown", "-R", u.Name+":",
			d.Path))
	}
	if err != nil {
		return fmt.Errorf("it cannot use %s: %w", d.Path, err)
	}

	scratch := sharedDir{Path: filepath.Join(d.Path, ".probe-"+rand.Text())}
	defer func() { _ = u.run(context.WithoutCancel(ctx), accessRequest{Dir: scratch, Step: stepRemove}) }() // it is hidden
	if err := u.run(ctx, accessRequest{Dir: scratch, Step: stepWrite}); err != nil {
		return fmt.Errorf("it cannot use %s: %w", d.Path, err)
	}

	// A restore by root reads backups, and writes records that the service reads.
	if err := (accessRequest{Dir: scratch, Step: stepAnswer}).perform(ctx); err != nil {
		return fmt.Errorf("root could not restore its backups from %s: %w", d.Path, err)
	}
	if err := u.run(ctx, accessRequest{Dir: scratch, Step: stepRead}); err != nil {
		return fmt.Errorf("it cannot read what root writes to %s: %w (%s)", d.Path, err, squashAdvice)
	}
	return nil
}

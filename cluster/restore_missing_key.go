package cluster

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"golang.org/x/sys/unix"

	"github.com/requorum/requorum/agents"
	"github.com/requorum/requorum/internal/archive"
	"github.com/requorum/requorum/internal/history"
	"github.com/requorum/requorum/internal/message"
	"github.com/requorum/requorum/storage/catalog"
)

// FindMissingKey reports whether flags name no key, although all backups are known to be encrypted. flag gives the key.
// It is [KeyFlag], unless the configuration of this machine names a file that this user can read.
func (c *Cluster) FindMissingKey(ctx context.Context) (flag message.Flag, isMissing bool) {
	if len(c.urls) == 0 || c.Settings.IdentityFile != "" {
		return flag, false
	}
	repo, err := c.Repository(ctx)
	if err != nil {
		return flag, false
	}

	h := history.Load(ctx, repo)
	isPlain := func(b catalog.Snapshot) bool { return !b.Encrypted }
	if h.SnapsErr != nil || len(h.Snaps) == 0 || slices.ContainsFunc(h.Snaps, isPlain) {
		return flag, false
	}

	configured := c.configuredHere()
	if configured == nil || unix.Access(string(configured.Settings.IdentityFile), unix.R_OK) != nil {
		return KeyFlag, true
	}
	return message.Flag{Name: KeyFlag.Name, Value: string(configured.Settings.IdentityFile)}, true
}

// askForKeyFirst replaces the refusal of a restore if its key is missing, so that no one stops etcd or moves data for a
// command that must fail. It returns other errors as they are.
func (c *Cluster) askForKeyFirst(ctx context.Context, err error) error {
	if mayNeedKey := errors.As(err, new(agents.Refusal)) || errors.Is(err, archive.ErrCannotDecrypt); !mayNeedKey {
		return err
	}
	flag, isMissing := c.FindMissingKey(ctx)
	if !isMissing {
		return err
	}

	withKey := message.Repeat(flag)
	if flag == KeyFlag {
		withKey = withKey.After("find the FILE with the key, such as requorum.key from init")
	}
	return &message.Error{
		Err:   fmt.Errorf("%w: the backups are encrypted, and no key was given", archive.ErrCannotDecrypt),
		Offer: message.Of(withKey),
	}
}

package wiring

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"golang.org/x/sys/unix"

	"github.com/requorum/requorum/agents"
	"github.com/requorum/requorum/cluster"
	"github.com/requorum/requorum/internal/archive"
	"github.com/requorum/requorum/internal/history"
	"github.com/requorum/requorum/internal/message"
	"github.com/requorum/requorum/storage/catalog"
)

// lacksKey reports whether flags name no key, although all backups are known to be encrypted.
func lacksKey(ctx context.Context, t *Target) bool {
	if !t.UsesFlags() || t.Settings.IdentityFile != "" {
		return false
	}
	repo, err := t.Repository(ctx)
	if err != nil {
		return false
	}

	h := history.Load(ctx, repo)
	isPlain := func(b catalog.Snapshot) bool { return !b.Encrypted }
	return h.SnapsErr == nil && len(h.Snaps) > 0 && !slices.ContainsFunc(h.Snaps, isPlain)
}

// AskForKeyFirst replaces the refusal of a restore if its key is missing, so that no one stops etcd or moves data for a
// command that must fail. It returns other errors as they are.
func AskForKeyFirst(ctx context.Context, t *Target, err error) error {
	mayNeedKey := errors.As(err, new(agents.Refusal)) || errors.Is(err, archive.ErrCannotDecrypt)
	if !mayNeedKey || !lacksKey(ctx, t) {
		return err
	}

	flag, isKnown := findKeyFlag(t)
	withKey := message.Repeat(flag)
	if !isKnown {
		withKey = withKey.After("find the FILE with the key, such as requorum.key from init")
	}

	return &message.Error{
		Err:   fmt.Errorf("%w: the backups are encrypted, and no key was given", archive.ErrCannotDecrypt),
		Offer: message.Of(withKey),
	}
}

// SuggestMissingKey adds the key to the restores that are suggested from now on, if the flags lack it.
func SuggestMissingKey(ctx context.Context, t *Target) {
	if lacksKey(ctx, t) {
		flag, _ := findKeyFlag(t)
		t.SuggestKey(flag)
	}
}

// findKeyFlag returns the flag for the key of the backups. Its value is a placeholder, unless the configuration of this
// machine names a file that this user can read.
func findKeyFlag(t *Target) (flag message.Flag, isKnown bool) {
	configured := t.ConfiguredHere()
	if configured == nil || unix.Access(string(configured.Settings.IdentityFile), unix.R_OK) != nil {
		return cluster.KeyFlag, false
	}
	return message.Flag{Name: cluster.KeyFlag.Name, Value: string(configured.Settings.IdentityFile)}, true
}

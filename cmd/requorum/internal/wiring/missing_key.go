package wiring

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/requorum/requorum/agents"
	"github.com/requorum/requorum/cmd/requorum/internal/cli"
	"github.com/requorum/requorum/internal/store/seal"
	"github.com/requorum/requorum/internal/text/advice"
	"github.com/requorum/requorum/storage/catalog"
)

// LacksKey reports whether flags name no key, although all backups are known to be encrypted.
func LacksKey(ctx context.Context, t *Target) bool {
	if !t.UsesFlags() || t.Cluster.IdentityFile != "" {
		return false
	}
	repo, err := t.Repository(ctx)
	if err != nil {
		return false
	}

	backups, err := repo.Marked(ctx)
	isPlain := func(b catalog.Snapshot) bool { return !b.Encrypted }
	return err == nil && len(backups) > 0 && !slices.ContainsFunc(backups, isPlain)
}

// AskForKeyFirst replaces the refusal of a restore if its key is missing, so that no one stops etcd or moves data for a
// command that must fail. It returns other errors as they are.
func AskForKeyFirst(ctx context.Context, t *Target, err error) error {
	mayNeedKey := errors.As(err, new(agents.Refusal)) || errors.Is(err, seal.ErrCannotDecrypt)
	if !mayNeedKey || !LacksKey(ctx, t) {
		return err
	}

	return &advice.Error{
		Err:   fmt.Errorf("%w: the backups are encrypted, and no key was given", seal.ErrCannotDecrypt),
		Offer: advice.Of(advice.Repeat(cli.KeyFlag).After("find the FILE with the key, such as requorum.key from init")),
	}
}

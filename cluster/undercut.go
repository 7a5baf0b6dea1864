package cluster

import (
	"context"
	"errors"
	"fmt"

	"github.com/requorum/requorum/agents"
	"github.com/requorum/requorum/backup"
	"github.com/requorum/requorum/internal/history"
	"github.com/requorum/requorum/internal/message"
	"github.com/requorum/requorum/storage/repository"
)

// This file refuses calls that would weaken the encryption or the retention of earlier backups.

// ForWriting is [repository.Repository.ForWriting], with a refusal that offers the ways to continue.
func (c *Cluster) ForWriting(ctx context.Context, repo *repository.Repository) (*repository.Repository, error) {
	writer, err := repo.ForWriting(ctx)
	return writer, c.offerEncryption(err)
}

// offerEncryption turns [repository.ErrPlainText] into a refusal with the ways to continue. Other errors stay.
func (c *Cluster) offerEncryption(err error) error {
	if !errors.Is(err, repository.ErrPlainText) || c.given != nil { // a given repository has none of the flags below
		return err
	}

	encrypt := message.After("add --recipient with the public key from requorum keygen")
	inPlain := message.Repeat(message.Switch("--unencrypted"))
	if !c.IsByFlags() {
		encrypt = message.After("set recipients in the configuration, or unencrypted: true")
	}
	if !c.Session.TakesUnencrypted {
		inPlain = message.Run("backup", c.Settings.Name).With(message.Switch("--unencrypted"))
	}
	return RefusePlainText(err).Offering(encrypt, inPlain.OnlyIf("whoever reads the store may read all keys"))
}

// RefusePlainText returns a [repository.ErrPlainText] as a refusal without an offer.
func RefusePlainText(err error) agents.Refusal {
	return agents.Refusal{What: err.Error(),
		Risk: "stored unencrypted, everything in etcd can be read by whoever reads the store"}
}

// refuseConfigured rejects flags for a cluster whose backups are signed or come from a configuration file. An error
// that is no refusal means that this is unknown.
func (c *Cluster) refuseConfigured(ctx context.Context, repo *repository.Repository,
	owner *backup.RetentionOwner) error {
	if !c.IsByFlags() {
		return nil
	}
	m, err := owner.FindConfigured(ctx, history.Load(ctx, repo))
	if err != nil {
		return fmt.Errorf("whether a configured service keeps the backups of %s is unknown: %w", c.Settings.Name, err)
	}
	if m == nil {
		return nil
	}

	evidence := "was taken with a configuration file"
	if m.Signature != "" {
		evidence = "is signed"
	}
	return agents.Refusal{
		What: fmt.Sprintf("backup %s of %s %s, so flags do not decide about this cluster: use its configuration "+
			"instead of --store, or another name for separate backups", m.ID, c.Settings.Name, evidence),
		Risk: "flags lack its retention and its keys, so backups that it keeps would be deleted, and new ones may " +
			"not be trusted",
	}.Offering(message.Run("config recover", c.Settings.Name).OnlyIf("the configuration is lost"))
}

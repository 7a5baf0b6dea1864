package wiring

import (
	"context"
	"fmt"

	"github.com/requorum/requorum/agents"
	"github.com/requorum/requorum/cmd/requorum/internal/cli"
	"github.com/requorum/requorum/internal/store/seal"
	"github.com/requorum/requorum/internal/text/advice"
	"github.com/requorum/requorum/internal/upkeep/capture"
	"github.com/requorum/requorum/internal/upkeep/expiry"
	"github.com/requorum/requorum/storage/repository"
)

// This file refuses calls that would weaken the encryption or the retention of earlier backups.

// RefuseUnencrypted rejects plain text if the newest backup of the cluster is encrypted: the recipients are missing,
// perhaps because the configuration is an old copy. inPlain is the choice that ends the encryption on purpose.
func RefuseUnencrypted(ctx context.Context, t *Target, repo *repository.Repository, inPlain advice.Choice) error {
	if len(t.Cluster.Recipients) > 0 {
		return nil
	}
	snaps, _ := repo.Marked(ctx) // what cannot be listed is reported by the backup itself
	newest, isEncrypted := capture.FindEncrypted(snaps)
	if !isEncrypted {
		return nil
	}

	refusal := agents.Refusal{
		What: fmt.Sprintf("the newest backup of %s, %s, is encrypted, and ", t.Cluster.Name, newest.ID),
		Risk: "stored unencrypted, everything in etcd can be read by whoever reads the store",
	}
	inPlain = inPlain.OnlyIf("whoever reads the store may read all keys")
	if !t.IsByFlags() {
		refusal.What += "this configuration has no recipients"
		refusal.Risk += "; set recipients, as the configuration that took that backup has them"
		return refusal.Offering(advice.After("set recipients in the configuration"), inPlain)
	}

	refusal.What += "--recipient is missing"
	encrypt := advice.After("add --recipient with your public key")
	m, err := repo.Manifest(ctx, newest)
	if _, unusable := seal.ParseRecipients(m.Recipients); err == nil && unusable == nil && len(m.Recipients) > 0 {
		encrypt = advice.Repeat(advice.Each("--recipient", m.Recipients...)...).
			OnlyIf("this key, which that backup names, is yours")
	}
	return refusal.Offering(encrypt, inPlain)
}

// RefuseUnencryptedFlags rejects plain text by flags if the configuration of this machine sets recipients for the
// cluster with this name, or for any if the name is empty.
func RefuseUnencryptedFlags(t *Target, name string) error {
	if !t.IsByFlags() || len(t.Cluster.Recipients) > 0 {
		return nil
	}

	cfg := t.ReadableConfig()
	for _, cl := range cfg.Sorted() {
		if (name == "" || name == cl.Name) && len(cl.Recipients) > 0 {
			return cli.Usage("%s encrypts the backups of %s, but is not used with --endpoints and --store: leave "+
				"these out, or give --recipient too", cfg.File, cl.Name)
		}
	}
	return nil
}

// RefusePlainByFlags combines both refusals of plain text, for a command without --unencrypted.
func RefusePlainByFlags(ctx context.Context, t *Target, repo *repository.Repository, name string) error {
	if err := RefuseUnencryptedFlags(t, name); err != nil {
		return err
	}
	inPlain := advice.Run("backup", t.Cluster.Name).With(advice.Switch("--unencrypted")).Noting("ends the encryption")
	return RefuseUnencrypted(ctx, t, repo, inPlain)
}

// RefuseConfigured rejects flags for a cluster whose backups are signed or come from a configuration file. An error
// that is no refusal means that this is unknown.
func RefuseConfigured(ctx context.Context, t *Target, repo *repository.Repository, owner *expiry.Owner) error {
	if !t.IsByFlags() {
		return nil
	}
	m, err := owner.FindConfigured(ctx, repo)
	if err != nil {
		return fmt.Errorf("whether a configured service keeps the backups of %s is unknown: %w", t.Cluster.Name, err)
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
			"instead of --store, or another name for separate backups", m.ID, t.Cluster.Name, evidence),
		Risk: "flags lack its retention and its keys, so backups that it keeps would be deleted, and new ones may " +
			"not be trusted",
	}.Offering(advice.Run("config recover", t.Cluster.Name).OnlyIf("the configuration is lost"))
}

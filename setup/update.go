package setup

import (
	"context"
	"slices"
	"time"

	"github.com/requorum/requorum/cluster"
	"github.com/requorum/requorum/config"
	"github.com/requorum/requorum/internal/disk"
	"github.com/requorum/requorum/storage/catalog"
)

// An UpdateRequest is what the operator adds to [UpdateConfig].
type UpdateRequest struct {
	Endpoints    []string // where the cluster is asked; empty: at the configured endpoints
	OtherCluster bool     // the cluster need not have a configured member
	Forget       []string // REST URLs of Patroni nodes that are gone

	IsPlan        bool // change nothing
	IsInteractive bool // the operator can answer [UpdateOperator.ConfirmSigningKey]
}

// An UpdateOperator follows [UpdateConfig].
type UpdateOperator interface {
	// ShowUpdate shows the difference, before anything is written.
	ShowUpdate(*Update)
	// ConfirmSigningKey reports whether an identity file is to get the signing key of this machine.
	ConfirmSigningKey(ctx context.Context, identityFile string) (bool, error)
}

// An UpdateResult is what [UpdateConfig] has found and done.
type UpdateResult struct {
	*Update
	IsWritten bool
	Backup    ConfigBackup
}

// UpdateConfig writes the present members and Patroni nodes of a cluster into its configuration, reloads the service,
// and takes a backup. The cluster needs a quorum.
func UpdateConfig(ctx context.Context, c *cluster.Cluster, r UpdateRequest, op UpdateOperator) (UpdateResult, error) {
	old, err := disk.ReadFile(c.Config.File)
	if err != nil {
		return UpdateResult{}, err
	}
	if err := c.Session.PrepareHosts(c.Config, c.Reporter()); err != nil {
		return UpdateResult{}, err
	}
	update, err := updateOptions{
		UpdateRequest: r, Cluster: c.Settings, Connect: c.Choosing(r.Endpoints).DialTo, Hosts: c.Session.SSH,
		User: cluster.Username(), Holds: readHolds(ctx, c),
		HasEndpoints: slices.Contains(c.Config.Positions(), c.Key("endpoints")),
	}.findUpdate(ctx, old)
	if err != nil {
		return UpdateResult{}, err
	}
	op.ShowUpdate(update)

	result := UpdateResult{Update: update}
	if len(update.Changes) > 0 && !r.IsPlan {
		text, err := update.Text()
		if err == nil {
			err = saveConfig(ctx, c, old, text)
		}
		if err != nil {
			return result, err
		}
		result.IsWritten, result.Backup = true, backUpConfig(ctx, c)
	}
	return result, r.offerSigningKey(ctx, c, op)
}

// readHolds returns the holds in the stores that respond soon. The hosts know the same runs.
func readHolds(ctx context.Context, c *cluster.Cluster) []catalog.Hold {
	repo, err := c.Repository(ctx)
	if err != nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
	defer cancel()
	holds, _ := repo.Holds(ctx)
	return holds
}

// offerSigningKey asks whether an identity file without a signing key gets the key of this machine. The file records
// either answer. Without a question, it names the command for that.
func (r UpdateRequest) offerSigningKey(ctx context.Context, c *cluster.Cluster, op UpdateOperator) error {
	cl, identity := c.Settings, string(c.Settings.IdentityFile)
	record := readSignerRecord(identity)
	key, err := readSigningKey(string(cl.SigningKey))
	if canOffer := err == nil && slices.Contains(cl.Signers, key.Signer); !canOffer || !record.LacksKeyOf(cl.Signers...) {
		return nil
	}

	c.Note("note: %s lacks the signing key, so a rebuild would change the file. With the key, whoever has the "+
		"file and can write to the store can forge backups.", identity)
	if r.IsPlan || !r.IsInteractive {
		c.Note("To add it: %sconfig add-signer %s", config.CommandPrefix(c.Config.File), cl.Name)
		return nil
	}

	agrees, err := op.ConfirmSigningKey(ctx, identity)
	switch {
	case err != nil:
		return err
	case agrees:
		recordSigner(c.Session.Operator, identity, key)
	default:
		if err := record.Decline(); err != nil {
			c.Note("warning: the answer is not saved: %v", err)
		}
	}
	return nil
}

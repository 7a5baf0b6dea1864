package setup

import (
	"context"
	"slices"
	"time"

	"github.com/requorum/requorum/cluster"
	"github.com/requorum/requorum/config"
	"github.com/requorum/requorum/config/keyfile"
	"github.com/requorum/requorum/internal/message"
	"github.com/requorum/requorum/internal/setting"
)

// A RotationStep is one step of [RotateKey].
type RotationStep int

// Each step can be repeated after an interruption.
const (
	BeginRotation   RotationStep = iota // add a new key, and encrypt for the old key and the new key
	ConfirmRotation                     // the operator has saved the new key: stop encrypting for the old key
	ReportRotation                      // change nothing
)

// A RotationResult is how far a rotation is.
type RotationResult struct {
	KeyFile    string
	Recipients []string // that the cluster has now
	NewKey     string   // the recipient of the last rotation, or ""
	IsOpen     bool     // the rotation waits for ConfirmRotation
	Backup     ConfigBackup

	OldKeys []keyfile.KeyNeed // unless the rotation is open
	Unread  error             // why it is not known for all stores whether they need an old key
}

// RotateKey replaces the age key of a cluster. The identity file keeps every key and every signer, so it stays the one
// file that a new machine needs. A step that changes the recipients reloads the service, and takes a backup.
func RotateKey(ctx context.Context, c *cluster.Cluster, step RotationStep) (RotationResult, error) {
	was := setting.Texts(c.Settings.Recipients)
	if len(was) == 0 || c.Settings.IdentityFile == "" {
		return RotationResult{}, message.Usage("cluster %s needs recipients and identity_file: rotate the key on a "+
			"machine that has it", c.Settings.Name)
	}
	keys, err := keyfile.Read(string(c.Settings.IdentityFile))
	if err != nil {
		return RotationResult{}, message.Usage("%v", err)
	}

	result, r := RotationResult{KeyFile: keys.Path, Recipients: was}, keys.Last(was)
	switch step {
	case BeginRotation:
		if !r.IsOpen() {
			if r, err = keys.Begin(was, time.Now()); err != nil {
				return result, message.Usage("%v", err)
			}
		}
		result.Recipients = r.Both(was)
		for _, signer := range c.Settings.Signers { // the copy must prove who wrote the backups
			recordSigner(c.Session.Operator, keys.Path, SigningKey{Signer: signer})
		}
	case ConfirmRotation:
		if !slices.Contains(was, r.New) {
			return result, message.Usage("there is no new key to confirm: begin with %sconfig rotate-key %s",
				config.CommandPrefix(c.Config.File), c.Settings.Name)
		}
		result.Recipients, r.Old = r.Confirmed(was), nil
	case ReportRotation:
	}
	result.NewKey, result.IsOpen = r.New, r.IsOpen()

	if !slices.Equal(was, result.Recipients) {
		if err := editConfig(ctx, c, func(e *config.Edit) { e.SetList("recipients", was, result.Recipients) }); err != nil {
			return result, err
		}
		result.Backup = backUpConfig(ctx, c)
	}
	if !result.IsOpen {
		result.OldKeys, result.Unread = keys.Needs(ctx, listKeyUsers(c.Session, c.Config))
	}
	return result, nil
}

// listKeyUsers returns all clusters of a configuration, because they can share the identity file.
func listKeyUsers(s *cluster.Session, cfg *config.Config) (all []keyfile.KeyUser) {
	for _, cl := range cfg.Sorted() {
		all = append(all, keyfile.KeyUser{IdentityFile: string(cl.IdentityFile), Recipients: setting.Texts(cl.Recipients),
			Open: s.Of(cfg, cl).Repository})
	}
	return all
}

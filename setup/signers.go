package setup

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"

	"github.com/requorum/requorum/cluster"
	"github.com/requorum/requorum/config"
	"github.com/requorum/requorum/internal/disk"
	"github.com/requorum/requorum/internal/message"
	"github.com/requorum/requorum/internal/setting"
)

// AddSigner lets this machine sign the backups of a cluster, and returns the signer and the file of its key. A key that
// exists stays, and one that is lost is replaced.
func AddSigner(ctx context.Context, c *cluster.Cluster) (_ config.Signer, file string, _ error) {
	file, key, err := provideSigningKey(c)
	if err != nil {
		return "", "", err
	}

	was := setting.Texts(c.Settings.Signers)
	lacksSigner, lacksFile := !slices.Contains(was, string(key.Signer)), c.Settings.SigningKey != config.File(file)
	if lacksSigner || lacksFile {
		err := editConfig(ctx, c, func(e *config.Edit) {
			if lacksSigner {
				e.SetList("signers", was, append(slices.Clone(was), string(key.Signer)))
			}
			if lacksFile {
				e.SetText("signing_key_file", filepath.Base(file))
			}
		})
		if err != nil {
			return "", "", err
		}
	}
	recordSigner(c.Session.Operator, string(c.Settings.IdentityFile), key)
	return key.Signer, file, nil
}

// provideSigningKey returns the configured signing key. If there is none, or its file is lost, it creates one beside
// the configuration.
func provideSigningKey(c *cluster.Cluster) (file string, key SigningKey, err error) {
	file = string(c.Settings.SigningKey)
	if _, err := os.Stat(file); !errors.Is(err, fs.ErrNotExist) {
		if key, err = readSigningKey(file); err != nil {
			return "", key, message.Usage("%v; to replace that key, remove its file", err)
		}
		return file, key, nil
	}

	if key, err = newSigningKey(); err != nil {
		return "", key, err
	}
	if file, err = filepath.Abs(signingKeyPath(c.Config.File)); err != nil {
		return "", key, err
	}
	return file, key, disk.WriteNew(file, key.PEM)
}

// recordSigner adds a key to an identity file, or else shows its public half.
func recordSigner(op cluster.Operator, identity string, key SigningKey) {
	record := readSignerRecord(identity)
	switch hasChanged, err := record.Add(key); {
	case hasChanged:
		op.Note("IMPORTANT: %s", DescribeNewSigner(identity, key.Signer))
	case err != nil && record.Names(key.Signer):
		op.Note("warning: the identity file lacks the signing key: %v", err)
	case err != nil:
		noteSigner(op, key.Signer)
	}
}

// noteSigner shows a signer that no identity file names.
func noteSigner(op cluster.Operator, signer config.Signer) {
	op.Note("IMPORTANT: Keep this away from the backups; config recover proves with it who wrote them:\n  --signer %s",
		signer)
}

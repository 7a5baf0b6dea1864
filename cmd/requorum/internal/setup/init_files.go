package setup

import (
	"cmp"
	"context"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"github.com/requorum/requorum/cmd/requorum/internal/cli"
	"github.com/requorum/requorum/config"
	"github.com/requorum/requorum/internal/archive"
	"github.com/requorum/requorum/internal/disk"
	"github.com/requorum/requorum/internal/message"
	"github.com/requorum/requorum/setup"
)

// This file has what init writes beside the configuration, and what it tests before.

// tryStores returns an error if a store of the flags does not work, so that init writes no configuration with it.
func tryStores(ctx context.Context, urls []string) error {
	if len(urls) == 0 {
		return nil
	}
	cfg, err := config.FromFlags(config.Flags{Stores: urls})
	if err != nil {
		return err
	}

	var causes []string
	for _, p := range setup.ProbeStores(ctx, cfg) {
		causes = append(causes, strings.TrimSuffix(p.What+"\n  "+p.Advice, "\n  "))
	}
	switch {
	case ctx.Err() != nil:
		return context.Cause(ctx)
	case len(causes) > 0:
		return message.Usage("--store: %s\nNothing was written: correct that, and repeat init", strings.Join(causes, "\n"))
	}
	return nil
}

// savePassword writes the password of a draft, if it has one, to a file with this name beside the configuration.
func savePassword(a *cli.App, d *setup.Draft, name string) error {
	if d.Password == "" {
		return nil
	}

	d.PasswordFile = filepath.Join(filepath.Dir(a.ConfigFile), name)
	if saved, err := disk.ReadFile(d.PasswordFile); err == nil && string(saved) == d.Password {
		return nil
	}
	if err := refuseExisting(d.PasswordFile, "to use it again, give --username and --password-file"); err != nil {
		return err
	}

	if err := disk.WriteNew(d.PasswordFile, []byte(d.Password)); err != nil {
		return err
	}
	a.PrintNote("wrote the password to %s", d.PasswordFile)
	return nil
}

// keyName is the name of a new identity, beside the configuration.
const keyName = "requorum.key"

func keyPath(a *cli.App) string { return filepath.Join(filepath.Dir(a.ConfigFile), keyName) }

// provideKeys gives a draft a signing key and, to encrypt, an identity that contains it. It keeps those of an
// earlier init, because backups may need them.
func provideKeys(a *cli.App, d *setup.Draft, f initFlags) error {
	if !f.encrypt {
		return createNamedSigner(a, d)
	}

	earlier, err := setup.FindEarlierKeys(keyPath(a))
	if err != nil {
		return message.Usage("%s exists and is not overwritten, but it cannot be used: %v", keyPath(a), err)
	}
	if earlier == nil {
		return createKeys(a, d)
	}

	a.PrintNote("using the existing key %s", keyPath(a))
	d.Recipients, d.IdentityFile = []string{earlier.Recipient}, keyName
	switch {
	case len(earlier.Named) == 0:
		return createNamedSigner(a, d)
	case earlier.SigningKey != "":
		d.SigningKey, d.Signers = filepath.Base(earlier.SigningKey), earlier.Named
		return nil
	}

	// This machine takes the place of another one, whose backups must stay trusted.
	if d.Signers = earlier.Named; earlier.Kept.PEM != nil {
		return saveSigningKey(a, d, earlier.Kept)
	}
	key, err := createSigner(a, d)
	if err == nil {
		recordSigner(a, keyPath(a), key)
	}
	return err
}

// createKeys writes a signing key, and an identity that contains it.
func createKeys(a *cli.App, d *setup.Draft) error {
	pair, err := archive.NewKeyPair()
	if err != nil {
		return err
	}
	key, err := createSigner(a, d)
	if err != nil {
		return err
	}

	d.Recipients, d.IdentityFile = []string{pair.Recipient}, keyName
	return disk.WriteNew(keyPath(a), append(identityFile(pair), key.Comments()...))
}

// createNamedSigner writes a signing key, and prints its public half, because no identity names it.
func createNamedSigner(a *cli.App, d *setup.Draft) error {
	key, err := createSigner(a, d)
	if err == nil {
		printSigner(a, key.Signer)
	}
	return err
}

// createSigner writes a new signing key, which becomes the first signer of a draft.
func createSigner(a *cli.App, d *setup.Draft) (setup.SigningKey, error) {
	key, err := setup.NewSigningKey()
	if err != nil {
		return key, err
	}

	d.Signers = append([]config.Signer{key.Signer}, d.Signers...)
	return key, saveSigningKey(a, d, key)
}

func saveSigningKey(a *cli.App, d *setup.Draft, key setup.SigningKey) error {
	path := setup.SigningKeyPath(a.ConfigFile)
	d.SigningKey = filepath.Base(path)
	return disk.WriteNew(path, key.PEM)
}

// refuseExisting returns an error if a file exists.
func refuseExisting(path, advice string) error {
	_, err := os.Lstat(path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return cmp.Or(err, message.Usage("%s exists and is not overwritten; %s", path, advice))
}

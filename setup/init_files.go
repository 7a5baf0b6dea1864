package setup

import (
	"cmp"
	"context"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"github.com/requorum/requorum/config"
	"github.com/requorum/requorum/internal/archive"
	"github.com/requorum/requorum/internal/disk"
	"github.com/requorum/requorum/internal/message"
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
	for _, p := range ProbeStores(ctx, cfg) {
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
func (r *initRun) savePassword(d *Draft, name string) error {
	if d.Password == "" {
		return nil
	}

	d.PasswordFile = filepath.Join(filepath.Dir(r.File), name)
	if saved, err := disk.ReadFile(d.PasswordFile); err == nil && string(saved) == d.Password {
		return nil
	}
	if err := refuseExisting(d.PasswordFile, "to use it again, give --username and --password-file"); err != nil {
		return err
	}

	if err := disk.WriteNew(d.PasswordFile, []byte(d.Password)); err != nil {
		return err
	}
	r.note("wrote the password to %s", d.PasswordFile)
	return nil
}

// identityName is the name of a new identity, beside the configuration.
const identityName = "requorum.key"

func (r *initRun) identityPath() string { return filepath.Join(filepath.Dir(r.File), identityName) }

// provideKeys gives a draft a signing key and, to encrypt, an identity that contains it. It keeps those of an
// earlier init, because backups may need them.
func (r *initRun) provideKeys(d *Draft) error {
	if !r.Encrypt {
		return r.createNamedSigner(d)
	}

	earlier, err := findEarlierKeys(r.identityPath())
	if err != nil {
		return message.Usage("%s exists and is not overwritten, but it cannot be used: %v", r.identityPath(), err)
	}
	if earlier == nil {
		return r.createKeys(d)
	}

	r.note("using the existing key %s", r.identityPath())
	d.Recipients, d.IdentityFile = []string{earlier.Recipient}, identityName
	switch {
	case len(earlier.Named) == 0:
		return r.createNamedSigner(d)
	case earlier.SigningKey != "":
		d.SigningKey, d.Signers = filepath.Base(earlier.SigningKey), earlier.Named
		return nil
	}

	// This machine takes the place of another one, whose backups must stay trusted.
	if d.Signers = earlier.Named; earlier.Kept.PEM != nil {
		return r.saveSigningKey(d, earlier.Kept)
	}
	key, err := r.createSigner(d)
	if err == nil {
		recordSigner(r.session.Operator, r.identityPath(), key)
	}
	return err
}

// createKeys writes a signing key, and an identity that contains it.
func (r *initRun) createKeys(d *Draft) error {
	pair, err := archive.NewKeyPair()
	if err != nil {
		return err
	}
	key, err := r.createSigner(d)
	if err != nil {
		return err
	}

	d.Recipients, d.IdentityFile = []string{pair.Recipient}, identityName
	return disk.WriteNew(r.identityPath(), append(identityText(pair), key.Comments()...))
}

// createNamedSigner writes a signing key, and shows its public half, because no identity names it.
func (r *initRun) createNamedSigner(d *Draft) error {
	key, err := r.createSigner(d)
	if err == nil {
		noteSigner(r.session.Operator, key.Signer)
	}
	return err
}

// createSigner writes a new signing key, which becomes the first signer of a draft.
func (r *initRun) createSigner(d *Draft) (SigningKey, error) {
	key, err := newSigningKey()
	if err != nil {
		return key, err
	}

	d.Signers = append([]config.Signer{key.Signer}, d.Signers...)
	return key, r.saveSigningKey(d, key)
}

func (r *initRun) saveSigningKey(d *Draft, key SigningKey) error {
	path := signingKeyPath(r.File)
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

package setup

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/requorum/requorum/config"
	"github.com/requorum/requorum/internal/archive"
	"github.com/requorum/requorum/internal/disk"
)

// earlierKeys are those that an earlier init has left beside the configuration.
type earlierKeys struct {
	Recipient string
	Named     []config.Signer // all signers that the identity names
	// SigningKey is the file of a signer that the identity names, or "".
	SigningKey string
	// Kept is the key of such a signer in the identity file itself, or zero.
	Kept SigningKey
}

// findEarlierKeys returns the keys that belong to an identity file, or nil if that file does not exist.
func findEarlierKeys(identityFile string) (*earlierKeys, error) {
	if _, err := os.Lstat(identityFile); errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err := disk.RefusePlanted(identityFile); err != nil {
		return nil, err
	}

	identity, err := archive.ReadIdentityFile(identityFile)
	if err != nil {
		return nil, err
	}
	ids, err := identity.Parse()
	if err != nil {
		return nil, err
	}
	keys := &earlierKeys{Recipient: archive.RecipientOf(ids[0])}
	if keys.Recipient == "" {
		return nil, fmt.Errorf("the recipient of %s is unknown", identityFile)
	}

	keys.Named, err = config.ReadSigners(nil, identity)
	if err != nil {
		return nil, err
	}
	keys.Kept, _ = chooseSigningKey(signingKeysIn(identity.Text), keys.Named)
	for _, signer := range keys.Named {
		if path := findSigningKey(filepath.Dir(identityFile), signer); path != "" {
			keys.SigningKey = path
		}
	}
	return keys, nil
}

// findSigningKey returns the file of a signer among those that [signingKeyPath] has named in a directory, or "".
func findSigningKey(dir string, signer config.Signer) string {
	names, _ := fs.Glob(os.DirFS(dir), signingKeyStem+"*.key") // the pattern is valid
	for _, name := range names {
		path := filepath.Join(dir, name)
		if key, err := readSigningKey(path); err == nil && key.Signer == signer {
			return path
		}
	}
	return ""
}

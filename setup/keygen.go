package setup

import (
	"errors"
	"fmt"
	"os"
	"time"

	"github.com/requorum/requorum/cluster"
	"github.com/requorum/requorum/config"
	"github.com/requorum/requorum/drills"
	"github.com/requorum/requorum/internal/archive"
	"github.com/requorum/requorum/internal/disk"
	"github.com/requorum/requorum/internal/message"
)

// CreateIdentity writes a new age identity to a file that does not exist, and returns its recipient.
func CreateIdentity(file string) (recipient string, _ error) {
	key, err := archive.NewKeyPair()
	if err != nil {
		return "", err
	}
	return key.Recipient, disk.WriteNew(file, identityText(key))
}

// identityText returns the content of the file for a new key.
func identityText(key archive.KeyPair) []byte {
	return fmt.Appendf(nil, "# created: %s\n# recipient: %s\n%s\n", time.Now().UTC().Format(time.RFC3339),
		key.Recipient, key.Identity)
}

// CreateSigningPair writes a new signing key to file, and its public half to file.pub. Neither may exist. Unless
// identityFile is "", that file keeps the key too.
func CreateSigningPair(op cluster.Operator, file, identityFile string) (config.Signer, error) {
	if identityFile != "" {
		if _, err := archive.ReadIdentities(identityFile); err != nil {
			return "", message.Usage("--identity-file: %v", err)
		}
	}

	pair, err := drills.NewSigner()
	key, err := toSigningKey(pair, err)
	if err != nil {
		return "", err
	}
	public, err := pair.Public().PEM()
	if err != nil {
		return "", err
	}

	if err := disk.WriteNew(file, key.PEM); err != nil {
		return "", err
	}
	if err := disk.WriteNew(file+".pub", public); err != nil {
		return "", errors.Join(err, os.Remove(file))
	}
	if identityFile != "" {
		recordSigner(op, identityFile, key)
	}
	return key.Signer, nil
}

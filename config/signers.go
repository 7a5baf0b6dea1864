package config

import (
	"crypto/ed25519"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/requorum/requorum/drills"
	"github.com/requorum/requorum/internal/archive"
	"github.com/requorum/requorum/internal/setting"
)

// A Signer is the public key of a machine that signs backups: ed25519:….
type Signer string

// UnmarshalText implements [setting.Value].
func (s *Signer) UnmarshalText(text []byte) error {
	key, err := drills.ParsePublicKey(text)
	if err != nil { // the text may be the secret key
		return setting.NewError("this is no public signing key", "write ed25519:… as requorum has printed it")
	}
	*s = Signer(key.String())
	return nil
}

// Describe implements [setting.Value].
func (*Signer) Describe() string { return "signer" }

const signerComment = "# signer: "

// Comment returns the line that names the signer in an identity file.
func (s Signer) Comment() string { return signerComment + string(s) + "\n" }

// ReadSigners returns the given signers, and those in the comments of an identity file, which can be nil.
func ReadSigners(given []string, identity *archive.IdentityFile) ([]Signer, error) {
	if identity != nil {
		for line := range strings.Lines(string(identity.Text)) {
			if key, ok := strings.CutPrefix(strings.TrimSpace(line), signerComment); ok {
				given = append(given, key)
			}
		}
	}
	all := make([]Signer, len(given))
	for i, key := range given {
		if err := all[i].UnmarshalText([]byte(key)); err != nil {
			return nil, fmt.Errorf("--signer, or a signer in the identity file: %w", err)
		}
	}
	return all, nil
}

// Trust returns what is signed, and what is expected in the stores. Only what signs needs the right to read the key.
func (c *Cluster) Trust() (s archive.TrustSettings) {
	for _, signer := range c.Signers {
		if key, err := drills.ParsePublicKey([]byte(signer)); err == nil { // else the configuration is refused
			s.Signers = append(s.Signers, ed25519.PublicKey(key))
		}
	}
	if c.SigningKey != "" {
		s.Key = func() (func([]byte) []byte, error) {
			key, err := drills.ReadSigner(string(c.SigningKey))
			return key.Sign, err
		}
	}
	if policy, ok := c.Policy(); ok {
		s.Retention, s.DeleteAfter = &policy, time.Duration(c.Retention.DeleteAfter)
		if c.Capture > 0 {
			s.ChangesFor = c.ChangesFor()
		}
	}
	return s
}

// CannotSign reports whether there are signers, and this machine has the key of none.
func (c *Cluster) CannotSign() bool {
	key, err := drills.ReadSigner(string(c.SigningKey))
	return len(c.Signers) > 0 && (err != nil || !slices.Contains(c.Signers, Signer(key.Public().String())))
}

func (c *Cluster) checkSigningKey(s setting.Section) {
	if c.SigningKey == "" {
		return
	}
	key, err := drills.ReadSigner(string(c.SigningKey))
	if s.AddError("signing_key_file", err); err == nil && c.CannotSign() {
		s.Add("signing_key_file", "its public key is not among the signers", "add "+key.Public().String())
	}
}

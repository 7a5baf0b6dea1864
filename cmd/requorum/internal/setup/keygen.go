package setup

import (
	"errors"
	"fmt"
	"os"
	"time"

	"github.com/spf13/cobra"

	"github.com/requorum/requorum/cmd/requorum/internal/cli"
	"github.com/requorum/requorum/config"
	"github.com/requorum/requorum/drills"
	"github.com/requorum/requorum/internal/archive"
	"github.com/requorum/requorum/internal/disk"
	"github.com/requorum/requorum/internal/message"
	"github.com/requorum/requorum/setup"
)

func NewKeygenCommand(a *cli.App) *cobra.Command {
	var to, identity string
	var signing bool
	cmd := &cobra.Command{
		Use:   "keygen",
		Short: "Make an age key pair to encrypt backups with",
		Long: `Writes an age identity, the secret half, to a file that did not exist, and prints its recipient, the
public half, for "recipients" in the configuration. Keep a copy of the identity where a disaster of this machine
and of the store cannot reach it: without it the backups cannot be read by anybody.

With --signing it is an ed25519 key that signs backups or the reports of drills, for signing_key_file or
drill_signing_key_file: the secret half in FILE, the public half in FILE.pub, both as openssl has them. It prints
the public half, for "signers". Commands without a configuration take the signers from --identity-file, and
a rebuilt machine takes its signing key from there.`,
		Args: a.ExactArgs(),
		RunE: func(cmd *cobra.Command, _ []string) error {
			if signing {
				if !cmd.Flags().Changed("file") {
					to = "requorum-drills.key"
				}
				return createSigningPair(a, to, identity)
			}
			if identity != "" {
				return message.Usage("--identity-file needs --signing; -f FILE names the file for a new identity")
			}
			key, err := archive.NewKeyPair()
			if err != nil {
				return err
			}
			if err := disk.WriteNew(to, identityFile(key)); err != nil {
				return err
			}
			if a.JSON() {
				return a.PrintJSON(map[string]string{"recipient": key.Recipient, "file": to})
			}
			a.PrintNote("the identity is in %s; keep a copy far from the backups", to)
			fmt.Fprintln(a.Out, key.Recipient)
			return nil
		},
	}
	cmd.Flags().StringVarP(&to, "file", "f", "requorum.key",
		"`FILE` for the identity, or for the signing key (default then requorum-drills.key)")
	cmd.Flags().BoolVar(&signing, "signing", false, "make a key that signs backups, or the reports of drills")
	cmd.Flags().StringVar(&identity, "identity-file", "", "with --signing: also keep the key in this identity `FILE`")
	return cmd
}

// identityFile returns the content of the file for a new key.
func identityFile(key archive.KeyPair) []byte {
	return fmt.Appendf(nil, "# created: %s\n# recipient: %s\n%s\n", time.Now().UTC().Format(time.RFC3339),
		key.Recipient,
		key.Identity)
}

// createSigningPair makes a key that signs. Unless identity is "", that file names its public half.
func createSigningPair(a *cli.App, to, identity string) error {
	if identity != "" {
		if _, err := archive.ReadIdentities(identity); err != nil {
			return message.Usage("--identity-file: %v", err)
		}
	}
	signer, err := drills.NewSigner()
	if err != nil {
		return err
	}
	private, err := signer.PEM()
	if err != nil {
		return err
	}
	public, err := signer.Public().PEM()
	if err != nil {
		return err
	}
	if err := disk.WriteNew(to, private); err != nil {
		return err
	}
	if err := disk.WriteNew(to+".pub", public); err != nil {
		return errors.Join(err, os.Remove(to))
	}
	if identity != "" {
		recordSigner(a, identity, setup.SigningKey{Signer: config.Signer(signer.Public().String()), PEM: private})
	}
	if a.JSON() {
		return a.PrintJSON(map[string]string{"public_key": signer.Public().String(), "file": to,
			"public_file": to + ".pub"})
	}
	a.PrintNote("the signing key is in %s, its public half in %s.pub; give the latter to those who check "+
		"reports", to, to)
	fmt.Fprintln(a.Out, signer.Public())
	return nil
}

package setup

import (
	"fmt"

	"github.com/spf13/cobra"

	"github.com/requorum/requorum/cmd/requorum/internal/wiring"

	"github.com/requorum/requorum/internal/message"
	"github.com/requorum/requorum/setup"
)

func NewKeygenCommand(env *wiring.Env) *cobra.Command {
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
		Args: env.ExactArgs(),
		RunE: func(cmd *cobra.Command, _ []string) error {
			if signing {
				if !cmd.Flags().Changed("file") {
					to = "requorum-drills.key"
				}
				return createSigningPair(env, to, identity)
			}
			if identity != "" {
				return message.Usage("--identity-file needs --signing; -f FILE names the file for a new identity")
			}
			recipient, err := setup.CreateIdentity(to)
			if err != nil {
				return err
			}
			if env.JSON() {
				return env.PrintJSON(map[string]string{"recipient": recipient, "file": to})
			}
			env.PrintNote("the identity is in %s; keep a copy far from the backups", to)
			fmt.Fprintln(env.Out, recipient)
			return nil
		},
	}
	cmd.Flags().StringVarP(&to, "file", "f", "requorum.key",
		"`FILE` for the identity, or for the signing key (default then requorum-drills.key)")
	cmd.Flags().BoolVar(&signing, "signing", false, "make a key that signs backups, or the reports of drills")
	cmd.Flags().StringVar(&identity, "identity-file", "", "with --signing: also keep the key in this identity `FILE`")
	return cmd
}

func createSigningPair(env *wiring.Env, to, identity string) error {
	signer, err := setup.CreateSigningPair(env.Operator, to, identity)
	if err != nil {
		return err
	}
	if env.JSON() {
		return env.PrintJSON(map[string]string{"public_key": string(signer), "file": to, "public_file": to + ".pub"})
	}
	env.PrintNote("the signing key is in %s, its public half in %s.pub; give the latter to those who check "+
		"reports", to, to)
	fmt.Fprintln(env.Out, signer)
	return nil
}

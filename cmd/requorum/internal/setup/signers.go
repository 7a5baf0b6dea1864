package setup

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"

	"github.com/spf13/cobra"

	"github.com/requorum/requorum/cmd/requorum/internal/cli"
	"github.com/requorum/requorum/cmd/requorum/internal/wiring"
	"github.com/requorum/requorum/config"
	"github.com/requorum/requorum/internal/disk"
	"github.com/requorum/requorum/internal/message"
	"github.com/requorum/requorum/internal/setting"
	"github.com/requorum/requorum/setup"
)

func printSigner(a *cli.App, signer config.Signer) {
	a.PrintNote("IMPORTANT: Keep this away from the backups; config recover proves with it who wrote them:\n  --signer %s",
		signer)
}

func newConfigAddSignerCommand(env *wiring.Env) *cobra.Command {
	return &cobra.Command{
		Use:   "add-signer [CLUSTER]",
		Short: "Let this machine sign backups",
		Long: `Creates a signing key beside the configuration, and adds it to the cluster as signing_key_file and to its
signers. Both halves of the key also become comments in identity_file, for a new machine. From then on, a backup
without a valid signature is restored only with --allow-unsigned. The old configuration is kept beside it.
A key that exists stays, and one that is lost is replaced; its backups remain valid.`,
		Args: env.ExactArgs("CLUSTER"),
		RunE: func(cmd *cobra.Command, args []string) error {
			t, err := env.Target(args[0])
			if err != nil {
				return err
			}
			return addSigner(cmd.Context(), t)
		},
	}
}

func addSigner(ctx context.Context, t *wiring.Target) error {
	keyFile, key, err := signingKeyOrNew(t)
	if err != nil {
		return err
	}
	signer := key.Signer
	if t.Settings.SigningKey != config.File(keyFile) || !slices.Contains(t.Settings.Signers, signer) {
		err := editConfig(ctx, t, func(e *config.Edit) {
			if was := setting.Texts(t.Settings.Signers); !slices.Contains(was, string(signer)) {
				e.SetList("signers", was, append(slices.Clone(was), string(signer)))
			}
			if t.Settings.SigningKey != config.File(keyFile) {
				e.SetText("signing_key_file", filepath.Base(keyFile))
			}
		})
		if err != nil {
			return err
		}
	}
	recordSigner(t.App, string(t.Settings.IdentityFile), key)
	if t.JSON() {
		return t.PrintJSON(map[string]string{"signer": string(signer), "file": keyFile})
	}
	t.PrintNote("next: %s", message.QuoteCommand("requorum", "-c", t.Config.File, "backup", t.Settings.Name))
	fmt.Fprintln(t.Out, signer)
	return nil
}

// signingKeyOrNew returns the configured signing key. If there is none, or its file is lost, it creates one beside the
// configuration.
func signingKeyOrNew(t *wiring.Target) (file string, key setup.SigningKey, err error) {
	file = string(t.Settings.SigningKey)
	if _, err := os.Stat(file); !errors.Is(err, fs.ErrNotExist) {
		if key, err = setup.ReadSigningKey(file); err != nil {
			return "", key, message.Usage("%v; to replace that key, remove its file", err)
		}
		return file, key, nil
	}

	if key, err = setup.NewSigningKey(); err != nil {
		return "", key, err
	}
	if file, err = filepath.Abs(setup.SigningKeyPath(t.Config.File)); err != nil {
		return "", key, err
	}
	return file, key, disk.WriteNew(file, key.PEM)
}

// recordSigner adds a key to an identity file, or else prints its public half.
func recordSigner(a *cli.App, identity string, key setup.SigningKey) {
	record := setup.ReadSignerRecord(identity)
	switch hasChanged, err := record.Add(key); {
	case hasChanged:
		a.PrintNote("IMPORTANT: %s", setup.DescribeNewSigner(identity, key.Signer))
	case err != nil && record.Names(key.Signer):
		a.PrintNote("warning: the identity file lacks the signing key: %v", err)
	case err != nil:
		printSigner(a, key.Signer)
	}
}

// offerSigningKey asks whether an identity file without a signing key gets the key of this machine. The file records
// either answer. Without a question, it prints the command for that.
func offerSigningKey(ctx context.Context, t *wiring.Target, mayAsk bool) error {
	cl, identity := t.Settings, string(t.Settings.IdentityFile)
	record := setup.ReadSignerRecord(identity)
	key, err := setup.ReadSigningKey(string(cl.SigningKey))
	if canOffer := err == nil && slices.Contains(cl.Signers, key.Signer); !canOffer || !record.LacksKeyOf(cl.Signers...) {
		return nil
	}

	t.PrintNote("note: %s lacks the signing key, so a rebuild would change the file. With the key, whoever has the "+
		"file and can write to the store can forge backups.", identity)
	if !mayAsk {
		t.PrintNote("To add it: %sconfig add-signer %s", t.CommandPrefix(), cl.Name)
		return nil
	}

	agrees, err := askYes(ctx, t.App, "Add the signing key to "+identity+"?")
	switch {
	case err != nil:
		return err
	case agrees:
		recordSigner(t.App, identity, key)
	default:
		if err := record.Decline(); err != nil {
			t.PrintNote("warning: the answer is not saved: %v", err)
		}
	}
	return nil
}

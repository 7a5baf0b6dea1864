package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"

	"github.com/spf13/cobra"

	"github.com/requorum/requorum/drills"
	"github.com/requorum/requorum/internal/app/config"
	"github.com/requorum/requorum/internal/app/rotation"
	"github.com/requorum/requorum/internal/sys/disk"
	"github.com/requorum/requorum/internal/text/safetext"
	"github.com/requorum/requorum/internal/text/setting"
)

// newSigningKey returns the file of a new key for backups, and its public half.
func newSigningKey() ([]byte, config.Signer, error) {
	key, err := drills.NewSigner()
	if err != nil {
		return nil, "", err
	}
	private, err := key.PEM()
	return private, config.Signer(key.Public().String()), err
}

// signingKeyPath returns an unused path for a signing key beside a configuration.
func signingKeyPath(configFile string) string {
	return unusedPath(filepath.Join(filepath.Dir(configFile), "requorum-signing"), ".key")
}

func printSigner(a *app, signer config.Signer) {
	a.printNote("IMPORTANT: Keep this away from the backups; config recover proves with it who wrote them:\n  --signer %s",
		signer)
}

func newConfigAddSignerCommand(env *Env) *cobra.Command {
	return &cobra.Command{
		Use:   "add-signer CLUSTER",
		Short: "Let this machine sign backups",
		Long: `Creates a signing key beside the configuration, and adds it to the cluster as signing_key_file and to its
signers. The public key also becomes a comment in identity_file, for config recover. From then on, a backup
without a valid signature is restored only with --allow-unsigned. The old configuration is kept beside it.
A key that exists stays, and one that is lost is replaced; its backups remain valid.`,
		Args: env.exactArgs("CLUSTER"),
		RunE: func(cmd *cobra.Command, args []string) error {
			t, err := env.target(args[0])
			if err != nil {
				return err
			}
			return addSigner(cmd.Context(), t)
		},
	}
}

func addSigner(ctx context.Context, t *target) error {
	keyFile, signer, err := signingKeyOrNew(t)
	if err != nil {
		return err
	}
	if t.cluster.SigningKey != config.File(keyFile) || !slices.Contains(t.cluster.Signers, signer) {
		err := editConfig(ctx, t, func(e *config.Edit) {
			if was := setting.Texts(t.cluster.Signers); !slices.Contains(was, string(signer)) {
				e.SetList("signers", was, append(slices.Clone(was), string(signer)))
			}
			if t.cluster.SigningKey != config.File(keyFile) {
				e.SetText("signing_key_file", filepath.Base(keyFile))
			}
		})
		if err != nil {
			return err
		}
	}
	recordSigner(t.app, string(t.cluster.IdentityFile), signer)
	if t.json() {
		return t.printJSON(map[string]string{"signer": string(signer), "file": keyFile})
	}
	t.printNote("next: %s", safetext.Command("requorum", "-c", t.cfg.File, "backup", t.cluster.Name))
	fmt.Fprintln(t.out, signer)
	return nil
}

// signingKeyOrNew returns the configured signing key. If there is none, or its file is lost, it creates one beside the
// configuration.
func signingKeyOrNew(t *target) (file string, signer config.Signer, err error) {
	file = string(t.cluster.SigningKey)
	if _, err := os.Stat(file); !errors.Is(err, fs.ErrNotExist) {
		key, err := drills.ReadSigner(file)
		if err != nil {
			return "", "", usage("%v; to replace that key, remove its file", err)
		}
		return file, config.Signer(key.Public().String()), nil
	}
	return createSigningKey(t.cfg.File)
}

// createSigningKey writes a new key beside a configuration.
func createSigningKey(configFile string) (file string, signer config.Signer, err error) {
	private, signer, err := newSigningKey()
	if err != nil {
		return "", "", err
	}
	if file, err = filepath.Abs(signingKeyPath(configFile)); err != nil {
		return "", "", err
	}
	return file, signer, disk.WriteNew(file, private)
}

// recordSigner adds a signer to an age identity file, or else prints it. An SSH key takes no comment.
func recordSigner(a *app, identity string, signer config.Signer) {
	text, _ := disk.ReadFile(identity) // without the file, the signer is printed
	switch {
	case bytes.Contains(text, []byte(signer)):
	case bytes.Contains(text, []byte("AGE-SECRET-KEY-")) && rotation.Append(identity, "\n"+signer.Comment()) == nil:
		a.printNote("IMPORTANT: Copy %s to its safe place again, because it names the new signer. Overwrite no "+
			"earlier copy.", identity)
	default:
		printSigner(a, signer)
	}
}

package main

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"github.com/spf13/cobra"

	"github.com/requorum/requorum/drills"
	"github.com/requorum/requorum/internal/app/config"
	"github.com/requorum/requorum/internal/store/trust"
	"github.com/requorum/requorum/internal/sys/disk"
	"github.com/requorum/requorum/internal/text/safetext"
)

// addAllowUnsigned adds the flag to the commands that write a stored state somewhere.
func (a *app) addAllowUnsigned(root *cobra.Command) {
	for _, name := range []string{"restore", "restore-keys", "restore-files", "export", "drill", "kube undelete",
		"config recover"} {
		cmd, _, _ := root.Find(strings.Fields(name)) // the reference shows that each exists
		cmd.Flags().BoolVar(&a.allowUnsigned, trust.Flag[2:], false, "also use backups and changes without a valid signature")
	}
}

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
	path := filepath.Join(filepath.Dir(configFile), "requorum-signing.key")
	for i := 2; ; i++ {
		if _, err := os.Lstat(path); err != nil {
			return path
		}
		path = filepath.Join(filepath.Dir(configFile), fmt.Sprintf("requorum-signing-%d.key", i))
	}
}

func (a *app) printSigner(signer config.Signer) {
	a.printNote("IMPORTANT: Keep this away from the backups; config recover proves with it who wrote them:\n  --signer %s",
		signer)
}

func newConfigAddSignerCommand(a *app) *cobra.Command {
	return &cobra.Command{
		Use:   "add-signer CLUSTER",
		Short: "Let this machine sign backups",
		Long: `Creates a signing key beside the configuration, and adds it to the cluster as signing_key_file and to its
signers. The public key also becomes a comment in identity_file, for config recover. From then on, a backup
without a valid signature is restored only with --allow-unsigned. The old configuration is kept beside it.`,
		Args: a.exactArgs("CLUSTER"),
		RunE: func(_ *cobra.Command, args []string) error {
			t, err := a.target(args[0])
			if err != nil {
				return err
			}
			return t.addSigner()
		},
	}
}

func (t *target) addSigner() error {
	if t.cluster.SigningKey != "" {
		return usage("cluster %s has a signing_key_file: to replace it, remove that line first", t.cluster.Name)
	}
	file, keyFile := t.cfg.File, signingKeyPath(t.cfg.File)
	private, signer, keyErr := newSigningKey()
	old, err := disk.ReadFile(file)
	if err = errors.Join(keyErr, err); err != nil {
		return err
	}
	text, err := config.AddSigner(old, t.cluster, filepath.Base(keyFile), signer)
	if err != nil {
		return usage("%s: %v", file, err)
	}
	before := file + ".before-" + strings.TrimSuffix(filepath.Base(keyFile), ".key")
	if err := cmp.Or(disk.WriteNew(keyFile, private), disk.WriteNew(before, old)); err != nil {
		return err
	}
	if err := os.WriteFile(file, text, 0o600); err != nil { // in place, which keeps its owner and links
		return fmt.Errorf("%w; the old text is in %s", err, before)
	}
	if identity := string(t.cluster.IdentityFile); appendSigner(identity, signer) {
		t.printNote("IMPORTANT: Copy %s to its safe place again: it names the new signer.", identity)
	} else {
		t.printSigner(signer)
	}
	if t.json() {
		return t.printJSON(map[string]string{"signer": string(signer), "file": keyFile})
	}
	t.printNote("next: add it to signers on other machines, reload serve, and run: %s",
		safetext.Command("requorum", "-c", file, "backup", t.cluster.Name))
	fmt.Fprintln(t.out, signer)
	return nil
}

// appendSigner adds a signer to an age identity file, and reports whether it could. An SSH key takes no comment.
func appendSigner(identity string, signer config.Signer) bool {
	if text, _ := disk.ReadFile(identity); !bytes.Contains(text, []byte("AGE-SECRET-KEY-")) {
		return false
	}
	f, err := os.OpenFile(identity, os.O_WRONLY|os.O_APPEND, 0)
	if err != nil {
		return false
	}
	_, err = f.WriteString("\n" + signer.Comment())
	return errors.Join(err, f.Sync(), f.Close()) == nil
}

package setup

import (
	"context"
	"fmt"
	"slices"

	"github.com/spf13/cobra"

	"github.com/requorum/requorum/cluster/exitcode"
	"github.com/requorum/requorum/cmd/requorum/internal/cli"
	"github.com/requorum/requorum/cmd/requorum/internal/wiring"
	"github.com/requorum/requorum/config"
	"github.com/requorum/requorum/config/keyfile"
	"github.com/requorum/requorum/internal/message"
	"github.com/requorum/requorum/internal/setting"
	"github.com/requorum/requorum/setup"
)

type rotateFlags struct{ confirm, status bool }

func newConfigRotateKeyCommand(env *wiring.Env) *cobra.Command {
	var f rotateFlags
	cmd := &cobra.Command{
		Use:   "rotate-key [CLUSTER]",
		Short: "Replace the key that encrypts the backups",
		Long: `Adds a new key to identity_file and to recipients, so that backups are encrypted for the old key and the
new one. Copy the file to its safe place, and repeat the command with --confirm: that removes the old key from
recipients. Each step reloads the installed service, takes a backup, and can be repeated.

Other recipients and the signers stay. The old key stays in identity_file, so that old backups can be read.
--status shows whether a store still needs it.`,
		Args: cli.MaxArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			if f.confirm && f.status {
				return message.Usage("give one of --confirm and --status")
			}
			t, err := targetToEdit(env, args)
			if err != nil {
				return err
			}
			return rotateKey(cmd.Context(), t, f)
		},
	}
	cmd.Flags().BoolVar(&f.confirm, "confirm", false,
		"the identity file with the new key is stored elsewhere: stop encrypting for the old key")
	cmd.Flags().BoolVar(&f.status, "status", false, "show which stores need an old key, and change nothing")
	return cmd
}

// rotated is the JSON contract of config rotate-key.
type rotated struct {
	Cluster    string            `json:"cluster"`
	KeyFile    string            `json:"key_file"`
	Recipients []string          `json:"recipients"`
	Open       bool              `json:"open"` // the rotation waits for --confirm
	Backup     string            `json:"backup,omitempty"`
	OldKeys    []keyfile.KeyNeed `json:"old_keys,omitempty"` // once it is confirmed
}

func rotateKey(ctx context.Context, t *wiring.Target, f rotateFlags) error {
	was := setting.Texts(t.Settings.Recipients)
	if len(was) == 0 || t.Settings.IdentityFile == "" {
		return message.Usage("cluster %s needs recipients and identity_file: rotate the key on a machine that has it",
			t.Settings.Name)
	}
	keys, err := keyfile.Read(string(t.Settings.IdentityFile))
	if err != nil {
		return message.Usage("%v", err)
	}
	result := rotated{Cluster: t.Settings.Name, KeyFile: keys.Path, Recipients: was}
	r := keys.Last(was)
	switch {
	case f.status:
	case f.confirm && !slices.Contains(was, r.New):
		return message.Usage("there is no new key to confirm: begin with %sconfig rotate-key %s", t.CommandPrefix(),
			t.Settings.Name)
	case f.confirm:
		result.Recipients, r.Old = r.Confirmed(was), nil
	default:
		if !r.IsOpen() {
			if r, err = keys.Begin(was, cli.Now()); err != nil {
				return message.Usage("%v", err)
			}
		}
		result.Recipients = r.Both(was)
		for _, signer := range t.Settings.Signers { // the copy must prove who wrote the backups
			recordSigner(t.App, keys.Path, setup.SigningKey{Signer: signer})
		}
	}
	if !slices.Equal(was, result.Recipients) {
		if err := editConfig(ctx, t, func(e *config.Edit) { e.SetList("recipients", was, result.Recipients) }); err != nil {
			return err
		}
		result.Backup, err = storeConfig(ctx, t)
	}
	if result.Open = r.IsOpen(); !result.Open {
		var unread error
		if result.OldKeys, unread = keys.Needs(ctx, listClusters(t.Env, t.Config)); unread != nil {
			t.PrintNote("warning: %v", unread)
			err = cli.CodeError{Code: exitcode.Partly}
		}
	}
	if t.JSON() {
		return t.PrintResult(result, err)
	}
	showRotation(t.App, result, r)
	return err
}

// listClusters returns all clusters of a configuration for a key rotation.
func listClusters(env *wiring.Env, cfg *config.Config) (all []keyfile.KeyUser) {
	for _, cl := range cfg.Sorted() {
		t := env.Bridge(env.Of(cfg, cl))
		all = append(all, keyfile.KeyUser{IdentityFile: string(cl.IdentityFile), Recipients: setting.Texts(cl.Recipients),
			Open: t.Repository})
	}
	return all
}

func showRotation(a *cli.App, result rotated, r keyfile.Rotation) {
	command := a.CommandPrefix() + "config rotate-key " + result.Cluster
	out := a.Prose(a.Out)
	switch {
	case result.Open && !slices.Contains(result.Recipients, r.New):
		fmt.Fprintf(out, "%s has the new key %s, and %s does not use it yet. Next: %s\n", result.KeyFile, r.New,
			result.Cluster, command)
	case result.Open:
		fmt.Fprintf(out, "Backups of %s are encrypted for the old key and for the new key %s.\n", result.Cluster, r.New)
		fmt.Fprintf(out, "IMPORTANT: Copy %s to its safe place, and to other machines with this configuration. It has "+
			"all keys. Then:\n  %s --confirm\n", result.KeyFile, command)
	case len(result.OldKeys) == 0:
		fmt.Fprintf(out, "no old key of %s was found\n", result.Cluster)
	}
	for _, need := range result.OldKeys {
		next := "you can delete it from " + result.KeyFile
		if need.Needed {
			next = "keep it, and ask again later: " + command + " --status"
		}
		fmt.Fprintf(out, "%s: %s\n", need, next)
	}
}

package setup

import (
	"context"
	"fmt"
	"slices"

	"github.com/spf13/cobra"

	"github.com/requorum/requorum/cluster"

	"github.com/requorum/requorum/cluster/exitcode"
	"github.com/requorum/requorum/cmd/requorum/internal/cli"
	"github.com/requorum/requorum/cmd/requorum/internal/wiring"
	"github.com/requorum/requorum/config/keyfile"
	"github.com/requorum/requorum/internal/message"
	"github.com/requorum/requorum/setup"
)

type rotateFlags struct{ confirm, status bool }

func (f rotateFlags) step() setup.RotationStep {
	switch {
	case f.status:
		return setup.ReportRotation
	case f.confirm:
		return setup.ConfirmRotation
	}
	return setup.BeginRotation
}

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
			c, err := openToEdit(env, args)
			if err != nil {
				return err
			}
			return runRotateKey(cmd.Context(), env, c, f.step())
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

func runRotateKey(ctx context.Context, env *wiring.Env, c *cluster.Cluster, step setup.RotationStep) error {
	r, err := setup.RotateKey(ctx, c, step)
	if err != nil {
		return err
	}
	if err = env.WarnUnread(r.Unread); r.Backup.IsMissing {
		err = cli.CodeError{Code: exitcode.Partly}
	}

	result := rotated{Cluster: c.Settings.Name, KeyFile: r.KeyFile, Recipients: r.Recipients, Open: r.IsOpen,
		Backup: r.Backup.ID, OldKeys: r.OldKeys}
	if env.JSON() {
		return env.PrintResult(result, err)
	}
	showRotation(env.App, result, r.NewKey)
	return err
}

func showRotation(a *cli.App, result rotated, newKey string) {
	command := a.CommandPrefix() + "config rotate-key " + result.Cluster
	out := a.Prose(a.Out)
	switch {
	case result.Open && !slices.Contains(result.Recipients, newKey):
		fmt.Fprintf(out, "%s has the new key %s, and %s does not use it yet. Next: %s\n", result.KeyFile, newKey,
			result.Cluster, command)
	case result.Open:
		fmt.Fprintf(out, "Backups of %s are encrypted for the old key and for the new key %s.\n", result.Cluster, newKey)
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

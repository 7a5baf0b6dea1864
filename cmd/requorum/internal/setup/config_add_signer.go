package setup

import (
	"context"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/requorum/requorum/cmd/requorum/internal/wiring"
	"github.com/requorum/requorum/internal/message"
	"github.com/requorum/requorum/setup"
)

func newConfigAddSignerCommand(env *wiring.Env) *cobra.Command {
	return &cobra.Command{
		Use:   "add-signer [CLUSTER]",
		Short: "Let this machine sign backups",
		Long: `Creates a signing key beside the configuration, and adds it to the cluster as signing_key_file and to its
signers. Both halves of the key also become comments in identity_file, for a new machine. From then on, a backup
without a valid signature is restored only with --allow-unsigned. The old configuration is kept beside it.
A key that exists stays, and one that is lost is replaced; its backups remain valid.`,
		Args: env.ExactArgs("CLUSTER"),
		RunE: func(cmd *cobra.Command, args []string) error { return runAddSigner(cmd.Context(), env, args[0]) },
	}
}

func runAddSigner(ctx context.Context, env *wiring.Env, name string) error {
	cfg, err := env.Load()
	if err != nil {
		return err
	}
	c, err := env.Open(cfg, name)
	if err != nil {
		return err
	}
	signer, file, err := setup.AddSigner(ctx, c)
	if err != nil {
		return err
	}

	if env.JSON() {
		return env.PrintJSON(map[string]string{"signer": string(signer), "file": file})
	}
	env.PrintNote("next: %s", message.QuoteCommand("requorum", "-c", cfg.File, "backup", c.Settings.Name))
	fmt.Fprintln(env.Out, signer)
	return nil
}

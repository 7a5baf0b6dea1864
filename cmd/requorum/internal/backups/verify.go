package backups

import (
	"context"
	"errors"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/requorum/requorum/backup"
	"github.com/requorum/requorum/cluster"
	"github.com/requorum/requorum/cmd/requorum/internal/cli"
	"github.com/requorum/requorum/cmd/requorum/internal/wiring"
	"github.com/requorum/requorum/internal/message"
)

func NewVerifyCommand(env *wiring.Env) *cobra.Command {
	var from wiring.SourceFlags
	var r cluster.VerifyRequest
	cmd := &cobra.Command{
		Use:         "verify [CLUSTER] [ID]",
		Short:       "Download a backup and check it; --deep also starts etcd on it",
		Annotations: map[string]string{cli.ForCron: "yes"},
		Long: `Downloads a backup (default the newest) from every store that has it, and checks its checksum, its database
and its HashKV. The result is stored beside the backup. A damaged backup does not count for the retention,
and a restore does not choose it. Without the private key, only the checksum of the encrypted file is
checked.

If serve captures changes, the backup before it plus the captured changes must have the same HashKV,
and the changes after the newest backup must apply. Damaged changes are marked; the backup stays good.`,
		Args: cli.MaxArgs(2),
		RunE: func(cmd *cobra.Command, args []string) error {
			args = append(args, "", "")
			r.ID = args[1]
			return runVerify(cmd.Context(), env, &from, args[0], r)
		},
	}
	from.AddStores(cmd)
	from.AddIdentity(cmd)
	from.AddSpool(cmd)
	cmd.Flags().StringVar(&r.At, "at", "",
		"with --deep: a past `REVISION`, which etcd must serve, too, from a backup or its captured changes")
	cmd.Flags().BoolVar(&r.All, "all", false, "every backup, the newest first")
	cmd.Flags().BoolVar(&r.Deep, "deep", false, "also start etcd on the restored file and compare what it serves")
	return cmd
}

func runVerify(ctx context.Context, env *wiring.Env, from *wiring.SourceFlags, name string,
	r cluster.VerifyRequest) error {
	if err := r.Validate(); err != nil {
		return err
	}
	c, err := env.Cluster(from, name)
	if err != nil {
		return err
	}

	result, err := c.Verify(ctx, r, verifyTerminal{env.App})
	switch {
	case len(result.Backups) == 0:
		return err
	case !env.JSON():
		if result.EarlierRevision != 0 {
			fmt.Fprintf(env.Out, "this is revision %d, the last known state BEFORE %s\n", result.EarlierRevision, r.At)
		}
		return err
	case r.All:
		return env.PrintResult(result.Backups, err)
	}
	return env.PrintResult(result.Backups[0], err)
}

// verifyTerminal is the [cluster.VerifyOperator] of the command.
type verifyTerminal struct{ app *cli.App }

func (t verifyTerminal) ShowStart(id string, scope backup.Scope) {
	if scope == backup.ScopeStored {
		t.app.PrintRoutine("%s: encrypted, and there is no identity_file: only the stored bytes are compared", id)
	}
}

func (t verifyTerminal) ShowResult(v backup.Verification, err error) {
	if !t.app.JSON() {
		showVerification(t.app, v, err)
	}
}

func showVerification(a *cli.App, v backup.Verification, err error) {
	verdict := "ok"
	switch {
	case errors.Is(err, backup.ErrVerify):
		verdict = "NOT OK"
	case !v.OK: // a store that does not respond, a key that does not fit
		verdict = "UNKNOWN"
	}
	fmt.Fprintf(a.Out, "%s: %s (%s)\n", v.ID, verdict, v.Scope)
	for _, c := range v.Checks {
		switch {
		case !c.OK:
			fmt.Fprintf(a.Prose(a.Out), "  NO %s\n", message.DescribeUnproven(c.Name, c.Detail))
		case a.IsDetailed():
			fmt.Fprintf(a.Out, "  ok %s: %s\n", c.Name, c.Detail)
		}
	}
}

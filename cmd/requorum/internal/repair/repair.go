// Package repair has the command repair. Its remedies print through the functions behind the other commands.
package repair

import (
	"context"
	"errors"

	"github.com/spf13/cobra"

	"github.com/requorum/requorum/cluster"
	"github.com/requorum/requorum/cmd/requorum/internal/cli"
	"github.com/requorum/requorum/cmd/requorum/internal/wiring"
	"github.com/requorum/requorum/repair"
)

// NewRepairCommand returns the command repair.
func NewRepairCommand(env *wiring.Env) *cobra.Command {
	var request repair.Request
	var source wiring.SourceFlags
	cmd := &cobra.Command{
		Use:        "repair [CLUSTER]",
		SuggestFor: []string{"fix", "heal"},
		Short:      "Find out why etcd is not healthy, and repair it",
		Long: `Finds out what is wrong with etcd, and proposes the remedy that loses least. It can start etcd, replace a
member, restore the cluster, put keys back, or free space. It asks first, and checks the result. If only a person can
help, it says what to do, and exits with 1.

Some remedies depend on a fact that only you know, such as whether a machine is gone. --yes does not answer such a
question. Without an answer, it exits with 14.

If you have never run init, run repair as root on the machine of a member.

If the configuration is lost, give only --store and --identity-file. repair then recovers the configuration from the
newest backup. That also works if all machines are new.

After an interruption, repeat the same command.`,
		Example: "  requorum repair\n  requorum repair --store s3://backups/etcd --identity-file requorum.key",
		Args:    cli.MaxArgs(1),
		RunE: func(cmd *cobra.Command, _ []string) error {
			flags := source
			request.Name, request.Source, request.NamesConnection = env.Named, &flags.Source, flags.NamesConnection()
			r := &repairRun{env: env, flags: &flags}
			r.Run = &repair.Run{Request: request, Session: env.Session, Opener: opener{env, &flags},
				Console: console{r}, Operator: questions{r}, Apply: r.apply, Began: env.Began,
				ReadLogin: func() (string, string, error) { return wiring.ReadEtcdctlUser(env.App) }}
			return r.run(cmd.Context())
		},
	}
	flags := cmd.Flags()
	cli.AddPlan(cmd, &request.Plan, "show the causes and the plan of the first remedy, and change nothing")
	flags.BoolVarP(&request.Yes, "yes", "y", false, "skip the confirmation; other questions are still asked")
	flags.StringVar(&request.RestoreFrom.At, "at", "",
		"if a restore is needed, restore to this `POINT`: a backup ID, a revision, or a moment such as \"2h ago\"")
	flags.StringVar(&request.RestoreFrom.From, "from", "",
		"if a restore is needed, take the data from this `SOURCE`, such as file:PATH for a snapshot file")
	flags.StringArrayVar(&request.Gone, "gone", nil,
		"the machine of member `NAME` is lost for good, so continue without it and its Patroni node; may be repeated")
	flags.StringArrayVar(&request.Answers.Fenced, "fenced", nil,
		"if you have replaced the machine of member `NAME`: confirm that the old one is powered off for good; "+
			"may be repeated")
	flags.StringArrayVar(&request.Answers.GivenUp, "accept-unverified", nil,
		"continue without the lost nodes of Patroni cluster `SCOPE`. If they had newer PostgreSQL data, it is lost; "+
			"may be repeated")
	flags.StringArrayVar(&request.Successors, "successor", nil,
		"if the configuration is lost: give a member a new machine, as `OLD=ADDRESS`. To rename it too, write "+
			"OLD=NAME@ADDRESS; may be repeated")
	wiring.AddDataDir(flags, &request.DataDir)
	source.AddCluster(cmd)
	source.Role = cluster.Restorer
	return cmd
}

// A repairRun connects a repair with the terminal and the other commands.
type repairRun struct {
	*repair.Run
	env   *wiring.Env
	flags *wiring.SourceFlags

	shown []string // the causes that were printed
}

func (r *repairRun) run(ctx context.Context) error {
	defer r.Close()
	if err := r.Locate(ctx); err != nil {
		return err
	}
	r.env.OutliveHangup(r.Cluster.Spool().Dir, r.Cluster.Settings.Name)

	result, err := r.Repair(ctx)
	if failed, isReported := errors.AsType[repair.RemedyError](err); isReported {
		err = cli.CodeError{Code: failed.Code}
	} else if err != nil {
		return err
	}
	if result == nil {
		return r.finishEarly(err)
	}
	return r.finish(*result, err)
}

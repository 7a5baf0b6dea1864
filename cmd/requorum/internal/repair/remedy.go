package repair

import (
	"context"
	"fmt"

	"github.com/requorum/requorum/cluster"
	"github.com/requorum/requorum/cmd/requorum/internal/backups"
	"github.com/requorum/requorum/cmd/requorum/internal/cli"
	"github.com/requorum/requorum/cmd/requorum/internal/keys"
	"github.com/requorum/requorum/cmd/requorum/internal/restore"
	"github.com/requorum/requorum/cmd/requorum/internal/setup"
	"github.com/requorum/requorum/cmd/requorum/internal/wiring"
	"github.com/requorum/requorum/internal/message"
	"github.com/requorum/requorum/repair"
	"github.com/requorum/requorum/repair/defrag"
	"github.com/requorum/requorum/repair/undelete"
)

// apply implements [repair.Run.Apply].
func (r *repairRun) apply(ctx context.Context, remedy repair.Remedy) repair.StepReport {
	command := r.env.WithSource(remedy.Command)
	if !r.flags.Given() {
		command = cli.WithOverrides(r.env.App, remedy.Command)
	}
	// The cluster of any other repair was opened with the flags.
	lacksOverrides := r.Rebuild != nil && len(command.Flags) > len(remedy.Command.Flags)

	step := &cli.Step{Command: command, ConfigFile: r.ConfigFile,
		OfferInstead: func() *message.Offer { return r.offerNewDiagnosis(ctx) }}
	code, result := r.env.RunStep(ctx, step, r.Cluster,
		func(ctx context.Context, env *wiring.Env, c *cluster.Cluster) error {
			if lacksOverrides {
				if err := r.flags.Override(c); err != nil {
					return err
				}
			}
			return runRemedy(ctx, env, c, remedy)
		})
	return repair.StepReport{Command: r.env.Spell(command), Code: code, Result: result}
}

// runRemedy calls the function behind the command of a remedy.
func runRemedy(ctx context.Context, env *wiring.Env, c *cluster.Cluster, remedy repair.Remedy) error {
	env.AllowUnsigned = remedy.AllowUnsigned
	role := restore.Remedy
	if remedy.IsOnNewMachines {
		role = restore.RebuildStep
	}

	switch request := remedy.Request.(type) {
	case cluster.RestoreRequest:
		return restore.RunRestore(ctx, env.App, c, request, role)
	case cluster.RollbackRequest:
		return restore.RunRollback(ctx, env.App, c, request, role)
	case cluster.ReplaceRequest:
		return restore.RunReplaceMember(ctx, env.App, c, request, role)
	case cluster.FilesRequest:
		return restore.RunRestoreFiles(ctx, env.App, c, request, role)
	case defrag.Request:
		return restore.RunDefrag(ctx, env.App, c, request)
	case undelete.KeysRequest:
		return keys.RunKeysRemedy(ctx, env, c, request)
	case cluster.BackupRequest:
		return backups.RunBackup(ctx, env, c, request)
	case repair.ServiceRequest:
		return setup.StartService(ctx, env, c.Settings.Name, request)
	}
	return fmt.Errorf("no command takes a %T", remedy.Request)
}

// offerNewDiagnosis returns the way out of a refused remedy if etcd has begun to serve since the diagnosis, or nil.
func (r *repairRun) offerNewDiagnosis(ctx context.Context) *message.Offer {
	if !r.HasBegunToServe(ctx) {
		return nil
	}
	return message.Of(message.Paste(r.env.Repeat(nil)).
		Noting(r.Cluster.Settings.Name + " has begun to serve meanwhile, so see whether it still needs a repair"))
}

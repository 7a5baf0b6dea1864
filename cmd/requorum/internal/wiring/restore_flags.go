package wiring

import (
	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/requorum/requorum/cluster"
	"github.com/requorum/requorum/cmd/requorum/internal/cli"
)

// RestoreFlags are the flags of restore, rollback and replace-member.
type RestoreFlags struct {
	cluster.RestoreRequest
}

// Add adds the flags that both commands have.
func (f *RestoreFlags) Add(cmd *cobra.Command) {
	flags := cmd.Flags()
	flags.BoolVarP(&f.Yes, "yes", "y", false, "skip the confirmation; all safety checks still apply")
	flags.StringVar(&f.TakeOver, "take-over", "", "continue the run with the ID `RUN`, whose process has died")
	flags.StringVar(&f.Members, "members", "",
		"with --as: `FILE` that lists the new members, as in a configuration")
	flags.StringArrayVar(&f.Without, "without", nil, "leave member `NAME` out of the restore; may be repeated")
	flags.StringArrayVar(&f.Fenced, "fenced", nil,
		"confirm that the unreachable machine of member `NAME` is powered off for good; may be repeated")
	flags.StringVar(&f.TargetVersion, "target-version", "",
		"`VERSION` of the etcd servers that will start, such as 3.5.35 (default: detected)")
	f.addScopes(flags)
	f.AddKeyAnswers(flags)
	flags.BoolVar(&f.ControlPlane.OtherCA, "other-ca", false,
		"continue even if Kubernetes has a different CA on the hosts")
	flags.BoolVar(&f.ControlPlane.OtherServiceAccountKey, "other-service-account-key", false,
		"continue even if Kubernetes will reject the backup's service-account tokens")
	flags.BoolVar(&f.ControlPlane.MissingKeys, "missing-encryption-keys", false,
		"continue even if Kubernetes cannot decrypt some objects")
	cli.DurationVar(flags, &f.AgentDeadline, "agent-deadline", 0,
		"how long to wait for clients such as Patroni (default: as configured)")
}

// AddKeyAnswers adds the flags that answer refusals about the keys of agents.
func (f *RestoreFlags) AddKeyAnswers(flags *pflag.FlagSet) {
	flags.StringArrayVar(&f.KeepLeased, "keep-leased", nil,
		"keep the leases of the keys below `PREFIX`; may be repeated")
	flags.StringArrayVar(&f.DropLeased, "drop-leased", nil,
		"leave out the leased keys below `PREFIX`, such as locks; may be repeated")
	f.addAcceptUnverified(flags)
}

func (f *RestoreFlags) addScopes(flags *pflag.FlagSet) {
	flags.StringVar(&f.PatroniSync, "patroni-sync", "",
		"if a Patroni cluster is not in requorum.yaml: the `ACTION` for its sync key, \"remove\" or \"keep\"")
	flags.StringArrayVar(&f.PatroniConfig, "patroni-config", nil,
		"give a Patroni cluster its settings from a file such as patroni.dynamic.json, as `SCOPE=FILE`; may be repeated")
	flags.BoolVar(&f.OpenPaused, "open-paused", false,
		"pause each Patroni cluster that is not in requorum.yaml, until you run patronictl resume")
}

func (f *RestoreFlags) addAcceptUnverified(flags *pflag.FlagSet) {
	flags.StringArrayVar(&f.AcceptUnverified, "accept-unverified", nil,
		"continue although `SCOPE` cannot be checked: a cluster of Patroni or CloudNativePG, or /v2/keys. Its newer "+
			"data can be lost; may be repeated")
}

// AddEmpty adds --empty and --discard-backups.
func (f *RestoreFlags) AddEmpty(cmd *cobra.Command) {
	flags := cmd.Flags()
	flags.BoolVar(&f.Empty, "empty", false,
		"build a new, empty cluster for Patroni; refused while a backup or a member's disk can be read")
	flags.BoolVar(&f.DiscardBackups, "discard-backups", false,
		"with --empty: continue although unreadable backups or old data dirs exist. No backup is deleted")
}

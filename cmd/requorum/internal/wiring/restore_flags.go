package wiring

import (
	"cmp"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/requorum/requorum/cmd/requorum/internal/cli"
	"github.com/requorum/requorum/internal/decide"
	"github.com/requorum/requorum/internal/kube"
	"github.com/requorum/requorum/internal/message"
	"github.com/requorum/requorum/restore"
)

// RestoreFlags are the flags of restore, rollback and replace-member.
type RestoreFlags struct {
	At, Before, From string
	Plan, Yes        bool
	Resume           bool
	TakeOver         string
	Without          []string
	Fenced, Gone     []string
	ReplaceHealthy   string
	OtherCluster     bool
	SetPassword      bool
	ControlPlane     kube.HostFlags
	DiscardWrites    bool
	WithoutHold      bool
	targetVersion    string
	KeepLeased       []string
	DropLeased       []string
	agentDeadline    time.Duration

	scopeFlags
	emptyFlags

	Source SourceFlags // only restore has them

	As, Members string // the new cluster's name and the file with its members

	// ChecksLaterWrites makes the plan look for the writes that later_writes.go is about.
	ChecksLaterWrites bool

	elsewhere *restore.Elsewhere
	// onlyDiagnoses means that nothing is restored, so that agents are left out if their files cannot be used.
	onlyDiagnoses bool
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
	flags.StringVar(&f.targetVersion, "target-version", "",
		"`VERSION` of the etcd servers that will start, such as 3.5.35 (default: detected)")
	f.scopeFlags.add(flags)
	f.AddKeyAnswers(flags)
	flags.BoolVar(&f.ControlPlane.OtherCA, "other-ca", false,
		"continue even if Kubernetes has a different CA on the hosts")
	flags.BoolVar(&f.ControlPlane.OtherServiceAccountKey, "other-service-account-key", false,
		"continue even if Kubernetes will reject the backup's service-account tokens")
	flags.BoolVar(&f.ControlPlane.MissingKeys, "missing-encryption-keys", false,
		"continue even if Kubernetes cannot decrypt some objects")
	cli.DurationVar(flags, &f.agentDeadline, "agent-deadline", 0,
		"how long to wait for clients such as Patroni (default: as configured)")
}

var serverVersion = regexp.MustCompile(`^\d+\.\d+\.\d+$`)

// ValidateRestore returns an error if the cluster cannot be restored, or if flags are wrong. It asks no host or store.
func (t *Target) ValidateRestore(f RestoreFlags) error {
	if err := t.refuseWithoutMembers(); err != nil {
		return err
	}
	if f.ReplaceHealthy != "" && f.ReplaceHealthy != t.Cluster.Name {
		return cli.Usage("--replace-healthy %s: the cluster to restore is %s", f.ReplaceHealthy, t.Cluster.Name)
	}
	for _, name := range f.Without {
		if err := t.RefuseUnknownMember("--without "+name, name); err != nil {
			return err
		}
	}
	return cmp.Or(validateSource(t, f), f.validateValues())
}

// validateSource returns an error if --from names nothing that the cluster has.
func validateSource(t *Target, f RestoreFlags) error {
	kind, name, named := strings.Cut(f.From, ":")
	switch {
	case f.From == "" || f.From == "store":
	case !named || name == "" || kind != "store" && kind != "survivor" && kind != "file":
		return cli.Usage("--from %s: expected store, store:NAME, survivor:MEMBER or file:PATH", f.From)
	case f.elsewhere != nil: // the source belongs to another cluster
	case kind == "survivor":
		if err := t.RefuseUnknownMember("--from "+f.From, name); err != nil {
			return err
		}
	case kind == "store" && !slices.Contains(t.Cluster.Stores, name):
		return cli.Usage("--from %s: cluster %s has no store of that name; it has %s", f.From, t.Cluster.Name,
			strings.Join(t.Cluster.Stores, ", "))
	}
	return nil
}

// validateValues returns an error for a value that is wrong for every cluster.
func (f RestoreFlags) validateValues() error {
	if f.targetVersion != "" && !serverVersion.MatchString(f.targetVersion) {
		return cli.Usage("--target-version %s: expected all three numbers, such as 3.5.35", f.targetVersion)
	}
	return f.scopeFlags.validate()
}

// refuseWithoutMembers returns an error if the configuration does not have the members of the cluster.
func (t *Target) refuseWithoutMembers() error {
	if d := t.Cluster.Distribution; d != "" {
		return d.Refusal(t.Cluster.Name)
	}
	if t.Restorable() || t.NoPods != nil {
		return t.NoPods
	}
	return RefuseWithoutHosts(t)
}

// RefuseWithoutHosts returns the error for a cluster without members. It offers the restore that needs no hosts.
func RefuseWithoutHosts(t *Target) error {
	restore := message.Run("restore", t.Cluster.Name)
	if t.IsByFlags() {
		SuggestMissingKey(t.Context(), t)
		return RefuseWithoutDataDir(restore)
	}

	offer := message.Of(decide.OfferDataDir(restore), decide.OfferInit(t.Cluster.Name))
	if IsRepairedOnNode(t.Cluster) {
		offer = message.Of(decide.OfferNodeRepair(t.Cluster.Name))
	}
	return &message.Error{
		Err: cli.Usage("cluster %s has no members in the configuration, so requorum has no way to its hosts",
			t.Cluster.Name),
		Offer: offer,
	}
}

// RefuseWithoutDataDir returns the error for a restore without a configuration, and offers it with --data-dir.
func RefuseWithoutDataDir(restore message.Choice) error {
	return &message.Error{
		Err:   cli.Usage("--data-dir is missing: without a configuration, restore only writes a data dir"),
		Offer: message.Of(decide.OfferDataDir(restore)),
	}
}

// RefuseUnknownMember returns an error if the cluster has no member with that name. arg is the flag or argument.
func (t *Target) RefuseUnknownMember(arg, name string) error {
	if err := t.refuseWithoutMembers(); err != nil {
		return err
	}
	var names []string
	for _, m := range t.Cluster.Members {
		names = append(names, m.Name)
	}
	if !slices.Contains(names, name) {
		return cli.Usage("%s: cluster %s has no such member; it has %s", arg, t.Cluster.Name, strings.Join(names, ", "))
	}
	return nil
}

// AddKeyAnswers adds the flags that answer refusals about the keys of agents.
func (f *RestoreFlags) AddKeyAnswers(flags *pflag.FlagSet) {
	flags.StringArrayVar(&f.KeepLeased, "keep-leased", nil,
		"keep the leases of the keys below `PREFIX`; may be repeated")
	flags.StringArrayVar(&f.DropLeased, "drop-leased", nil,
		"leave out the leased keys below `PREFIX`, such as locks; may be repeated")
	f.addAcceptUnverified(flags)
}

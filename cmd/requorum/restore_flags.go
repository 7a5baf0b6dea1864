package main

import (
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/requorum/requorum/internal/k8s/kubeadm"
	"github.com/requorum/requorum/restore"
)

// restoreFlags are the flags of restore, rollback and replace-member.
type restoreFlags struct {
	at, before, from  string
	plan, dryRun, yes bool
	resume            bool
	takeOver          string
	without           []string
	fenced, gone      []string
	replaceHealthy    string
	otherCluster      bool
	setPassword       bool
	controlPlane      kubeadm.Answers
	discardWrites     bool
	withoutHold       bool
	targetVersion     string
	keepLeased        []string
	dropLeased        []string
	agentDeadline     time.Duration

	scopeFlags
	emptyFlags

	as, members string // the new cluster's name and the file with its members

	elsewhere *restore.Elsewhere
}

// add adds the flags that both commands have.
func (f *restoreFlags) add(cmd *cobra.Command) {
	flags := cmd.Flags()
	flags.BoolVarP(&f.yes, "yes", "y", false, "do not ask for the name of the cluster; overrides no refusal")
	flags.StringVar(&f.takeOver, "take-over", "", "continue in place of `RUN`, whose process is dead")
	flags.StringVar(&f.members, "members", "",
		"with --as: `FILE` that lists the new members, as in a configuration")
	flags.StringArrayVar(&f.without, "without", nil, "leave the member `NAME` out; may be repeated")
	flags.StringArrayVar(&f.fenced, "fenced", nil, "the member `NAME` is powered off and stays so; may be repeated")
	flags.StringVar(&f.targetVersion, "target-version", "",
		"`VERSION` of the etcd servers that will start, such as 3.5.35 (default as found)")
	f.scopeFlags.add(flags)
	f.addKeyAnswers(flags)
	flags.BoolVar(&f.controlPlane.OtherCA, "other-ca", false, "allow that Kubernetes has another CA on the hosts")
	flags.BoolVar(&f.controlPlane.OtherServiceAccountKey, "other-service-account-key", false,
		"allow that Kubernetes rejects the service-account tokens of the backup")
	flags.BoolVar(&f.controlPlane.MissingKeys, "missing-encryption-keys", false,
		"allow that Kubernetes cannot decrypt some objects")
	flags.DurationVar(&f.agentDeadline, "agent-deadline", 0,
		"how long to wait for the agents (default the longest deadline of the configured ones)")
}

var serverVersion = regexp.MustCompile(`^\d+\.\d+\.\d+$`)

// validateRestore returns an error if the cluster cannot be restored, or if flags are wrong. It asks no host or store.
func (t *target) validateRestore(f restoreFlags) error {
	if err := t.refuseWithoutMembers(); err != nil {
		return err
	}
	if f.replaceHealthy != "" && f.replaceHealthy != t.cluster.Name {
		return usage("--replace-healthy %s: the cluster to restore is %s", f.replaceHealthy, t.cluster.Name)
	}
	for _, name := range f.without {
		if err := t.refuseUnknownMember("--without "+name, name); err != nil {
			return err
		}
	}
	kind, name, named := strings.Cut(f.from, ":")
	switch {
	case f.from == "" || f.from == "store":
	case !named || name == "" || kind != "store" && kind != "survivor" && kind != "file":
		return usage("--from %s: expected store, store:NAME, survivor:MEMBER or file:PATH", f.from)
	case f.elsewhere != nil: // the source belongs to another cluster
	case kind == "survivor":
		if err := t.refuseUnknownMember("--from "+f.from, name); err != nil {
			return err
		}
	case kind == "store" && !slices.Contains(t.cluster.Stores, name):
		return usage("--from %s: cluster %s has no store of that name; it has %s", f.from, t.cluster.Name,
			strings.Join(t.cluster.Stores, ", "))
	}
	switch {
	case f.targetVersion != "" && !serverVersion.MatchString(f.targetVersion):
		return usage("--target-version %s: expected all three numbers, such as 3.5.35", f.targetVersion)
	case f.agentDeadline < 0:
		return usage("--agent-deadline %s: it cannot be negative", f.agentDeadline)
	}
	return f.scopeFlags.validate()
}

// refuseWithoutMembers returns an error if the configuration does not have the members of the cluster.
func (t *target) refuseWithoutMembers() error {
	if t.restorable() || t.noPods != nil {
		return t.noPods
	}
	return usage("cluster %s has no members in the configuration: a restore must know where to rebuild them; add "+
		"clusters.%[1]s.members, or repeat requorum init, which adds them or names what prevents that", t.cluster.Name)
}

// refuseUnknownMember returns an error if the cluster has no member with that name. arg is the flag or argument.
func (t *target) refuseUnknownMember(arg, name string) error {
	if err := t.refuseWithoutMembers(); err != nil {
		return err
	}
	var names []string
	for _, m := range t.cluster.Members {
		names = append(names, m.Name)
	}
	if !slices.Contains(names, name) {
		return usage("%s: cluster %s has no such member; it has %s", arg, t.cluster.Name, strings.Join(names, ", "))
	}
	return nil
}

// addKeyAnswers adds the flags that answer refusals about the keys of agents.
func (f *restoreFlags) addKeyAnswers(flags *pflag.FlagSet) {
	flags.StringArrayVar(&f.keepLeased, "keep-leased", nil,
		"restore the leased keys below `PREFIX`; may be repeated")
	flags.StringArrayVar(&f.dropLeased, "drop-leased", nil,
		"leave out the leased keys below `PREFIX`, such as locks; may be repeated")
	f.addAcceptUnverified(flags)
}

package cluster

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/requorum/requorum/internal/dbfile"
	"github.com/requorum/requorum/internal/decide"
	"github.com/requorum/requorum/internal/history"
	"github.com/requorum/requorum/internal/kube"
	"github.com/requorum/requorum/internal/message"
	"github.com/requorum/requorum/restore"
)

// A RunRequest has what all runs that change members take. In these requests, a field without a comment is the flag
// with its name.
type RunRequest struct {
	Plan     bool // only plans, and changes nothing
	Yes      bool // answers the ordinary question, and no refusal
	TakeOver string
	Fenced   []string

	// ByRepair means that a repair has already waited for the machines, and has chosen the state.
	ByRepair bool
}

// A RebuildRequest has what a restore and a rollback take, which both give every member another data dir.
type RebuildRequest struct {
	RunRequest
	Without       []string
	As, Members   string // the name of a new cluster, and the file with its members
	TargetVersion string
	ControlPlane  kube.HostFlags

	KeepLeased, DropLeased []string
	AgentDeadline          time.Duration
	scopeFlags
}

// A RestoreRequest names the state to restore, and answers refusals.
type RestoreRequest struct {
	RebuildRequest
	At, Before, From string
	Resume           bool
	Gone             []string
	ReplaceHealthy   string // the name of the cluster
	OtherCluster     bool
	SetPassword      bool
	emptyFlags

	Handover *restore.Handover // has what the diagnosis of a repair has just found; can be nil
	Progress restore.Progress  // for [Cluster.Restorer], if it is not the reporter

	checksLaterWrites bool // see refuseLaterWrites
	elsewhere         *restore.Elsewhere
	// onlyDiagnoses means that nothing is restored, so that agents are left out if their files cannot be used.
	onlyDiagnoses bool
}

// A RollbackRequest names the run to undo.
type RollbackRequest struct {
	RebuildRequest
	Run           string // empty for the latest one
	DiscardWrites bool
	WithoutHold   bool
}

// A ReplaceRequest names the member to replace.
type ReplaceRequest struct {
	RunRequest
	Member         string
	ReplaceHealthy string // the name of the member
	OtherCluster   bool
	Resume         bool
}

// ValidatePoint returns an error if At, Before and From name no state of a whole cluster. It needs no cluster.
func (f RestoreRequest) ValidatePoint() error {
	if _, err := history.ParseRef(f.At, time.Now()); err != nil {
		return err
	}
	if f.Before != "" && f.At != "" {
		return message.Usage("--before finds the revision itself: without --at")
	}
	if path, isFile := strings.CutPrefix(f.From, "file:"); isFile && (dbfile.UserFile{Path: path}).IsKeyList() {
		return fmt.Errorf("--from %s: %w", f.From, dbfile.ErrKeyList)
	}
	return nil
}

// point returns At or Before, as package restore takes them.
func (f RestoreRequest) point() string {
	if f.Before != "" {
		return restore.BeforeKey + f.Before
	}
	return f.At
}

var serverVersion = regexp.MustCompile(`^\d+\.\d+\.\d+$`)

// ValidateRestore returns an error if the cluster cannot be restored, or if flags are wrong. It asks no host or store.
func (c *Cluster) ValidateRestore(f RestoreRequest) error {
	if err := c.refuseWithoutMembers(); err != nil {
		return err
	}
	if f.ReplaceHealthy != "" && f.ReplaceHealthy != c.Settings.Name {
		return message.Usage("--replace-healthy %s: the cluster to restore is %s", f.ReplaceHealthy, c.Settings.Name)
	}
	for _, name := range f.Without {
		if err := c.refuseUnknownMember("--without "+name, name); err != nil {
			return err
		}
	}
	return cmp.Or(c.validateSource(f), f.validateValues())
}

// validateSource returns an error if --from names nothing that the cluster has.
func (c *Cluster) validateSource(f RestoreRequest) error {
	kind, name, named := strings.Cut(f.From, ":")
	switch {
	case f.From == "" || f.From == "store":
	case !named || name == "" || kind != "store" && kind != "survivor" && kind != "file":
		return message.Usage("--from %s: expected store, store:NAME, survivor:MEMBER or file:PATH", f.From)
	case f.elsewhere != nil: // the source belongs to another cluster
	case kind == "survivor":
		if err := c.refuseUnknownMember("--from "+f.From, name); err != nil {
			return err
		}
	case kind == "store" && !slices.Contains(c.Settings.Stores, name):
		return message.Usage("--from %s: cluster %s has no store of that name; it has %s", f.From, c.Settings.Name,
			strings.Join(c.Settings.Stores, ", "))
	}
	return nil
}

// validateValues returns an error for a value that is wrong for every cluster.
func (f RestoreRequest) validateValues() error {
	if f.TargetVersion != "" && !serverVersion.MatchString(f.TargetVersion) {
		return message.Usage("--target-version %s: expected all three numbers, such as 3.5.35", f.TargetVersion)
	}
	return f.scopeFlags.validate()
}

// refuseWithoutMembers returns an error if the configuration does not have the members of the cluster.
func (c *Cluster) refuseWithoutMembers() error {
	if d := c.Settings.Distribution; d != "" {
		return d.Refusal(c.Settings.Name)
	}
	if c.Restorable() || c.NoPods != nil {
		return c.NoPods
	}
	return c.refuseWithoutHosts()
}

// refuseWithoutHosts returns the error for a cluster without members. It offers the restore that needs no hosts.
func (c *Cluster) refuseWithoutHosts() error {
	restore := message.Run("restore", c.Settings.Name)
	if c.IsByFlags() {
		return RefuseWithoutDataDir(restore)
	}

	offer := message.Of(decide.OfferDataDir(restore), decide.OfferInit(c.Settings.Name))
	if IsRepairedOnNode(c.Settings) {
		offer = message.Of(decide.OfferNodeRepair(c.Settings.Name))
	}
	return &message.Error{
		Err: message.Usage("cluster %s has no members in the configuration, so requorum has no way to its hosts",
			c.Settings.Name),
		Offer: offer,
	}
}

// RefuseWithoutDataDir returns the error for a restore without a configuration, and offers it with --data-dir.
func RefuseWithoutDataDir(restore message.Choice) error {
	return &message.Error{
		Err:   message.Usage("--data-dir is missing: without a configuration, restore only writes a data dir"),
		Offer: message.Of(decide.OfferDataDir(restore)),
	}
}

// refuseUnknownMember returns an error if the cluster has no member with that name. arg is the flag or argument.
func (c *Cluster) refuseUnknownMember(arg, name string) error {
	if err := c.refuseWithoutMembers(); err != nil {
		return err
	}
	var names []string
	for _, m := range c.Settings.Members {
		names = append(names, m.Name)
	}
	if !slices.Contains(names, name) {
		return message.Usage("%s: cluster %s has no such member; it has %s", arg, c.Settings.Name,
			strings.Join(names, ", "))
	}
	return nil
}

package check

import (
	"context"
	"os"
	"slices"
	"time"

	"github.com/requorum/requorum/agents"
	"github.com/requorum/requorum/internal/decide"
	"github.com/requorum/requorum/internal/diagnosis"
	"github.com/requorum/requorum/internal/etcd"
	"github.com/requorum/requorum/internal/history"
	"github.com/requorum/requorum/internal/kube"
	"github.com/requorum/requorum/internal/message"
	"github.com/requorum/requorum/restore"
	"github.com/requorum/requorum/storage/catalog"
	"github.com/requorum/requorum/storage/repository"
)

// A Target is a cluster with what is expected of it.
type Target struct {
	Name string
	// Command calls this program with the cluster's configuration, such as "requorum -c FILE". Advice names it,
	// unless it is empty.
	Command string

	Thresholds  Thresholds
	Objectives  Objectives
	Capture     time.Duration     // the interval; 0 without capture
	MemberNames map[string]string // of the configured members, by their client URLs

	MembersDigest string // changes with the configured members; empty without them

	SwitchedOff   []string // the settings that a recovery has switched off
	AwaitedFiles  []string // the secret files of alerts and heartbeats that are missing since a recovery
	HasOneService bool     // the configuration has no election among several

	// Configuration has the configured members, and connects to endpoints.
	history.ConfiguredCluster

	Repository func(context.Context) (*repository.Repository, error)
	Restorer   func(context.Context) (*restore.Restorer, error) // nil without configured members
	Gone       []string                                         // members whose machines stay off
	Agents     func() ([]agents.Configured, error)              // nil without configured agents
	// Electors returns the agents whose programs need a leader, also those that are not configured, and those that only
	// the facts of the newest backup show. It can be nil.
	Electors func(newest catalog.Facts) []agents.Elector
	// Watched returns the problems of agents that a service has found by watching them. It can be nil.
	Watched func() []message.Finding
	// Create returns an empty file without a name, for captured changes. If it is nil, no deletion is searched for.
	Create func(size int64) (*os.File, error)
	// CheckRoom returns an error if the spool is known to lack the space for a database. It can be nil.
	CheckRoom func(size int64) error

	Distribution   kube.Distribution // that restores the cluster, or ""
	HasNoEndpoints bool              // so only the backups are checked
	HasConfigFile  bool              // and no flags describe the cluster
	// HasDefaultEndpoint means that no one has named the endpoints, so etcd may run on other machines.
	HasDefaultEndpoint bool

	IsRepairedOnNode bool // see [decide.OfferNodeRepair]
	IsStatefulSet    bool // its members are unknown without a login that may restore

	Kubernetes bool // the keys belong to an API server
	Settles    bool // missed writes that the cluster has are recorded as present; otherwise nothing is written
	// Repair adds what only a repair knows to the facts. With it, the hosts are also read while no member is stopped.
	Repair func(*diagnosis.Facts)
	// Preview gets all that is known before the agents are watched. It can be nil.
	Preview func(*Result)
}

// previewAgents passes all that was found to Preview. It leaves r as it is.
func (t Target) previewAgents(r *Result) {
	if t.Preview == nil {
		return
	}
	early := *r
	early.Problems = slices.Clone(r.Problems)
	early.finish(t.Command)
	t.Preview(&early)
}

// Run checks members, backups and agents. It watches the agents for at most wait; 0 leaves them out. The only error is
// that of ctx.
func Run(ctx context.Context, t Target, wait time.Duration) (*Result, error) {
	ctx = etcd.WithSharedLogins(ctx)
	c, hasWatched := t.checkOnce(ctx, wait)

	// The agents take long, and a verdict must not count a member that has failed meanwhile.
	if hasWatched && t.hasLostMember(ctx, c) {
		c, _ = t.checkOnce(ctx, wait)
	}
	return c, context.Cause(ctx)
}

// checkOnce gathers each fact once. It reports whether it has watched the agents.
func (t Target) checkOnce(ctx context.Context, wait time.Duration) (_ *Result, hasWatched bool) {
	c := &Result{Cluster: t.Name, Serving: decide.QuorumUnknown, Members: []Member{}, Agents: []agents.Verdict{},
		Problems: Problems{}}
	c.Facts.Cluster = t.Name
	defer c.closeFinder()
	serving := t.gatherRound(ctx, c)
	t = t.including(c.Survey)
	if serving && t.Repair == nil && t.HasV2Keys(ctx) {
		c.add(NewFinding(message.Warning, ProblemNotReady, V2Problem, V2Advice))
	}
	t.judgeRound(ctx, c, t.checkBackups(ctx, c))
	t.checkSpool(c)
	t.checkService(c)
	begun := time.Now()
	switch {
	case wait <= 0 || t.Agents == nil || t.HasNoEndpoints:
	case serving:
		t.previewAgents(c)
		t.checkAgents(ctx, c, wait)
		hasWatched = true
	default:
		c.add(NewFinding(message.UnknownSeverity, ProblemAgents,
			"clients cannot be checked while no member is healthy", ""))
	}
	if serving && t.Electors != nil && (wait > 0 || t.Repair != nil) {
		t.checkLeaders(ctx, c, begun, wait)
	}
	if t.Watched != nil {
		c.Problems = append(c.Problems, t.Watched()...)
	}
	if t.Agents != nil {
		configured, _ := t.Agents() // checkAgents and a restore report the error
		AddFirstStep(c.Problems, configured)
	}
	c.finish(t.Command)
	return c, hasWatched
}

package restore

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"time"

	"github.com/requorum/requorum/agents"
	"github.com/requorum/requorum/internal/dbfile"
	"github.com/requorum/requorum/internal/etcd"
	"github.com/requorum/requorum/internal/history"
	"github.com/requorum/requorum/internal/message"
	"github.com/requorum/requorum/internal/progress"
	"github.com/requorum/requorum/restore/hostapi"
	"github.com/requorum/requorum/storage/catalog"
	"github.com/requorum/requorum/storage/repository"
)

// Options are what all operations on one cluster share: the cluster, its clients, and the means to reach them. What the
// operator asks for is in the request of each operation. Fields that are not marked as needed have a sensible zero
// value.
type Options struct {
	Cluster string           // needed
	Members []hostapi.Placed // needed: every configured member, also those that a request leaves out
	// APIServers are the machines of the control plane, if these are not just the hosts of the members. A machine
	// without a member has only a name and a host.
	APIServers     []hostapi.Placed
	TargetVersion  string        // of the servers; empty: asked on the hosts, else the manifest's
	HealthDeadline time.Duration // for all members to be healthy, from the start; default 2 minutes
	// Elsewhere, if set, is another cluster, of which this one becomes a copy.
	Elsewhere *Elsewhere
	// Sandbox means that the members exist only for this run. The cluster of the backups continues, and is neither
	// asked nor replaced.
	Sandbox bool

	Agents        []agents.Configured
	AgentDeadline time.Duration // for their verdicts, from etcd healthy; default 2 minutes
	// Finder, if set, finds further agents in the data.
	Finder agentFinder
	// Commands run when the restored etcd is healthy, except in a sandbox and in a copy.
	Commands agents.Commands
	// KeepPrefixes and PatroniNodes are as in [agents.Options].
	KeepPrefixes []string
	PatroniNodes func(ctx context.Context, machine string) ([]agents.PatroniNode, error)

	Owner      hostapi.Owner // needed: this process, as the owner of locks
	Repository Repository    // needed
	// Connect makes a client of the named endpoints, with the cluster's TLS and credentials. Needed.
	Connect func(endpoints []string) (*etcd.Client, error)
	// Credentials are what Connect logs in with; they are compared with the users in the backup.
	Credentials Credentials
	// Predict proves in a child process that etcd accepts the prepared database, and returns its HashKV at
	// revision rev. It must not change the file.
	Predict func(ctx context.Context, db string, rev int64) (dbfile.HashKV, error) // needed
	// Replay starts an etcd once, in a child process, on a data dir of dbfile.StageRecovery, and stops it when it has
	// applied its raft log. Without Replay only stored backups can be restored, not members' data, and no rollback is
	// possible.
	Replay func(ctx context.Context, dataDir string) error
	// Backup takes the first backup of the new line for a run, and returns its id. With an error too, not every store has
	// it. nil means no backup.
	Backup func(ctx context.Context, run string) (id string, err error)

	SpoolDir string // needed: databases pass through it in plain text
	// Needed: how this program is called for this cluster's configuration, for the commands that messages name:
	// "requorum -c FILE".
	Command  string
	Call     message.Call // completes suggested commands, for requorum's own packages
	Etcdctl  string       // the same for etcdctl, with the flags to connect to this cluster; default "etcdctl"
	Version  string       // of this program, for records
	Progress Progress
	Log      *slog.Logger
	Now      func() time.Time
}

// Credentials are those of the cluster's clients. CommonName is that of the client certificate: etcd uses it for
// clients that give no user name.
type Credentials struct {
	Username, Password, CommonName string
}

// Backups are the stored backups. *repository.Repository implements it.
type Backups interface {
	history.Backups
	Facts(ctx context.Context, snap catalog.Snapshot, m catalog.Manifest) (catalog.Facts, error)
	// Fetch writes the checked database to dst.
	Fetch(ctx context.Context, snap catalog.Snapshot, m catalog.Manifest, dst *os.File, progress func(n int64)) error
	// Stored checks the stored bytes of a backup. A damaged copy is [repository.ErrVerify].
	Stored(ctx context.Context, snap catalog.Snapshot, m catalog.Manifest, progress func(n int64)) error
}

// Records are the records of runs in the stores. *repository.Repository implements it.
type Records interface {
	ListRecords(ctx context.Context, since time.Time) repository.RecordList
	RunsOf(ctx context.Context, kind string, since time.Time) ([]catalog.Run, error)
	Record(ctx context.Context, run catalog.Run) error
	OpenLine(ctx context.Context, line catalog.Line) error
	// DrillFailure returns why a drill failed.
	DrillFailure(ctx context.Context, d catalog.Drill) (string, error)
}

// Holds keep backups from being expired during a restore. *repository.Repository implements it.
type Holds interface {
	CreateHold(ctx context.Context, hold catalog.Hold) error
	ReleaseHold(ctx context.Context, run string) error
}

// Repository is the part of a repository that a restore needs.
type Repository interface {
	Backups
	Records
	Holds
}

// Progress receives the stages of a run. Its methods are called from several goroutines.
type Progress interface {
	Start(stage string, total int64) // bytes, 0 if unknown
	Advance(stage string, n int64)
	Done(stage, detail string)
	Say(format string, args ...any) // a line between the stages
}

func (o *Options) setDefaults() {
	if o.AgentDeadline <= 0 {
		o.AgentDeadline = 2 * time.Minute
	}
	if o.HealthDeadline <= 0 {
		o.HealthDeadline = 2 * time.Minute
	}
	if o.Log == nil {
		o.Log = slog.New(slog.NewTextHandler(io.Discard, nil))
	}
	if o.Now == nil {
		o.Now = time.Now
	}
	if o.Etcdctl == "" {
		o.Etcdctl = "etcdctl"
	}
	if o.Progress == nil {
		o.Progress = progress.Discard{}
	}
}

func (o *Options) complete() error {
	o.setDefaults()
	var errs []error
	if o.Cluster == "" || o.SpoolDir == "" || o.Command == "" || o.Connect == nil || o.Predict == nil ||
		o.Repository == nil || o.Owner.Token == "" {
		errs = append(errs, errors.New("options are incomplete: cluster, spool dir, command, owner, "+
			"repository, connect and predict are needed"))
	}
	if len(o.Members) == 0 {
		errs = append(errs, fmt.Errorf("cluster %s has no members configured: a restore needs to know where to "+
			"rebuild them",
			o.Cluster))
	}
	errs = append(errs, o.checkMembers())
	return errors.Join(errs...)
}

// Elsewhere is the cluster whose backups, or members' data, are restored under another name. Lines, records and the
// first backup of the restore belong to the new cluster, so the two histories stay apart.
type Elsewhere struct {
	Cluster    string     // its name; the new one's is Options.Cluster
	Repository Repository // with its backups
	// Connect makes a client of its members, to see whether they still serve.
	Connect func() (*etcd.Client, error)
	// Members are its own, with their hosts: where a survivor is read, if the new cluster is made of one. nil: they are
	// not known.
	Members func() ([]hostapi.Placed, error)
	Flags   []string // the words that name the new cluster on the command line
}

// An agentFinder finds agents that need no configuration.
type agentFinder interface {
	agents.Selector
	// Find returns the agents in a database.
	Find(ctx context.Context, db *history.Database) ([]agents.Configured, error)
	// Refusals returns the refusals for programs without an agent, which the source may give an outdated primary. last
	// has the cluster's last state, or is nil. accepted are the values of --accept-unverified.
	Refusals(source, last agents.Reader, accepted []string) []agents.Refusal
	// Planned returns those of them that a plan has asked, also if Find was not called.
	Planned(gate map[string]agents.Baseline) []agents.Configured
}

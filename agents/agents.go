package agents

import (
	"context"
	"encoding/json"
	"iter"
	"net"
	"time"

	"go.etcd.io/etcd/api/v3/mvccpb"
)

// Agent is one kind of program, configured for one cluster. Its methods are safe for concurrent use.
//
// A kind can also implement [Selector] and [Keyed].
type Agent interface {
	// Observe returns a JSON description of this agent's keys in kv, which is stored with the backup. Missing keys are
	// not an error.
	Observe(ctx context.Context, kv Reader) (json.RawMessage, error)

	// Edits returns the changes to this agent's keys in the database file, in key order, and the keys that deliberately
	// stay (Edit.Keep). The same arguments always give the same edits.
	//
	// If the operator must decide something, the error joins one [Refusal] for each question, and the returned edits
	// cover everything else. See [SplitRefusals].
	Edits(kv Reader, opt Options) ([]Edit, error)

	// Gate asks the programs for their state while etcd is stopped. Programs that do not answer are listed in
	// Baseline.Missing and are not an error. Gate changes nothing.
	Gate(ctx context.Context, known Known) (Baseline, error)

	// Verify polls the restored cluster and the programs until they are proven to work again, or until the deadline of
	// ctx. The deadline gives a Verdict and no error. If ctx is cancelled, Verify returns an error.
	//
	// Verify changes nothing, except that it can use done.Change to complete what its own edits began (done.Written).
	Verify(ctx context.Context, base Baseline, done Restored) (Verdict, error)
}

// Selector is implemented by kinds that also read keys without a lease.
type Selector interface {
	// Select returns the keys without a lease that the kind reads.
	Select() Select
}

// A Discoverer is the agent for all programs of its kind that are not configured. It can give a program an agent of its
// own, under the name that a configuration would give it. Its methods connect to nothing.
type Discoverer interface {
	// Discover returns an agent for each program in kv that a restore with these options may hold. If the Baseline of
	// such an agent has no Data, the Discoverer remains responsible for the program.
	Discover(kv Reader, opt Options) []Configured
	// Recall returns an agent for each program that was in use by a result of the Discoverer's own [Agent.Observe].
	Recall(observed json.RawMessage) []Configured
	// Planned returns the discovered agents that have a baseline in gate and are still not configured, and the agent
	// that takes the Discoverer's place beside them.
	Planned(gate map[string]Baseline) (found []Configured, others Agent)
}

// Configured is an agent with its name in the configuration.
type Configured struct {
	Name  string // unique within the cluster, such as "patroni /service/main" or "leased /myapp/locks/"
	Kind  string // such as "patroni" or "leased"
	Agent Agent
}

// Dialer connects to host:port.
type Dialer = func(ctx context.Context, addr string) (net.Conn, error)

// Reader reads the keys of a backup at its revision.
type Reader interface {
	// Keys returns the keys that begin with prefix, in key order: all leased keys, and the keys without a lease that a
	// [Select] names. Callers must not change the returned values.
	Keys(prefix string) iter.Seq[*mvccpb.KeyValue]
	// Lease returns the granted TTL of a lease in seconds. ok is false if the lease is not in the backup.
	Lease(id int64) (ttl int64, ok bool)
	// Revision returns the revision of the backup.
	Revision() int64
}

// Live reads the restored cluster.
type Live interface {
	// Get returns the keys that begin with prefix, by a linearizable read.
	Get(ctx context.Context, prefix string) ([]*mvccpb.KeyValue, error)
	// TimeToLive returns the remaining and the granted TTL of a lease in seconds. ttl is -1 if the lease does not
	// exist.
	TimeToLive(ctx context.Context, lease int64) (ttl int64, granted int64, err error)
}

// Select names keys without a lease. Its fields are those of dbfile.Select, so that Go can convert one to the other.
type Select struct {
	Prefixes, Suffixes, Infixes []string
}

// Selection returns the union of the keys that the configured agents select.
func Selection(configured []Configured) Select {
	var all Select
	for _, c := range configured {
		s, ok := c.Agent.(Selector)
		if !ok {
			continue
		}
		sel := s.Select()
		all.Prefixes = union(all.Prefixes, sel.Prefixes)
		all.Suffixes = union(all.Suffixes, sel.Suffixes)
		all.Infixes = union(all.Infixes, sel.Infixes)
	}
	return all
}

// Options are the operator's decisions for one restore.
type Options struct {
	// KeepPrefixes is keep_leased of the configuration: prefixes of leased keys that contain data, not registrations.
	// Nil means [DefaultKeepPrefixes].
	KeepPrefixes []string
	// KeepLeased and DropLeased are the values of --keep-leased and --drop-leased.
	KeepLeased, DropLeased []string
	// Timing decides how long the other leased keys stay, and Run gives their new leases the IDs.
	Timing Timing
	Run    string
	// PatroniSync is "", PatroniSyncRemove or PatroniSyncKeep. It is for scopes whose nodes are not asked.
	PatroniSync string
	// OpenPaused starts Patroni scopes that are not configured with "pause: true", and asks none of their nodes. It also
	// waits for the nodes of a configured scope that has no member in the backup.
	OpenPaused bool
	// AcceptUnverified names the scopes to restore although requorum cannot tell whether the restore is safe for them.
	AcceptUnverified []string
	// Gone are the values of --gone. They count for one call, because they give rows up.
	Gone []string
	// PatroniConfig contains the values of --patroni-config: the dynamic configuration of Patroni scopes, by scope.
	PatroniConfig map[string][]byte
	// PatroniNodes returns what the Patroni nodes on the machine with this name or address have on their disks. It is
	// nil if machines cannot be read.
	PatroniNodes func(ctx context.Context, machine string) ([]PatroniNode, error)
	// For [Seeder.Seed], Source has the keys that are restored, as they were at SourceTime, and Replaced reads the
	// cluster that still serves. Each can be nil.
	Source     Reader
	SourceTime time.Time
	Replaced   Live
	// Undoes reports, for [Seeder.Seed], that there are signs of later changes than those of Source. Latest reports that
	// the disks prove that there are none.
	Undoes, Latest bool
	// IsFinal reports, for [Seeder.Seed], that Source is the state just before the deletion of the agent's keys.
	IsFinal bool
	// Reinstatement is nil unless the edits go into an etcd that serves. Their hold then contains it.
	Reinstatement *Reinstatement
	// ReplacedIsOutdated reports that Replaced may lack earlier changes, such as after a start on old or empty disks.
	ReplacedIsOutdated bool
	// Seeded are the keys that the kinds have found with [Seeder.Seed]. They are newer than those of the backup.
	Seeded map[string][]byte
	// Elsewhere reports that the restore builds a cluster on other members, which no program uses yet.
	Elsewhere bool
	// Baselines are the results of [Gate] by Configured.Name, or nil before the programs were asked.
	Baselines map[string]Baseline
	// Later are the decisions of a call that continues a prepared restore, without the decisions in its plan. It is nil
	// in the call that prepares the restore.
	Later *Options
	// Baseline is the entry of Baselines for the agent whose Edits are called, or nil if there is none. [Ghosts] sets
	// it.
	Baseline *Baseline
}

// Values of Options.PatroniSync.
const (
	PatroniSyncRemove = "remove"
	PatroniSyncKeep   = "keep"
)

// DefaultKeepPrefixes returns the default of keep_leased: Kubernetes events, which are data under leases of an hour.
func DefaultKeepPrefixes() []string { return []string{"/registry/events/"} }

// Edit is the decision about one key of the database file.
type Edit struct {
	Key    string
	Value  []byte // the new value, which gets no lease; nil removes the key
	Keep   bool   // the key stays unchanged, and the edit only gives the reason
	Reason string // a sentence for the plan, without a full stop
	Agent  string // Configured.Name of the agent that decided, or "" for the general rules
	Group  string // the prefix under which the plan counts the key, or "" for the key's directory
}

// Known helps [Agent.Gate] to find programs whose addresses are not configured.
type Known struct {
	// Keys reads the backup, in which the programs registered. It is nil if the backup is not available.
	Keys func(prefix string) iter.Seq[*mvccpb.KeyValue]
	// Last reads the keys that etcd had when it stopped. It is nil unless the running cluster or a majority of
	// its disks proves them.
	Last func(prefix string) iter.Seq[*mvccpb.KeyValue]
	// Before is the agent's previous Baseline in the same run, or nil at the first call.
	Before *Baseline
	// Recent returns the results of [Agent.Observe] in some recent backups, the newest first. complete is false if they
	// cannot all be read, or if there is none. It can be nil.
	Recent func() (observed []json.RawMessage, complete bool)
	// Time is when etcd had the state of Keys, or zero if that is unknown.
	Time time.Time
	// Records returns what the stores have of the programs besides Keys, the oldest first. It can be nil.
	Records func() []Record
	// Gone is that of [Restored].
	Gone [][]string
	// Fenced are the names and addresses that the backup has of members whose machines stay off, or were wiped.
	Fenced []string
	// PatroniNodes is that of [Options].
	PatroniNodes func(ctx context.Context, machine string) ([]PatroniNode, error)
	// Hostless reports that the restore reaches no machine, so that only the answers of the programs count.
	Hostless bool
}

// A Record is what a backup or a captured change has of an agent's programs. It has either Observed or Put.
type Record struct {
	Time     time.Time
	Observed json.RawMessage  // the result of [Agent.Observe] in a backup
	Put      *mvccpb.KeyValue // a write to one of the agent's keys
}

// Baseline is the state of one agent's programs before the restore.
type Baseline struct {
	Agent   string          `json:"agent"`             // Configured.Name; [Gate] sets it
	Missing []string        `json:"missing,omitempty"` // expected programs that did not answer
	Detail  string          `json:"detail,omitempty"`  // a sentence for a person, or ""
	Data    json.RawMessage `json:"data,omitempty"`    // what the kind needs in Verify
	// Short is Detail without its background, for the default output. If it is empty, all of Detail is shown.
	Short string `json:"short,omitempty"`
	// Gone are those of Missing that [Known].Gone gives up. They are not stored, because that counts for one call.
	Gone []string `json:"-"`
	// Unreported names the missing programs that may have newer data than the one that is to lead. The restore waits
	// for them, unless the user gives them up; see [Restored].Confirmed.
	Unreported []string `json:"unreported,omitempty"`
	// Awaited describes each program that must report before a leader is chosen, for a person to confirm that the list
	// is complete. Only [Known].Hostless sets it.
	Awaited []string `json:"awaited,omitempty"`
	// Unheld is why programs that need a hold open without one, and what to do; or "". The restore is partly done then.
	Unheld string `json:"unheld,omitempty"`
	// Warnings are what a person must do before etcd opens.
	Warnings []string `json:"warnings,omitempty"`
	// Served reports that etcd has served since the plan. The restore sets it if it replaces a cluster that serves, and
	// a later gate if the programs have seen one.
	Served bool `json:"served,omitempty"`
	// Unwatched reports that etcd may have served since the plan. The restore sets it if the disks cannot exclude that,
	// and a later gate keeps it if the programs cannot either.
	Unwatched bool `json:"unwatched,omitempty"`
	// Outdated reports that the programs have other values for the keys of [Seeder.Seed] than at the first gate.
	Outdated bool `json:"outdated,omitempty"`
}

// A Reinstatement is the part of a restore's plan that ends a hold. It is stored in the hold itself if the keys of one
// agent were written back into an etcd that serves, because no host and no store has a run then.
type Reinstatement struct {
	Revision int64    `json:"revision"` // of etcd, before the keys were written
	Gate     Baseline `json:"gate"`
}

// Restored describes the restored cluster to [Agent.Verify].
type Restored struct {
	// Revision is the revision at which the cluster opened. All later revisions were written after the restore. 0 means
	// that nothing was restored, so that Verify can report a loss only by [Known].Records.
	Revision  int64
	Leases    map[int64]bool // the leases in the prepared file
	HealthyAt time.Time      // when etcd was proven healthy
	Live      Live
	Backup    Reader // the restored keys before the edits, or nil if they are not available

	// Later are the operator's decisions after the file was prepared, or nil.
	Later *Options
	// Written contains the keys that agents' edits wrote into the file.
	Written map[string]bool
	// IsReinstated reports that the agent's edits were written into an etcd that serves; see [Reinstatement].
	IsReinstated bool
	// LeftOut are the names and addresses of the machines whose members the restore has left out.
	LeftOut []string
	// Fenced are the names and addresses of machines that stay powered off. Verify does not wait for them.
	Fenced []string
	// Gone has the names and addresses of each fenced machine whose agent is given up, with its data.
	Gone [][]string
	// Confirmed reports that the user has answered the plan's question in this call, which gives up
	// [Baseline].Unreported. --yes does not.
	Confirmed bool
	// KeysInDoubt means that the keys of [Seeder.Seed] may have changed after they were read.
	KeysInDoubt bool
	// Change writes to the restored cluster. It applies all changes, or none and returns false if a key no longer has
	// its ModRevision. It is nil if Verify must not write.
	Change func(ctx context.Context, changes ...Change) (ok bool, err error)
	// PatroniNodes is that of [Options].
	PatroniNodes func(ctx context.Context, machine string) ([]PatroniNode, error)
	// Tell receives the current verdict after each poll, from several goroutines. It can be nil.
	Tell func(Verdict)
}

// Change is one write to a running cluster, without a lease.
type Change struct {
	Key         string
	Value       []byte // nil removes the key
	ModRevision int64  // the current revision of the key; 0 means that the key must not exist
}

// Keyed is implemented by kinds whose programs always have keys in etcd.
type Keyed interface {
	// Keyless returns "" if keys contains keys of this agent. Otherwise it returns a sentence for a person, with the
	// possible reason and what to try.
	Keyless(keys func(prefix string) iter.Seq[*mvccpb.KeyValue]) string
}

// Keyless returns a warning for each configured agent that has no keys, because a backup does not help such an agent.
// keys reads a backup or a live cluster.
func Keyless(configured []Configured, keys func(prefix string) iter.Seq[*mvccpb.KeyValue]) (warnings []string) {
	for _, c := range configured {
		if k, ok := c.Agent.(Keyed); ok {
			if why := k.Keyless(keys); why != "" {
				warnings = append(warnings, "agent "+c.Name+": "+why)
			}
		}
	}
	return warnings
}

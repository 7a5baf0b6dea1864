package restore

import (
	"maps"
	"slices"
	"time"

	"github.com/requorum/requorum/agents"
	"github.com/requorum/requorum/internal/history"
	"github.com/requorum/requorum/internal/progress"
	"github.com/requorum/requorum/restore/hostapi"
	"github.com/requorum/requorum/storage/catalog"
	"github.com/requorum/requorum/storage/repository"
)

// PlanKind is the kind of a plan.
type PlanKind string

// A rollback is planned as a restore, too, once a new member has run; until then it only puts the
// old dirs back, and Plan.Steps are those of a revert.
const (
	PlanRestore  PlanKind = "restore"
	PlanRollback PlanKind = "rollback"
	PlanReplace  PlanKind = "replace" // of one member of a cluster that serves on
)

// The formats of a saved [Plan]. Every new plan has planFormat. Lower formats stay readable, and a higher one is
// refused. DESIGN.md lists them all.
const (
	heldFormat  = 3 // the first whose agents elect no leader until the step agents releases them
	pointFormat = 4 // the first that gives keys a short lease if their own has ended
	planFormat  = 14
)

// A Plan is everything that a run will do and has done, as data. It is complete before the first change on a host, and
// is saved on every host.
type Plan struct {
	Format  int      `json:"format"`
	Run     string   `json:"run"`
	Kind    PlanKind `json:"kind"`
	Of      string   `json:"of,omitempty"` // with a rollback: the run it undoes
	Cluster string   `json:"cluster"`
	// Elsewhere is the cluster whose backups are restored under Cluster's name; empty if that is its own.
	Elsewhere string       `json:"elsewhere,omitempty"`
	Started   time.Time    `json:"started"`
	Request   SavedRequest `json:"request"`

	Source  Source           `json:"source"`
	Members []hostapi.Member `json:"members"`           // that the new cluster is made of
	Without []string         `json:"without,omitempty"` // configured, but left out
	Checks  Checks           `json:"checks"`

	Token         string `json:"token"` // initial cluster token, fresh
	TargetVersion string `json:"target_version"`
	// Highest is the highest known revision, and HighestFrom its source. TargetRevision is Bump above it.
	Highest        int64  `json:"highest"`
	HighestFrom    string `json:"highest_from"`
	Bump           int64  `json:"bump"`
	TargetRevision int64  `json:"target_revision"`

	// Effect is what the source changes, compared with the newest known state of the cluster.
	Effect *history.RestoreEffect `json:"effect,omitempty"`
	// Disks are the members' disks as the plan of a restore saw them. Plans of earlier versions have nil.
	Disks map[string]hostapi.RaftLog `json:"disks,omitzero"`
	// Sight is what the plan saw of the stores, or nil if it saw them all.
	Sight *catalog.Sight `json:"sight,omitempty"`
	// listed are the ids of the backups that the plan saw, and the ends of the streams. A resumed run has none.
	listed map[string]bool
	// quoted has the error that each note quotes, if this process has made the note.
	quoted map[string]error
	// lastState has the agents' keys in the cluster's last state. It is nil unless this process has proven that state.
	lastState agents.Reader
	// survivesKill is [observation.survivesKill] at the time of the plan. It is false for a resumed run.
	survivesKill bool
	// canSalvage means that a damaged database in Disks was rebuilt while planning. It is false for a resumed run.
	canSalvage bool

	LastServed Moment                     `json:"last_served"` // for the RPO
	Ghosts     []Ghost                    `json:"ghosts"`
	Kept       []Ghost                    `json:"kept,omitempty"` // leased keys that stay
	Edits      []EditNote                 `json:"edits,omitempty"`
	Notes      []string                   `json:"notes,omitempty"`
	Gate       map[string]agents.Baseline `json:"gate,omitempty"`
	Prepared   *Prepared                  `json:"prepared,omitempty"`
	// ShortNotes maps each note that has a background to its text without the background.
	ShortNotes map[string]string `json:"short_notes,omitempty"`
	// Locks describes the locks of clients that stay taken. It is nil if none do, and in the plans of earlier programs.
	Locks *agents.LockWait `json:"locks,omitempty"`
	// Leases decides how long leased keys stay. It is nil in the plans of earlier programs, which remove most of them.
	Leases *leasePlan `json:"leases,omitempty"`
	// Commands are the names of the operator's commands that run when etcd is healthy.
	Commands []string `json:"commands,omitempty"`
	// Abandoned means that a rollback of this run has begun: the run cannot be resumed.
	Abandoned bool `json:"abandoned,omitempty"`
	// Lost are members that a rollback of this run could not reach. They are as the run left them or, with a
	// PlanRollback, as the run Of left them.
	Lost     []string  `json:"lost,omitempty"`
	Discards *Discards `json:"discards,omitempty"` // with a rollback of a started cluster
	Replace  *Replace  `json:"replace,omitempty"`  // with PlanReplace; Members is the one to be replaced
	// Ends is an unfinished run that this run ends, because its cluster was started and is lost again.
	Ends string `json:"ends,omitempty"`
	// Live is set if the run is a live drill.
	Live *liveState `json:"live,omitempty"`
	// Hostless means that the plan is from [PlanHostless]. It has seen no disk, and is in no journal.
	Hostless bool `json:"hostless,omitempty"`

	Steps []Step `json:"steps"`
}

// memberNames returns the names of the members that the plan builds.
func (p *Plan) memberNames() (names []string) {
	for _, m := range p.Members {
		names = append(names, m.Name)
	}
	return names
}

// A SavedRequest is what the operator asked for. To resume the run, the same source must be asked for.
type SavedRequest struct {
	At      string  `json:"at,omitempty"`
	From    string  `json:"from,omitempty"`
	Answers Answers `json:"answers,omitzero"`
	// ReplaceHealthy means that the cluster served and was to be replaced all the same. A resumed run does not take
	// over this answer.
	ReplaceHealthy bool `json:"replace_healthy,omitempty"`
}

// A Source is where the database comes from.
type Source struct {
	// Store, file, empty, survivor: a member's own data, before: the dirs that an earlier run kept, or cluster: the
	// history of the running cluster.
	Kind     string `json:"kind"`
	ID       string `json:"id"`    // of the backup; the member's name with survivor and cluster; of the run with before
	Where    string `json:"where"` // for a person: the stores, or the path
	Line     string `json:"line,omitempty"`
	Revision int64  `json:"revision"`
	// Past means that only the state at Revision is restored, which is in the history of the source. Time is then the
	// last known time before later changes, or zero.
	Past  bool      `json:"past,omitempty"`
	Time  time.Time `json:"time"`
	Term  uint64    `json:"term,omitempty"`  // with survivor and before: of the last entry in its raft log
	Index uint64    `json:"index,omitempty"` // the same
	Note  string    `json:"note,omitempty"`  // how it was chosen, and how far off it is
	// ShortNote is Note without the parts that only explain how a disk was read. It is nil if Note has no such part.
	ShortNote *string `json:"short_note,omitempty"`
	// Captured is the number of captured revisions that continue the backup. Time is then that of the last one.
	Captured int64 `json:"captured,omitempty"`
	// Branch names the history of these revisions, if two clusters have continued the backup.
	Branch string `json:"branch,omitempty"`
	// Keys are those that the agents supply. They replace keys of the source, or are all that an empty cluster has.
	Keys map[string][]byte `json:"keys,omitempty"`
	// KeysInDoubt means that the old cluster may have had newer values of Keys than the plan saw.
	KeysInDoubt bool   `json:"keys_in_doubt,omitempty"`
	Gap         string `json:"gap,omitempty"` // why the disks may lack what was acknowledged before the end
	// FewLogs is set if the only reason for Gap is that too few raft logs were read.
	FewLogs history.FewLogs `json:"few_logs,omitzero"`
	// Candidates are all that were considered, the best first, with a word on each that was passed over.
	Candidates []Candidate `json:"candidates,omitempty"`
}

// A Candidate is a source that could have been chosen.
type Candidate struct {
	Kind     string    `json:"kind"`
	ID       string    `json:"id"`
	Where    string    `json:"where,omitempty"`
	Line     string    `json:"line,omitempty"`
	Term     uint64    `json:"term,omitempty"`  // of the last entry in its raft log
	Index    uint64    `json:"index,omitempty"` // the same
	Revision int64     `json:"revision"`        // of a survivor: at least
	Time     time.Time `json:"time"`
	Proven   string    `json:"proven,omitempty"` // what is known of its content, and from what
	Chosen   bool      `json:"chosen,omitempty"`
	Why      string    `json:"why,omitempty"`
}

// A Moment is a time, and how it is known.
type Moment struct {
	Time  time.Time  `json:"time,omitzero"`
	Basis string     `json:"basis"` // for a person
	Kind  MomentKind `json:"kind,omitempty"`
}

// A MomentKind is how it is known that a cluster served at a [Moment].
type MomentKind string

// The kinds of a moment.
const (
	MomentServing   MomentKind = "serving"    // the cluster had a quorum when the plan was made
	MomentLastWrite MomentKind = "last_write" // the last write to a raft log
	MomentStored    MomentKind = "stored"     // a backup or a record; the cluster can have served for longer
)

// A Ghost is a group of leased keys with the same prefix, and what happens to them.
type Ghost struct {
	Prefix string `json:"prefix"`
	Count  int    `json:"count"`
	Agent  string `json:"agent,omitempty"`
	Reason string `json:"reason"`
}

// An EditNote is a change of one key that an agent asked for.
type EditNote struct {
	Key    string `json:"key"`
	Action string `json:"action"` // remove, write, keep
	Agent  string `json:"agent"`
	Reason string `json:"reason"`
}

// Prepared is the prepared database, and the prediction of what it must serve.
type Prepared struct {
	Checksum       string            `json:"checksum"` // see NewChecksum
	Size           int64             `json:"size"`
	Revision       int64             `json:"revision"`   // the opened one
	ClusterID      string            `json:"cluster_id"` // 16 hex digits
	MemberIDs      map[string]string `json:"member_ids"`
	Hash           uint32            `json:"hash"`                  // HashKV at Revision, once predicted
	HashCompactRev int64             `json:"hash_compact_revision"` // 0 until then
	Keys           int64             `json:"keys"`
	Leases         []int64           `json:"leases,omitempty"`    // that are left in the file
	AuthHash       string            `json:"auth_hash,omitempty"` // of the source; empty in earlier plans
	// RestHash identifies all contents except the keys. It is empty in the plans of earlier programs.
	RestHash string `json:"rest_hash,omitempty"`
}

// hasContentsOf reports whether two predicted databases have the same contents, whatever their bytes are.
func (p *Prepared) hasContentsOf(earlier *Prepared) bool {
	return p.Hash == earlier.Hash && p.HashCompactRev == earlier.HashCompactRev && p.Revision == earlier.Revision &&
		p.Keys == earlier.Keys && p.ClusterID == earlier.ClusterID &&
		slices.Equal(slices.Sorted(slices.Values(p.Leases)), slices.Sorted(slices.Values(earlier.Leases))) &&
		(earlier.RestHash == "" || p.RestHash == earlier.RestHash)
}

// predicted reports whether the prediction is complete.
func (p *Prepared) predicted() bool { return p.HashCompactRev != 0 }

// noteOnce adds a note, unless an earlier attempt has added it.
func (p *Plan) noteOnce(note string) {
	if !slices.Contains(p.Notes, note) {
		p.Notes = append(p.Notes, note)
	}
}

// shortenNote records the text of a note without its background.
func (p *Plan) shortenNote(note, short string) {
	if p.ShortNotes == nil {
		p.ShortNotes = map[string]string{}
	}
	p.ShortNotes[note] = short
}

// shown returns the plan without the keys of the agents, because their settings can contain secrets.
func (p Plan) shown() Plan {
	p.Source.Keys = nil
	return p
}

// diskRevision returns the highest revision of the databases that the plan saw, or 0.
func (p *Plan) diskRevision() (revision int64) {
	for _, log := range p.Disks {
		revision = max(revision, log.DBRevision)
	}
	return revision
}

// KeepsUsableData reports whether the plan has seen a data dir that a rollback could go back to.
func (p *Plan) KeepsUsableData() bool {
	for _, log := range p.Disks {
		if !log.Disk().IsDamaged() {
			return true
		}
	}
	return p.canSalvage
}

// keptRevision returns a revision that the dirs had when the run kept them, or 0.
func (p *Plan) keptRevision() int64 {
	if p.Elsewhere != "" { // it has looked at other disks
		return 0
	}
	if p.Source.Kind == "survivor" {
		return max(p.Source.Revision, p.diskRevision())
	}
	return p.diskRevision()
}

// Replace is the plan for the replacement of one member. All ids are 16 hex digits.
type Replace struct {
	Member    string   `json:"member"`
	ClusterID string   `json:"cluster_id"`
	OldID     string   `json:"old_id,omitempty"`   // empty: the cluster knows no such member
	OldName   string   `json:"old_name,omitempty"` // if the member takes the place of one with another name
	NewID     string   `json:"new_id,omitempty"`   // once it was added
	Voters    []string `json:"voters"`             // that stay, by name
	Serving   []string `json:"serving"`            // those of them that serve
	// Outsiders are the other configured members that are no part of the cluster, and may serve another one.
	Outsiders []string `json:"outsiders,omitempty"`
}

// liveState is what the plan of a live drill has beyond that of a restore.
type liveState struct {
	// Unkept has the agents whose primary cannot be kept, as the plan has warned.
	Unkept []string `json:"unkept,omitempty"`
	// Failure is why the source has become the old disks, or "".
	Failure string `json:"failure,omitempty"`
}

// noteFailure adds a note once, and remembers the error that it quotes.
func (p *Plan) noteFailure(n progress.FailureNote) {
	if p.quoted == nil {
		p.quoted = map[string]error{}
	}
	p.quoted[n.Text] = n.Err
	p.noteOnce(n.Text)
}

// HasNoted reports whether err only repeats failures of stores that the notes of the plan report.
func (p *Plan) HasNoted(err error) bool {
	return repository.Repeats(err, slices.Collect(maps.Values(p.quoted))...)
}

// ErrorOfNote returns the error that one of the notes quotes, or nil.
func (p *Plan) ErrorOfNote(note string) error { return p.quoted[note] }

// A leasePlan fixes how long leased keys stay, so that a resumed run prepares the same database.
type leasePlan struct {
	agents.Timing
	LongNote string `json:"long_note,omitempty"` // the entry of Plan.Notes that a new decision replaces
}

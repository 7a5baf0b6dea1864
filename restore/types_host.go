package restore

import (
	"context"
	"encoding/hex"
	"hash"
	"io"
	"os"
	"time"

	"github.com/cespare/xxhash/v2"

	"github.com/requorum/requorum/internal/decide"
	"github.com/requorum/requorum/internal/etcd"
	"github.com/requorum/requorum/internal/history"
	"github.com/requorum/requorum/internal/kube"
	"github.com/requorum/requorum/internal/message"
)

// A Host is a machine with members. Every request is about one member and contains all that the host needs. Requests
// and replies are plain JSON values, so an implementation may run the same code on another machine. Requests about
// different members may run at the same time, requests about one member not.
//
// Errors that the caller handles are a [*HostError]. If the context is cancelled, a request ends as soon as a repeated
// request can continue from there.
type Host interface {
	// Inspect returns the state of the member's directories, and who uses them. It changes nothing.
	Inspect(ctx context.Context, req InspectRequest) (State, error)

	// Apply does one action, durably. An action that was done is not repeated; one that was interrupted is completed.
	// Every action of a run except [ActLock] and [ActPrune] requires that the request's Owner has the lock. An
	// [ActStart] without a run starts the member on its present data, unless a run has a claim on it.
	Apply(ctx context.Context, req ApplyRequest) error

	// Stage builds a complete data dir beside the member's present one from the database in db, and a WAL dir if it is
	// separate, and makes them durable. It changes nothing that the member uses.
	//
	// If the same run has staged this database already, Stage keeps that and does not read db. It replaces anything
	// else that the run staged. A db that is a [Transfer] can break off: the next request continues there. After an
	// error there is no complete staged dir.
	Stage(ctx context.Context, req StageRequest, db io.Reader) error

	// Fetch writes the database file of one of the member's data dirs to w, or the entries of its raft log above an
	// index. The error is fs.ErrNotExist if there is no such dir, [HostRunning] if a process uses the database and the
	// request does not allow that, and [HostChanged] if the process writes to it meanwhile. A raft log can be read
	// while it is used.
	Fetch(ctx context.Context, req FetchRequest, w io.Writer) error
}

// HostLocal is this machine.
const HostLocal = "local"

const (
	// Beat is how often a coordinator renews its locks.
	Beat = 5 * time.Second
	// StaleAfter is the age of a heartbeat from which on a lock may be taken over on request.
	StaleAfter = 60 * time.Second
)

// EndsAgain is how often an etcd must have ended by itself before a restore stops waiting for the service manager,
// which restarts it each time. One or two ends can be chance: a name that does not resolve yet, a disk that is not
// mounted yet.
const EndsAgain = 3

// An InspectRequest asks about one member. Without Run, no run's staged or kept dirs are inspected, and the newest
// journal is returned.
type InspectRequest struct {
	Member Member `json:"member"`
	Run    string `json:"run,omitempty"`
	// Deep also reads the flags of the process or start command and the version of the program.
	Deep bool `json:"deep,omitempty"`
	// Verify compares the staged or exchanged dirs with what was staged, file by file.
	Verify bool `json:"verify,omitempty"`
	// Log also reads the end of the raft log: in the dirs that the run Run kept, if it did, else in the present ones.
	Log bool `json:"log,omitempty"`
	// Hash, with Log, also checks and hashes the database, unless a process has it open.
	Hash bool `json:"hash,omitempty"`
	// Entry, with Log, is the index of a raft entry whose checksum is wanted, or 0.
	Entry uint64 `json:"entry,omitempty"`
	// Ask also asks the running etcd whether it has a quorum, at the address that it listens on. Of an etcd that awaits
	// its restart, it reads LastEnd.
	Ask bool `json:"ask,omitempty"`
	// End also reads in the log of the service how etcd has last ended.
	End bool `json:"end,omitempty"`
	// Peers also finds out how the running etcd reaches the other members.
	Peers bool `json:"peers,omitempty"`
	// Turn asks for nothing but the field of [State] with its name. It may overlap with a start of the member.
	Turn bool `json:"turn,omitempty"`
	// File and ControlPlane each ask for nothing but the field of [State] with their name. They also work
	// on a machine without etcd, whose Member has no data dir.
	File         string `json:"file,omitempty"`
	ControlPlane bool   `json:"control_plane,omitempty"`
}

// Action is what a host does with one member.
type Action string

// The actions, in the order of a restore. All but lock and prune need the lock.
const (
	ActLock     Action = "lock"     // take the lock, write the journal; with TakeOver also from an owner that is gone
	ActBeat     Action = "beat"     // renew the lock's heartbeat
	ActRecord   Action = "record"   // replace the plan in the journal
	ActInhibit  Action = "inhibit"  // forbid starts across reboots
	ActStop     Action = "stop"     // stop, until the process is gone and its ports are closed
	ActExchange Action = "exchange" // the staged dirs become the member's, the old ones are kept
	ActAllow    Action = "allow"    // lift the inhibition
	ActStart    Action = "start"    // start; the intent is journaled first
	ActResume   Action = "resume"   // give back what was stopped together with the member: a Kubernetes control plane
	ActRevert   Action = "revert"   // undo the exchange; the staged dirs are kept
	ActDiscard  Action = "discard"  // remove the run's staged dirs
	ActUnlock   Action = "unlock"   // end the run here: keep its journal, unlock
	ActRelease  Action = "release"  // unlock; the run can be resumed
	ActPrune    Action = "prune"    // remove the dirs that the run kept
)

// The actions for a new machine. They belong to no run, need no lock, and do nothing for other kinds of service.
const (
	ActInstall Action = "install" // before the restore: kubeadm init, with the file that restore-files has written
	ActEnable  Action = "enable"  // after it: enable the unit, or let the kubelet renew its certificate
)

// An ApplyRequest asks for one action on one member.
type ApplyRequest struct {
	Action Action `json:"action"`
	Member Member `json:"member"`
	Run    string `json:"run"`
	Owner  Owner  `json:"owner"`
	Plan   *Plan  `json:"plan,omitempty"` // with ActLock and ActRecord
	// TakeOver, with ActLock, is a run whose lock may be taken although its owner may still exist, if its heartbeat is
	// older than [StaleAfter].
	TakeOver string `json:"take_over,omitempty"`
	// Gone, with ActLock, is the token of an owner whose own machine has proven it gone: its lock counts as dead.
	Gone string `json:"gone,omitempty"`
	// MayKill, with ActStop, lets etcd be killed soon after systemd, a kubelet or Docker has asked it to end.
	MayKill bool `json:"may_kill,omitempty"`
	// File, in the place of an action, is written. That needs no lock.
	File *kube.File `json:"file,omitempty"`
}

// An Owner is the process that works on a run. Token distinguishes two processes that work on the same run: after a
// take-over, requests of the earlier one are refused.
type Owner struct {
	Token string `json:"token"`
	User  string `json:"user"`
	Host  string `json:"host"`
	Boot  string `json:"boot"` // the boot id of that host, empty if unknown
	PID   int    `json:"pid"`
	Start string `json:"start"` // the process's start time as /proc has it, empty if unknown
}

// A Lock is the content of a member's lock file.
type Lock struct {
	Run string `json:"run"`
	Owner
	Since     time.Time `json:"since"`
	Heartbeat time.Time `json:"heartbeat"`
}

// A StageRequest describes the staged member.
type StageRequest struct {
	Member Member `json:"member"`
	Run    string `json:"run"`
	Owner  Owner  `json:"owner"`
	// InitialCluster maps every new member's name to its peer URLs.
	InitialCluster map[string][]string `json:"initial_cluster"`
	Token          string              `json:"token"`
	Size           int64               `json:"size"`     // of the database, in bytes
	Checksum       string              `json:"checksum"` // of the database, see NewChecksum
	// Join stages only the identity of a member that a running cluster has added, without a database. Then db is not
	// read, and of the fields above only Checksum counts, as a name for what is staged.
	Join *Join `json:"join,omitempty"`
	// Take allows a host on this machine to move the given file instead of copying it.
	Take bool `json:"-"`
}

// Join is the identity of a member that a running cluster has added.
type Join struct {
	ClusterID string `json:"cluster_id"` // 16 hex digits
	MemberID  string `json:"member_id"`  // 16 hex digits
}

// A FetchRequest names the data dir to read: the one that the run Before kept, or the member's present one if Before is
// empty.
type FetchRequest struct {
	Member Member `json:"member"`
	Before string `json:"before,omitempty"`
	// Running allows to read the database of an etcd that runs without a quorum, and so does not write.
	Running bool `json:"running,omitempty"`
	// Log asks for the entries of the raft log above index After, in the form of dbfile.CopyLog, instead of the
	// database.
	Log   bool   `json:"log,omitempty"`
	After uint64 `json:"after,omitempty"`
	// Staged asks for the database that the run Before has staged.
	Staged bool `json:"staged,omitempty"`
}

// Place is the data at a member's configured paths, from the view of a run: a state of the directories, not a
// path.
type Place string

// The places. A member is never empty at any of them but [PlaceOld] of a member that had been lost
// before the run began.
const (
	PlaceOld     Place = "old"     // what was there before the run
	PlaceHalf    Place = "half"    // an exchange or its undoing was cut off; repeating either completes it
	PlaceNew     Place = "new"     // what this run staged
	PlaceUnknown Place = "unknown" // neither: another program changed the place
)

// State is the state of a member on a host: its directories, processes, lock and journal.
type State struct {
	Member    string    `json:"member"`
	Host      string    `json:"host"` // the machine's own name
	Place     Place     `json:"place"`
	Detail    string    `json:"detail,omitempty"` // with half and unknown: what was found
	DataDir   string    `json:"data_dir"`         // with symbolic links resolved
	Exists    bool      `json:"exists"`           // the data dir contains a member
	Before    string    `json:"before,omitempty"` // where the old dir is kept, once exchanged
	Kept      []string  `json:"kept,omitempty"`   // runs whose old dirs are still here
	Staged    string    `json:"staged,omitempty"` // Checksum of the database staged completely by the run
	Intact    bool      `json:"intact"`           // with Verify: staged or exchanged dirs are as they were staged
	Inhibited bool      `json:"inhibited"`
	Marker    string    `json:"marker"` // path of the marker file
	Running   []Process `json:"running,omitempty"`
	// WaitsToJoin reports that etcd was started without a raft log, and asks its peers for a cluster to join. It has no
	// vote, and leaves connections waiting on both of its ports.
	WaitsToJoin bool `json:"waits_to_join,omitempty"`
	// OutputFile gets the stderr of an etcd that a start command alone has left running. It is "" if that is no file.
	OutputFile string `json:"output_file,omitempty"`
	// Active is the result of the status command, StatusOutput what it printed.
	Active       bool   `json:"active"`
	StatusOutput string `json:"status_output,omitempty"`
	// StoppedSeconds is for how long the member is proven to have been stopped; 0 if that is unknown.
	StoppedSeconds int64 `json:"stopped_seconds,omitempty"`
	// Exits is how often etcd has ended by itself since it was started, if a service manager restarts it and counts.
	// It is 0 once etcd has stayed up.
	Exits int `json:"exits,omitempty"`
	// LastEnd is, with End, how the last run has ended, if that was by itself and on the present files.
	LastEnd *etcd.Termination `json:"last_end,omitempty"`
	// Ports are those of the member's URLs that something listens on.
	Ports []Port `json:"ports,omitempty"`
	// OtherDir is the data dir of an etcd that serves these URLs, if it differs from the configured one.
	OtherDir string   `json:"other_dir,omitempty"`
	Lock     *Lock    `json:"lock,omitempty"`
	Dead     bool     `json:"dead,omitempty"` // the lock's owner is proven gone
	Journal  *Journal `json:"journal,omitempty"`

	// KeptOnFullest, with Deep, are those of Kept with a dir on the fuller file system of FreeBytes and WALFree.
	KeptOnFullest []string `json:"kept_on_fullest,omitempty"`

	FreeBytes   int64     `json:"free_bytes"`        // where the data dir would be staged
	Device      string    `json:"device,omitempty"`  // with Deep: the file system that FreeBytes is of
	DirID       string    `json:"dir_id,omitempty"`  // with Deep: the same only for the same data dir, by any address
	WALFree     int64     `json:"wal_free"`          // where a WAL dir apart would be staged, else 0
	DataBytes   int64     `json:"data_bytes"`        // of the present database file
	LastWrite   time.Time `json:"last_write"`        // newest change of a WAL file
	Flags       *Flags    `json:"flags,omitempty"`   // with Deep
	Version     string    `json:"version,omitempty"` // with Deep: of the etcd program, if it could be asked
	Problems    []Problem `json:"problems,omitempty"`
	AtomicSwaps bool      `json:"atomic_swaps"`           // the file system can exchange two dirs at once
	MaxDatabase int64     `json:"max_database,omitempty"` // the largest, in bytes, that requorum can open there; 0: any
	Log         *RaftLog  `json:"log,omitempty"`          // with Log, unless there is no member
	// Unseen reports that this user may not see whether the database exists.
	Unseen bool `json:"unseen,omitempty"`
	// EntrySum is the checksum of the wanted raft entry, or nil if the log lacks it.
	EntrySum *uint32 `json:"entry_sum,omitempty"`
	// Unsavable describes, with Log, what the kept dirs have that no saved database would have; "" if there is nothing.
	Unsavable string `json:"unsavable,omitempty"`
	// Listed and Learners are the members with and without a vote that the member's database names, with Deep.
	Listed   []ListedMember `json:"listed,omitempty"`
	Learners []ListedMember `json:"learners,omitempty"`
	Answer   *HostAnswer    `json:"answer,omitempty"` // with Ask, if etcd runs
	Turn     etcd.TurnStage `json:"turn,omitempty"`   // with Turn
	Peers    *etcd.PeerView `json:"peers,omitempty"`  // with Peers, if etcd runs
	// Halted are, with ControlPlane, the programs whose manifests are held, and that have no process. Host is set, too.
	Halted []string `json:"halted,omitempty"`
	// These two contain private keys, and are only set on request.
	File         *kube.File             `json:"file,omitempty"`
	ControlPlane *kube.ControlPlaneHost `json:"control_plane,omitempty"`
}

// A HostAnswer is what a member's etcd answered on its own host.
type HostAnswer struct {
	Quorum   decide.Quorum `json:"quorum"`
	Detail   string        `json:"detail"`             // what was found
	Electing bool          `json:"electing,omitempty"` // it may find a leader, or begin to serve, at any moment
}

// A RaftLog is the end of a member's raft log. Raft compares members by the last entry: first by its Term, then by its
// Index.
type RaftLog history.RaftLog

// Stopped reports whether the member is proven stopped, by its status command, its processes and its ports.
func (s State) Stopped() bool { return !s.Active && len(s.Running) == 0 && len(s.Ports) == 0 }

// AwaitsRestart reports whether etcd has ended by itself, and its service manager is going to start it again.
func (s State) AwaitsRestart() bool {
	return s.Active && s.Exits > 0 && len(s.Running) == 0 && len(s.Ports) == 0
}

// Opened reports whether the new member may have run: its start was begun, or its dirs differ from what was staged. The
// state must come from an inspection with Verify.
func (s State) Opened() bool {
	return s.Journal != nil && !s.Journal.Here.StartBegun.IsZero() || s.Place == PlaceNew && !s.Intact
}

// A Process uses a member's place.
type Process struct {
	PID     int    `json:"pid"`
	Command string `json:"command"`
	How     string `json:"how"` // how it was recognised
}

// A Port is one that something listens on.
type Port struct {
	URL   string `json:"url"`
	PID   int    `json:"pid,omitempty"` // 0: not known
	Owner string `json:"owner,omitempty"`
}

// Flags are the settings of a member's etcd, from its process or its start command. Empty fields are unknown.
type Flags struct {
	From            string   `json:"from"` // "process 123", "start command", "config file …"
	Name            string   `json:"name,omitempty"`
	DataDir         string   `json:"data_dir,omitempty"`
	WALDir          string   `json:"wal_dir,omitempty"`
	ListenPeer      []string `json:"listen_peer,omitempty"`
	ListenClient    []string `json:"listen_client,omitempty"`
	AdvertisePeer   []string `json:"advertise_peer,omitempty"`
	AdvertiseClient []string `json:"advertise_client,omitempty"`
	QuotaBytes      int64    `json:"quota_bytes,omitempty"` // 0: etcd's default, if Complete
	ForceNewCluster bool     `json:"force_new_cluster,omitempty"`
	TLSFiles        []string `json:"tls_files,omitempty"`
	Complete        bool     `json:"complete"` // all flags were seen, so what is empty has its default
	Program         string   `json:"program,omitempty"`
	// KeyPairs are the certificates that etcd presents. MetricsURLs are where it serves /health without a client
	// certificate.
	KeyPairs        []KeyPair     `json:"key_pairs,omitempty"`
	MetricsURLs     []string      `json:"metrics_urls,omitempty"`
	ElectionTimeout time.Duration `json:"election_timeout,omitempty"` // 0: etcd's default, a second
	// ClientCA is the file with the authorities for client certificates. Usually they have signed etcd's own
	// certificate, too.
	ClientCA string `json:"client_ca,omitempty"`
	// AutoTLS reports that etcd signs its certificate for clients itself, and keeps it in its data dir.
	AutoTLS bool `json:"auto_tls,omitempty"`
	// InitialState is --initial-cluster-state. Empty means "new", if Complete.
	InitialState string `json:"initial_cluster_state,omitempty"`
	MaxLearners  int    `json:"max_learners,omitempty"` // 0: etcd's default, one
	// File is where a person changes these settings: etcd's config file, or the file of its unit that has them.
	File string `json:"file,omitempty"`
	// CorruptCheck reports that etcd compares its data with that of its peers at its start.
	CorruptCheck bool `json:"corrupt_check,omitempty"`
	// WithoutV2 reports that etcd is known not to serve API v2.
	WithoutV2 bool `json:"without_v2,omitempty"`
	// LogFiles are the files among --log-outputs.
	LogFiles []string `json:"log_files,omitempty"`
}

// A KeyPair is a certificate and its key, as paths of PEM files.
type KeyPair struct {
	Cert string `json:"cert"`
	Key  string `json:"key"`
}

// A Problem is something on the host that makes a restore fail, or with Warn, may be a mistake. It is a part of
// the protocol between versions; [fleet.checkHosts] makes a finding of it.
type Problem struct {
	Check  message.Code `json:"check"`
	Detail string       `json:"detail"`
	Warn   bool         `json:"warn,omitempty"` // worth knowing, but not in the way

	// TLSFile is the path of the certificate or key that the problem is about, or "".
	TLSFile string `json:"tls_file,omitempty"`
	// Origin is [Flags].From of the wrong settings if Detail says where they come from, or "".
	Origin string `json:"origin,omitempty"`
}

// JournalFormat is the format of a saved [Journal]. A host refuses a higher one.
const JournalFormat = 1

// A Journal is a run's record beside a member's data dir. It contains the whole plan, so that any machine can continue,
// and what was done on this host.
type Journal struct {
	Format int       `json:"format"`
	Run    string    `json:"run"`
	Plan   Plan      `json:"plan"`
	Here   Here      `json:"here"`
	Ended  time.Time `json:"ended,omitzero"`
}

// Here is the part of a journal about one member's host. Each time is durable before the action that it announces
// begins.
type Here struct {
	WasRunning bool      `json:"was_running"`
	LastWrite  time.Time `json:"last_write,omitzero"` // State.LastWrite when the run was planned
	Stopping   bool      `json:"stopping,omitempty"`  // the stop of the old member has begun, and not ended
	StopWrite  time.Time `json:"stop_write,omitzero"` // State.LastWrite when the run had stopped the old member
	Units      []Unit    `json:"units"`
	StageBegun time.Time `json:"stage_begun,omitzero"`
	Staged     *Staged   `json:"staged,omitempty"`
	SwapBegun  time.Time `json:"swap_begun,omitzero"`
	StartBegun time.Time `json:"start_begun,omitzero"`
}

// A Unit is a directory that is exchanged as a whole: the data dir, its member directory if the data dir stays, or a
// separate WAL dir. Old and New identify the directories (by inode and time of birth), whatever their names are. An
// empty Old means that there was no directory.
type Unit struct {
	Live   string `json:"live"`
	Staged string `json:"staged"`
	Before string `json:"before"`
	Old    string `json:"old"`
	New    string `json:"new,omitempty"`
}

// Staged describes a complete staged member. Its files are compared before it is used.
type Staged struct {
	Checksum string      `json:"checksum"`
	Boot     string      `json:"boot"`
	DB       string      `json:"db"` // path of the database in its unit, as in Files; empty with Join
	Files    []FileStamp `json:"files"`
}

// A FileStamp shows whether a file was written to after it was staged.
type FileStamp struct {
	Unit  int    `json:"unit"`
	Path  string `json:"path"` // in the unit
	Size  int64  `json:"size"`
	Mtime int64  `json:"mtime"` // ns
	Ctime int64  `json:"ctime"` // ns
}

// A ListedMember is a member as the cluster itself lists it.
type ListedMember struct {
	ID         string   `json:"id,omitempty"` // 16 hex digits; empty if unknown
	Name       string   `json:"name"`
	PeerURLs   []string `json:"peer_urls"`
	ClientURLs []string `json:"client_urls,omitempty"`
}

// A Transfer is a database that [Host.Stage] reads from another machine, and that can continue after an interruption.
// Its methods are not called at the same time.
type Transfer interface {
	io.Reader

	// Resume is called before the first Read with the size and the checksum of what an earlier attempt received. It
	// returns where reading begins: at size if the checksum is that of the first size bytes, else at 0.
	Resume(size int64, checksum string) (offset int64, err error)
}

// NewChecksum returns the hash that identifies a prepared database: XXH64, written as 16 hex digits. It detects damage,
// truncation and mistaken files, much faster than a cryptographic hash. SSH protects the database from attackers on its
// way, and HashKV proves that every member serves it.
func NewChecksum() hash.Hash { return xxhash.New() }

// ChecksumOf returns the checksum and the size of the file at path.
func ChecksumOf(ctx context.Context, path string) (sum string, size int64, err error) {
	f, err := os.Open(path)
	if err != nil {
		return "", 0, err
	}
	defer f.Close()
	h := NewChecksum()
	size, err = io.CopyBuffer(h, reader{ctx, f}, make([]byte, 256<<10))
	return hex.EncodeToString(h.Sum(nil)), size, err
}

// reader ends with its context.
type reader struct {
	ctx context.Context
	r   io.Reader
}

func (r reader) Read(p []byte) (int, error) {
	if err := context.Cause(r.ctx); err != nil {
		return 0, err
	}
	return r.r.Read(p)
}

package hostapi

import (
	"context"
	"io"
	"time"

	"github.com/requorum/requorum/internal/kube"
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
	Action Action     `json:"action"`
	Member Member     `json:"member"`
	Run    string     `json:"run"`
	Owner  Owner      `json:"owner"`
	Plan   *SavedPlan `json:"plan,omitempty"` // with ActLock and ActRecord
	// TakeOver, with ActLock, is a run whose lock may be taken although its owner may still exist, if its heartbeat is
	// older than [StaleAfter].
	TakeOver string `json:"take_over,omitempty"`
	// Gone, with ActLock, is the token of an owner whose own machine has proven it gone: its lock counts as dead.
	Gone string `json:"gone,omitempty"`
	// MayKill, with ActStop, lets etcd be killed soon after systemd, a kubelet or Docker has asked it to end.
	MayKill bool `json:"may_kill,omitempty"`
	// File, in the place of an action, is written. That needs no lock.
	File *kube.File `json:"file,omitempty"`
	// Nodes, in the place of an action, is applied to the Kubernetes on the member's machine. That needs no lock.
	Nodes *NodeChange `json:"nodes,omitempty"`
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

// A Transfer is a database that [Host.Stage] reads from another machine, and that can continue after an interruption.
// Its methods are not called at the same time.
type Transfer interface {
	io.Reader

	// Resume is called before the first Read with the size and the checksum of what an earlier attempt received. It
	// returns where reading begins: at size if the checksum is that of the first size bytes, else at 0.
	Resume(size int64, checksum string) (offset int64, err error)
}

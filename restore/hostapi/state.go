package hostapi

import (
	"time"

	"github.com/requorum/requorum/internal/decide"
	"github.com/requorum/requorum/internal/etcd"
	"github.com/requorum/requorum/internal/history"
	"github.com/requorum/requorum/internal/kube"
	"github.com/requorum/requorum/internal/message"
)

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
// the protocol between versions; the coordinator makes a finding of it.
type Problem struct {
	Check  message.Code `json:"check"`
	Detail string       `json:"detail"`
	Warn   bool         `json:"warn,omitempty"` // worth knowing, but not in the way

	// TLSFile is the path of the certificate or key that the problem is about, or "".
	TLSFile string `json:"tls_file,omitempty"`
	// Origin is [Flags].From of the wrong settings if Detail says where they come from, or "".
	Origin string `json:"origin,omitempty"`
}

// The codes of a host's problems that decisions read.
const (
	DataDirCheck     message.Code = "data dir"
	FlagsCheck       message.Code = "flags"
	LockCheck        message.Code = "database lock"
	PermissionsCheck message.Code = "permissions"
	ProgramCheck     message.Code = "program"
	ServiceCheck     message.Code = "service"
	TLSFilesCheck    message.Code = "tls files"
)

// A ListedMember is a member as the cluster itself lists it.
type ListedMember struct {
	ID         string   `json:"id,omitempty"` // 16 hex digits; empty if unknown
	Name       string   `json:"name"`
	PeerURLs   []string `json:"peer_urls"`
	ClientURLs []string `json:"client_urls,omitempty"`
}

// Disk returns what the reply of a host shows of its disk, without the name.
func (l RaftLog) Disk() history.Disk {
	return history.Disk{Log: history.RaftLog(l), Revision: l.DBRevision}
}

package decide

import (
	"github.com/requorum/requorum/internal/etcd"
	"github.com/requorum/requorum/internal/message"
)

// OwnerCheck is the name of the check that etcd's user may write its files.
const OwnerCheck message.Code = "owner"

// BootCheck is the name of the check that etcd starts after a reboot.
const BootCheck message.Code = "boot"

// A Machine is what a login on the host of a member has shown, besides its data.
type Machine struct {
	Name    string // its own
	DataDir string
	Free    *int64   // bytes on the file system of the data dir or of the raft log, whichever has fewer; nil if unknown
	Kept    []string // the runs whose old data dirs are on the file system of DataDir

	// Settings and Certificates are the checks of a restore that have failed.
	Settings, Certificates []string
	// TLSFiles are the paths of the files that Certificates describes.
	TLSFiles []string
	// UnusedData is the failure of [UnusedDataCheck], or "".
	UnusedData string
	// ForcesNewCluster is where force-new-cluster is set, or "".
	ForcesNewCluster string
	// TakenPort describes another program that listens on a port of the stopped etcd, or is "".
	TakenPort string
	// Locked describes another program that holds the lock of the database, or is "". IsLockShared means that it only
	// reads, which keeps etcd from starting, but not a restore from replacing the file.
	Locked       string
	IsLockShared bool
	// StartWarnings are what speaks against the member's start command, although it would work.
	StartWarnings []string
	// Enable is the command after which etcd starts at a boot, or "" if it does already.
	Enable string

	Running  bool              // or its service keeps starting it
	Crashing bool              // its etcd ends each time that it is started
	Exits    int               // how often its etcd has ended by itself since it was started
	LastEnd  *etcd.Termination // how its last run has ended, if that was by itself
	Blank    bool              // its data dir has no write
	Damage   string            // of its database, or ""
	Status   string            // of its service
	Start    string            // what a person does to start its etcd, or "" if that is unknown
	WasAt    string            // the peer URL that its own data has for it, if the configured one leads elsewhere

	AwaitsRestart bool // its etcd has no process now, and its service is going to start one

	Peers *etcd.PeerView // nil unless its etcd runs, and does not serve
	Lacks MemberFile     // what the data dir lacks although its etcd runs there, or ""
}

// A MemberFile is a part of a data dir that etcd needs for a start.
type MemberFile string

// The parts.
const (
	DatabaseFile MemberFile = "database"
	LogFiles     MemberFile = "log" // whether the database exists or not
)

// An OpenRun is a run that the hosts remember as unfinished.
type OpenRun struct {
	ID     string
	Action Action          // that finishes the run
	Member string          // for ReplaceMember; else ""
	Resume message.Command // Action and Member as a command, for programs that import package restore
	// IsNeedless means that the run is a live drill that has changed no data. It is no reason to stop a cluster.
	IsNeedless bool

	Members  []string // that it needs to continue
	IsOpened bool     // its new cluster may have served
}

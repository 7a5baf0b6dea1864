package hostapi

import "time"

// JournalFormat is the format of a saved [Journal]. A host refuses a higher one.
const JournalFormat = 1

// A Journal is a run's record beside a member's data dir. It contains the whole plan, so that any machine can continue,
// and what was done on this host.
type Journal struct {
	Format int       `json:"format"`
	Run    string    `json:"run"`
	Plan   SavedPlan `json:"plan"`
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

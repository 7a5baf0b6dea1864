// Package fatal describes why an etcd has ended.
package fatal

// A Fault is where the cause of an end is.
type Fault string

// The faults.
const (
	Unclear Fault = ""
	Machine Fault = "machine" // an owner, a port, a certificate, a flag or memory: a new data dir would not help
	Data    Fault = "data"    // the database or the raft log
)

// An End is how a run of etcd has ended by itself.
type End struct {
	Line  string `json:"line"` // etcd's own words
	Fault Fault  `json:"fault,omitempty"`
}

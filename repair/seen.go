package repair

import (
	"cmp"

	"github.com/requorum/requorum/internal/diagnosis"
)

// A Seen is how a member was found. It is a part of the JSON of repair, and omits what is unknown.
type Seen struct {
	Name     string           `json:"name"`
	Answer   diagnosis.Answer `json:"answer,omitempty"`
	Failure  string           `json:"failure,omitempty"`  // why its etcd could not be asked from here
	Unlisted bool             `json:"unlisted,omitempty"` // the cluster that serves has no such member

	Running   *bool  `json:"running,omitempty"`
	FreeBytes *int64 `json:"free_bytes,omitempty"`

	Disk      diagnosis.DiskState `json:"disk,omitempty"`
	Damage    string              `json:"damage,omitempty"` // of the database, or else of the raft log
	ClusterID string              `json:"cluster_id,omitempty"`
	Revision  int64               `json:"revision,omitempty"`
	// Term and Index are those of the last entry in the raft log, and FirstTerm is when a leader first wrote to it.
	Term      uint64 `json:"term,omitempty"`
	Index     uint64 `json:"index,omitempty"`
	FirstTerm uint64 `json:"first_term,omitempty"`
}

func describeMembers(f diagnosis.Facts) (all []Seen) {
	for _, m := range f.Members {
		log := m.Disk.Log
		seen := Seen{Name: m.Name, Answer: m.Answer, Unlisted: m.Unlisted, Disk: m.Disk.State,
			Damage: cmp.Or(log.DBDamage, log.Problem, log.Damage), ClusterID: cmp.Or(m.ClusterID, log.ClusterID),
			Revision: cmp.Or(m.Revision, m.Disk.Revision), Term: log.Term, Index: log.Index, FirstTerm: log.Since}
		if m.Failure != nil {
			seen.Failure = m.Failure.What
		}
		if m.Machine != nil {
			seen.Running, seen.FreeBytes = &m.Machine.Running, m.Machine.Free
		}
		all = append(all, seen)
	}
	return all
}

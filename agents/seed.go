package agents

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"time"

	"github.com/requorum/requorum/internal/message"
)

// Seeder is implemented by kinds whose programs can continue on a new, empty cluster. The programs of other kinds keep
// data in etcd that exists nowhere else.
type Seeder interface {
	// Seed returns what the programs must find in the new cluster to start safely. It asks the programs, and changes
	// nothing. If something is unknown that only the operator can find out, the error joins a [Refusal].
	//
	// With opt.Baseline, a backup is restored, and Seed returns the keys that the programs know better than it does.
	Seed(ctx context.Context, opt Options) (Seed, error)
}

// A Seed is what the programs of one agent must find in a new, empty cluster.
type Seed struct {
	Keys map[string][]byte // without a lease; nil if the programs need none
	Note string            // what the operator should know of the values, or ""
	// ShortNote is Note without its background, for the default output of a restore from a backup or a disk. If it is
	// empty, all of Note is shown.
	ShortNote string
}

// A PatroniNode is what a Patroni node has on its disk. Its fields are those of local.PatroniNode, so that Go can
// convert one to the other.
type PatroniNode struct {
	Scope     string
	Namespace string          // "" for Patroni's default
	REST      string          // host:port, as other machines reach it
	Config    json.RawMessage // the dynamic configuration that the node saw last, or nil
	Saved     time.Time       // when that changed
	SystemID  string          // of PostgreSQL, or ""
	Problem   string          // why one of them is missing, or ""
	Written   time.Time       // when PostgreSQL last wrote WAL, or the zero time
	Timeline  int64           // of that WAL, or 0
	Standby   bool            // the data directory may not be a primary's
	Promoted  time.Time       // when its newest timeline began, or the zero time
	// Forks has the LSN at which its newest timeline has left the one before, by the number of the newest. It may be nil.
	Forks map[int64]uint64
	// Slotless reports that the data directory has no replication slot. It is false if that is unknown.
	Slotless bool
	// Slots has the time of creation of each replication slot, by name. The time is zero if it is unknown.
	Slots map[string]time.Time
}

// Seeds are what the programs of the configured agents must find in a new, empty cluster.
type Seeds struct {
	Agents []string          // Configured.Name of the agents that have keys in Keys, each with its note
	Keys   map[string][]byte // without a lease
}

// SeedsFor returns the seeds of all agents. If the operator must do something first, the error joins one [Refusal] for
// each obstacle. An agent whose kind is no [Seeder] is an obstacle.
func SeedsFor(ctx context.Context, configured []Configured, opt Options) (Seeds, error) {
	seeds := Seeds{Keys: map[string][]byte{}}
	var refusals []Refusal
	for _, c := range configured {
		s, ok := c.Agent.(Seeder)
		if !ok {
			refusals = append(refusals, Refusal{
				What: fmt.Sprintf("agent %s keeps data in this etcd, and a new one is empty", c.Name),
				Risk: "all of that data is lost",
			}.Offering(message.Run("restore").With(message.From("file:FILE")).After("find a snapshot file for FILE")))
			continue
		}
		seed, err := s.Seed(ctx, opt)
		asked, err := SplitRefusals(err)
		if err != nil {
			return Seeds{}, fmt.Errorf("find what agent %s needs in an empty cluster: %w", c.Name, err)
		}
		refusals = append(refusals, asked...)
		if len(seed.Keys) > 0 {
			name := c.Name
			if seed.Note != "" {
				name += " (" + seed.Note + ")"
			}
			seeds.Agents = append(seeds.Agents, name)
		}
		maps.Copy(seeds.Keys, seed.Keys)
	}
	return seeds, JoinRefusals(refusals)
}

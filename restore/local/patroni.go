package local

import (
	"context"
	"encoding/json"
	"time"

	"github.com/requorum/requorum/restore/machine"
)

// A PatroniNode is what a Patroni node of this machine has on its disk. Patroni's REST API does not start without etcd,
// and then this is all that is known of the node. The scope of a Citus node is the number of its group, in the
// namespace <namespace>/<scope>.
type PatroniNode struct {
	Scope     string `json:"scope"`
	Namespace string `json:"namespace"` // "" for Patroni's default
	REST      string `json:"rest"`      // host:port, as other machines reach it
	// Config is the dynamic configuration that the node saw last, and Saved is when that changed.
	Config   json.RawMessage `json:"config,omitempty"`
	Saved    time.Time       `json:"saved,omitzero"`
	SystemID string          `json:"system_identifier,omitempty"` // of PostgreSQL
	Problem  string          `json:"problem,omitempty"`           // why one of them is missing
	Written  time.Time       `json:"written,omitzero"`            // when PostgreSQL last wrote WAL
	Timeline int64           `json:"timeline,omitempty"`          // of that WAL
	Standby  bool            `json:"standby,omitempty"`           // the data may not be a primary's
	Promoted time.Time       `json:"promoted,omitzero"`           // when its newest timeline began
	// Forks has the LSN at which its newest timeline has left the one before, by the number of the newest.
	Forks map[int64]uint64 `json:"forks,omitempty"`
	// Slotless reports that the data directory has no replication slot. It is false if that is unknown.
	Slotless bool `json:"slotless,omitempty"`
	// Slots has the time of creation of each replication slot, by name. The time is zero if it is unknown.
	Slots map[string]time.Time `json:"slots,omitempty"`
}

// patroniFiles are where packages have the configuration of a Patroni that does not run.
var patroniFiles = []string{"/etc/patroni", "/etc/patroni.yml", "/etc/patroni.yaml"}

// PatroniNodes returns the Patroni nodes of this machine, whether Patroni runs or not. It only reads, and needs the
// rights of root or of PostgreSQL's user.
//
// Every user can start a Patroni with a data dir, a scope and a REST port of their choice; the port is free while the
// real one waits for etcd. So a node has settings only if root has chosen its user, and if no other such user claims
// the same scope and port. Otherwise it has a Problem.
func PatroniNodes(ctx context.Context) ([]PatroniNode, error) {
	found, err := machine.FindPatroniNodes(ctx, patroniFiles)

	var nodes []PatroniNode
	for _, n := range found {
		nodes = append(nodes, PatroniNode(n))
	}
	return nodes, err
}

// PatroniCA returns the file with the authority of the REST API of a scope, such as /service/main. It returns "" unless
// the configuration of a node on this machine names a file that confirms the node's certificate.
//
// PatroniCA is for requorum's own commands.
func PatroniCA(ctx context.Context, scope string) string {
	return machine.FindPatroniCA(ctx, patroniFiles, scope)
}

package leased_test

import (
	"fmt"
	"log"

	"github.com/requorum/requorum/agents"
	"github.com/requorum/requorum/agents/agentstest"
	"github.com/requorum/requorum/agents/leased"
)

// A restore removes the leased keys under the prefix, however long their leases are. Other keys stay.
func Example() {
	agent, err := leased.New(leased.Options{Prefix: "/workers/"})
	if err != nil {
		log.Fatal(err)
	}
	backup := agentstest.NewBackup().Grant(1, 86400).
		Put("/workers/a", "10.0.0.1", 1).
		Put("/workers/settings", "{}", 0)
	edits, err := agent.Edits(backup, agents.Options{})
	if err != nil {
		log.Fatal(err)
	}
	for _, e := range edits {
		if !e.Keep && e.Value == nil {
			fmt.Println("remove", e.Key)
		}
	}
	// Output: remove /workers/a
}

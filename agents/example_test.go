package agents_test

import (
	"fmt"
	"log"

	"github.com/requorum/requorum/agents"
	"github.com/requorum/requorum/agents/agentstest"
)

// Ghosts decides what a restore does with leased keys. A key with a short lease is removed; one with a long lease is a
// question for the operator.
func Example() {
	backup := agentstest.NewBackup().
		Grant(1, 10).Put("/workers/a", "10.0.0.1", 1).
		Grant(2, 86400).Put("/sessions/b", "token", 2)
	decision, err := agents.Ghosts(backup, nil, agents.Options{})
	if err != nil {
		log.Fatal(err)
	}
	for _, group := range decision.Removed {
		fmt.Println("remove", group.Count, "under", group.Prefix)
	}
	for _, question := range decision.Refusals {
		fmt.Println("decide with", question.Flag)
	}
	// Output:
	// remove 1 under /workers/
	// decide with --keep-leased /sessions/ or --drop-leased /sessions/
}

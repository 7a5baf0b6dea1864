package kubernetes_test

import (
	"fmt"
	"log"

	"github.com/requorum/requorum/agents"
	"github.com/requorum/requorum/agents/agentstest"
	"github.com/requorum/requorum/agents/kubernetes"
)

// A restore removes the registrations of API servers, which register again if they still run.
func Example() {
	agent, err := kubernetes.New(kubernetes.Options{})
	if err != nil {
		log.Fatal(err)
	}
	backup := agentstest.NewBackup().Grant(1, 15).
		Put("/registry/masterleases/10.0.0.1", agentstest.KubernetesRegistration("10.0.0.1", 1), 1)
	edits, err := agent.Edits(backup, agents.Options{})
	if err != nil {
		log.Fatal(err)
	}
	for _, e := range edits {
		if !e.Keep && e.Value == nil {
			fmt.Println("remove", e.Key)
		}
	}
	// Output: remove /registry/masterleases/10.0.0.1
}

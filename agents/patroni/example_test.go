package patroni_test

import (
	"context"
	"encoding/json"
	"fmt"
	"log"

	"github.com/requorum/requorum/agents/agentstest"
	"github.com/requorum/requorum/agents/patroni"
)

// Observe describes a scope by its keys in a backup, and asks no Patroni node.
func Example() {
	scope, err := patroni.New(patroni.Options{Scope: "main"})
	if err != nil {
		log.Fatal(err)
	}
	backup := agentstest.NewBackup().Grant(1, 30).
		Put("/service/main/config", `{"ttl": 30}`, 0).
		Put("/service/main/leader", "db1", 1).
		Put("/service/main/members/db1", `{"conn_url": "postgres://db1:5432/postgres",
			"api_url": "http://db1:8008/patroni", "role": "primary", "state": "running", "timeline": 3}`, 1)
	text, err := scope.Observe(context.Background(), backup)
	if err != nil {
		log.Fatal(err)
	}
	var facts patroni.Facts
	if err := json.Unmarshal(text, &facts); err != nil {
		log.Fatal(err)
	}
	fmt.Printf("%s: leader %s, timeline %d\n", facts.Scope, facts.Leader, facts.Timeline)
	// Output: /service/main: leader db1, timeline 3
}

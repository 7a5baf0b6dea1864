package agentstest_test

import (
	"context"
	"errors"
	"fmt"
	"log"
	"time"

	"github.com/requorum/requorum/agents/agentstest"
)

// A Cluster takes the place of a restored etcd in the tests of an agent, and can be made to fail.
func Example() {
	ctx := context.Background()
	cluster := agentstest.NewCluster(100)
	cluster.Put("/workers/a", "10.0.0.1", cluster.Grant(0, time.Hour))
	keys, err := cluster.Get(ctx, "/workers/")
	if err != nil {
		log.Fatal(err)
	}
	for _, k := range keys {
		fmt.Printf("%s at revision %d\n", k.Key, k.ModRevision)
	}

	cluster.Fail(errors.New("no leader"))
	_, err = cluster.Get(ctx, "/workers/")
	fmt.Println(err)
	// Output:
	// /workers/a at revision 101
	// test cluster: no leader
}

package cluster_test

import (
	"errors"
	"testing"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"

	"github.com/requorum/requorum/internal/etcd/cluster"
	"github.com/requorum/requorum/internal/etcdtest"
)

// A request that waits for an election ends with a timeout, and not with "no leader".
func TestWithoutElectionWait(t *testing.T) {
	t.Parallel()
	servers := etcdtest.StartCluster(t, etcdtest.Options{Members: 2})
	servers.Members[1].Kill(t)
	survivor := servers.Endpoints()[:1]
	c := dial(t, cluster.Options{Endpoints: survivor})
	eventually(t, func() error {
		if getStatus(t, c)[0].Leader != 0 {
			return errors.New("the survivor still knows a leader")
		}
		return nil
	})
	withLogin := dial(t, cluster.Options{Endpoints: survivor, Username: "root", Password: "secret"})
	for name, c := range map[string]*cluster.Client{"read": c, "login": withLogin} {
		err := c.Health(cluster.WithoutElectionWait(t.Context()))[0].Err
		if !errors.Is(err, rpctypes.ErrNoLeader) || cluster.AnswerOf(err) != cluster.AnswerNoLeader {
			t.Errorf("%s: %v", name, err)
		}
	}
}

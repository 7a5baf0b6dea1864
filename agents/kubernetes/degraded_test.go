package kubernetes

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/requorum/requorum/agents"
	"github.com/requorum/requorum/agents/agentstest"
)

// Without a restore, Kubernetes is only degraded while an API server, the controllers and a node work.
func TestDegraded(t *testing.T) {
	for name, tc := range map[string]struct {
		stopped []string
		want    bool
	}{
		"a machine of the control plane": {[]string{"10.0.0.2", "apiserver", "worker2"}, true},
		"a worker":                       {[]string{"worker1"}, true},
		"all API servers":                {[]string{"10.0.0.1", "10.0.0.2", "apiserver"}, false},
		"the scheduler":                  {[]string{"scheduler"}, false},
		"all nodes":                      {[]string{"worker1", "worker2"}, false},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				a, err := New(Options{})
				if err != nil {
					t.Fatal(err)
				}
				cluster := agentstest.NewCluster(opened)
				before, stopAll := context.WithCancel(t.Context())
				live{cluster, before}.everyone()
				time.Sleep(time.Second)
				stopAll()
				after, stop := context.WithTimeout(t.Context(), 30*time.Second)
				defer stop()
				live{cluster, after}.everyone(tc.stopped...)

				v, err := a.Verify(after, agents.Baseline{}, agents.Restored{HealthyAt: time.Now(), Live: cluster})
				time.Sleep(time.Minute) // of the bubble's clock: everyone ends
				if err != nil || v.OK || (v.Degraded != "") != tc.want {
					t.Errorf("%+v, %v", v, err)
				}
			})
		})
	}
}

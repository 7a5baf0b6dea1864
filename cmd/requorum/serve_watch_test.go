package main

import (
	"fmt"
	"io"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/requorum/requorum/internal/check"
	"github.com/requorum/requorum/internal/etcdtest"
	"github.com/requorum/requorum/internal/health"
	"github.com/requorum/requorum/internal/problem"
	"github.com/requorum/requorum/storage/catalog"
)

// The alert of a certificate or clock ends within about a minute after its cause.
func TestLooksAgainSoonAfterAnAlert(t *testing.T) {
	for _, tc := range []struct {
		problem string
		want    time.Duration
	}{{health.Certificate, time.Minute}, {health.Clock, time.Minute}, {health.Lag, 10 * time.Minute}} {
		found := []health.Finding{{Problem: problem.Problem{Name: health.Quorum}},
			{Problem: problem.Problem{Name: tc.problem}}}
		if got := detailsValidFor(found); got != tc.want {
			t.Errorf("after the problem %s the last check is valid for %s, want %s", tc.problem, got, tc.want)
		}
	}
}

// While a restore rebuilds the members, no one may start them by hand: check and serve both name the run.
func TestLostQuorumDuringRestore(t *testing.T) {
	a := &app{streams: streams{out: io.Discard, err: io.Discard}, tunnels: &tunnels{}}
	from := sourceFlags{endpoints: []string{fmt.Sprintf("http://127.0.0.1:%d", etcdtest.FreePort(t))},
		stores: []string{t.TempDir()}, spoolDir: t.TempDir(), tmpfs: true}
	target, err := a.clusterFromFlags(&from, "dcs")
	if err != nil {
		t.Fatal(err)
	}
	target.cluster.Thresholds.Observations = 1
	repo, err := target.repository(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	advice := func() (byCheck, byServe string) {
		t.Helper()
		c, err := check.Run(t.Context(), target.checkTarget(), 0)
		if err != nil {
			t.Fatal(err)
		}
		w, closeWatcher, err := target.watch(repo, nil)
		if err != nil {
			t.Fatal(err)
		}
		defer closeWatcher()
		o, err := w.Observe(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		i := slices.IndexFunc(c.Problems, func(p check.Entry) bool { return p.Name == health.Quorum })
		j := slices.IndexFunc(o.Problems, func(p problem.Problem) bool { return p.Name == health.Quorum })
		if i < 0 || j < 0 {
			t.Fatalf("no lost quorum in %+v or %+v", c.Problems, o.Problems)
		}
		return c.Problems[i].What + "; " + c.Problems[i].Advice, o.Problems[j].What + "; " + o.Problems[j].Advice
	}
	if check, serve := advice(); check != serve || !strings.Contains(check, "start etcd on") {
		t.Errorf("without a restore, check advises %q and serve %q", check, serve)
	}
	run := catalog.Hold{Run: catalog.NewID(catalog.KindRun), Cluster: "dcs", Started: time.Now()}
	if err := repo.CreateHold(t.Context(), run); err != nil {
		t.Fatal(err)
	}
	if check, serve := advice(); check != serve || !strings.Contains(check, "run "+run.Run+" rebuilds the members") ||
		!strings.Contains(check, run.GoOn()) {
		t.Errorf("during a restore, check advises %q and serve %q", check, serve)
	}
}

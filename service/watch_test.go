package service

import (
	"context"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/requorum/requorum/agents"
	"github.com/requorum/requorum/check"
	"github.com/requorum/requorum/config"
	"github.com/requorum/requorum/internal/decide"
	"github.com/requorum/requorum/internal/diagnosis"
	"github.com/requorum/requorum/internal/etcd"
	"github.com/requorum/requorum/internal/etcdtest"
	"github.com/requorum/requorum/internal/message"
	"github.com/requorum/requorum/storage/catalog"
	"github.com/requorum/requorum/storage/memory"
	"github.com/requorum/requorum/storage/repository"
)

// The alert of a certificate or clock ends within about a minute after its cause.
func TestLooksAgainSoonAfterAnAlert(t *testing.T) {
	for _, tc := range []struct {
		problem message.Code
		want    time.Duration
	}{{check.ProblemCertificate, time.Minute}, {check.ProblemClock, time.Minute}, {check.ProblemLag, 10 * time.Minute}} {
		found := []message.Finding{{Name: check.ProblemQuorum},
			{Name: tc.problem}}
		if got := detailsValidFor(found); got != tc.want {
			t.Errorf("after the problem %s the last check is valid for %s, want %s", tc.problem, got, tc.want)
		}
	}
}

// While a restore rebuilds the members, no one may start them by hand: check and serve both name the run.
func TestLostQuorumDuringRestore(t *testing.T) {
	endpoint := fmt.Sprintf("http://127.0.0.1:%d", etcdtest.FreePort(t))
	repo, err := repository.New(repository.Options{Cluster: "dcs",
		Stores: []repository.Named{{Name: "main", Store: memory.New(nil)}}})
	if err != nil {
		t.Fatal(err)
	}
	target := check.Target{Name: "dcs", Thresholds: check.Thresholds{Margin: 1, Streak: 1},
		Repository: func(context.Context) (*repository.Repository, error) { return repo, nil },
		Connect: func([]string) (*etcd.Client, error) {
			return etcd.Dial(etcd.Options{Endpoints: []string{endpoint}})
		}}
	work := clusterWork{lineEnds: new(atomic.Pointer[lineEnds]), histories: &historyCache{backups: repo},
		program: program{Log: slog.New(slog.DiscardHandler)}, progress: newRunProgress(),
		Config: &config.Cluster{Name: "dcs"}, Check: target, Repository: repo,
		leaderless: new(atomic.Pointer[[]message.Finding]), wentBack: new(atomic.Bool),
		Agents: func() ([]agents.Configured, error) { return nil, nil }}
	exposed := time.Now().Add(-time.Minute) // by the watcher before a reload
	advice := func() (byCheck, byServe string) {
		t.Helper()
		c, err := check.Run(t.Context(), target, 0)
		if err != nil {
			t.Fatal(err)
		}
		w, closeWatcher, err := work.watch(Observation{ExposedSince: exposed})
		if err != nil {
			t.Fatal(err)
		}
		defer closeWatcher()
		o, err := w.Observe(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		if o.Quorum != decide.QuorumNo || !o.ExposedSince.Equal(exposed) {
			t.Errorf("the page gets the quorum %q, without redundancy since %v", o.Quorum, o.ExposedSince)
		}
		i := slices.IndexFunc(c.Problems, func(p message.Finding) bool { return p.Name == check.ProblemQuorum })
		j := slices.IndexFunc(o.Problems, func(p message.Finding) bool { return p.Name == check.ProblemQuorum })
		if i < 0 || j < 0 {
			t.Fatalf("no lost quorum in %+v or %+v", c.Problems, o.Problems)
		}
		return c.Problems[i].What + "; " + c.Problems[i].Advice, o.Problems[j].What + "; " + o.Problems[j].Advice
	}
	namesDisks := func(check, serve string) bool {
		return strings.Contains(check, "start no member yet") && strings.HasSuffix(serve, "requorum repair dcs") &&
			!strings.Contains(check+serve, "start etcd")
	}
	if check, serve := advice(); !namesDisks(check, serve) {
		t.Errorf("without a restore, check advises %q and serve %q", check, serve)
	}
	replacement := catalog.Hold{Run: catalog.NewID(catalog.KindRun), Cluster: "dcs", Started: time.Now(), Member: "m1"}
	if err := repo.CreateHold(t.Context(), replacement); err != nil {
		t.Fatal(err)
	}
	if check, serve := advice(); !namesDisks(check, serve) {
		t.Errorf("during a replacement, check advises %q and serve %q", check, serve)
	}
	if err := repo.ReleaseHold(t.Context(), replacement.Run); err != nil {
		t.Fatal(err)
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

// The page has the version, the size and the quota of a member. The configured quota is for etcd before 3.6.
func TestMemberState(t *testing.T) {
	if got := memberState(diagnosis.ObservedMember{Learner: true, Answered: true}, 0); got.Class != "quiet" {
		t.Errorf("a learner that answers is %+v", got)
	}
	for reported, quota := range map[int64]int64{0: 8, 2: 2} {
		got := memberState(diagnosis.ObservedMember{Healthy: true, Version: "3.6.1", DBBytes: 1, QuotaBytes: reported}, 8)
		want := MemberState{State: "healthy", Class: "good", Version: "3.6.1", Size: 1, Quota: quota}
		if got != want {
			t.Errorf("got %+v, want %+v", got, want)
		}
	}
}

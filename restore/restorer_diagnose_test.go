package restore_test

import (
	"context"
	"os"
	"strings"
	"testing"

	"github.com/requorum/requorum/internal/decide"
	"github.com/requorum/requorum/internal/diagnosis"
	"github.com/requorum/requorum/internal/etcdtest"
	"github.com/requorum/requorum/internal/message"
	"github.com/requorum/requorum/restore"
	"github.com/requorum/requorum/restore/hostapi"
)

// surveyFacts returns the facts of a survey whose endpoints are the client URLs.
func surveyFacts(t *testing.T, r *restorer) diagnosis.Facts {
	t.Helper()
	var endpoints []string
	for _, m := range r.Members {
		endpoints = append(endpoints, m.ClientURL)
	}
	s, _, err := r.Survey(t.Context(), restore.SurveyRequest{Endpoints: endpoints, Gone: r.Without,
		Complete: func(s diagnosis.Survey) diagnosis.Survey { return s }})
	if err != nil || len(s.Members) != len(endpoints) {
		t.Fatalf("the survey has the members %+v: %v", s.Members, err)
	}
	f := s.Facts(r.Cluster)
	f.Stores = s.Hosts.Stores // as check adds them
	return f
}

// diagnose returns the cause for which no member serves, its advice, and how many disks have each state.
func diagnose(t *testing.T, r *restorer) (cause diagnosis.Cause, advice string,
	disks map[diagnosis.DiskState]int) {
	t.Helper()
	facts := surveyFacts(t, r)
	found := diagnosis.Find(facts)
	if found.Quorum == decide.QuorumYes {
		t.Fatalf("want no quorum: %+v", facts)
	}

	disks = map[diagnosis.DiskState]int{}
	for _, m := range facts.Members {
		disks[m.Disk.State]++
	}
	cause = found.OfQuorum()
	return cause, message.Of(cause.Choices()...).Sentence(), disks
}

// A destroyedHost cannot be inspected.
type destroyedHost struct{ hostapi.Host }

func (destroyedHost) Inspect(context.Context, hostapi.InspectRequest) (hostapi.State, error) {
	return hostapi.State{}, os.ErrDeadlineExceeded
}

// All members are stopped with their data, and one host after the other does not answer.
func TestDiagnosisOfUnreadDisks(t *testing.T) {
	t.Parallel()
	b := newBed(t, etcdtest.Options{Members: 3})
	b.backup()
	b.Kill(t)
	r := b.restorer(nil)
	for i, want := range []string{"starts etcd there, and loses nothing",
		"starts etcd there, and loses any later writes that only the disk of etcd1", "start no member yet"} {
		if _, advice, disks := diagnose(t, r); !strings.Contains(advice, want) || disks[diagnosis.Unread] != i {
			t.Errorf("%d hosts are away: want %q: %s, %v", i, want, advice, disks)
		}
		r.Members[i].On = destroyedHost{}
	}
}

// startingHost shows its member as a restart policy has just started it, on a data dir that was lost.
type startingHost struct{ hostapi.Host }

func (h startingHost) Inspect(ctx context.Context, req hostapi.InspectRequest) (hostapi.State, error) {
	s, err := h.Host.Inspect(ctx, req)
	s.Exists, s.Active = true, true
	return s, err
}

// A member without data is empty, also before its crashes were counted.
func TestDiagnosisOfStartingMember(t *testing.T) {
	t.Parallel()
	b := newBed(t, etcdtest.Options{Members: 1})
	b.backup()
	b.Kill(t)
	b.Wipe(t)
	r := b.restorer(nil)
	r.Members[0].On = startingHost{r.Members[0].On}
	if cause, _, disks := diagnose(t, r); disks[diagnosis.NoData] != 1 {
		t.Errorf("want an empty member: %+v, %v", cause, disks)
	}
}

// A returningHost shows its member as killed. Its service starts it when the host is asked for the quorum.
type returningHost struct {
	hostapi.Host
	start func()
}

func (h returningHost) Inspect(ctx context.Context, req hostapi.InspectRequest) (hostapi.State, error) {
	if req.Ask {
		h.start()
	}
	s, err := h.Host.Inspect(ctx, req)
	s.Active = true
	return s, err
}

// The refused connection from before the start is no sign that the member cannot be asked from here.
func TestDiagnosisOfReturningMember(t *testing.T) {
	t.Parallel()
	b := newBed(t, etcdtest.Options{Members: 1})
	b.Kill(t)
	r := b.restorer(nil)
	r.Members[0].On = returningHost{r.Members[0].On, func() {
		b.Members()[0].Start(t)
		b.WaitHealthy(t)
	}}

	facts := surveyFacts(t, r)
	if diagnosis.Find(facts).Quorum != decide.QuorumYes || facts.Members[0].Failure != nil {
		t.Errorf("want a member that serves: %+v", facts.Members)
	}
}

package service

import (
	"context"
	"log/slog"
	"regexp"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/requorum/requorum/check"
	"github.com/requorum/requorum/config"
	"github.com/requorum/requorum/internal/message"
	"github.com/requorum/requorum/internal/notify"
	"github.com/requorum/requorum/storage/catalog"
	"github.com/requorum/requorum/storage/memory"
	"github.com/requorum/requorum/storage/repository"
)

// A timeline is a watcher that observes what is given for each second from its start on, and a receiver.
type timeline struct {
	began time.Time
	from  map[int]Observation
	runs  map[int]catalog.Run // that are recorded at these seconds
	sent  string
}

func (l *timeline) Observe(context.Context) (Observation, error) {
	for second := int(time.Since(l.began).Seconds()); ; second-- {
		if o, exists := l.from[second]; exists {
			return o, nil
		}
	}
}

func (*timeline) Kind() string { return "webhook" }

func (l *timeline) Send(_ context.Context, m notify.Message) error {
	l.sent += regexp.MustCompile(` after \w+`).ReplaceAllString(m.Text, "") + "|"
	return nil
}

// play runs a service with the default times for ten minutes.
func (l *timeline) play(t *testing.T) {
	repo, err := repository.New(repository.Options{Cluster: "dcs",
		Stores: []repository.Named{{Name: "main", Store: memory.New(nil)}}})
	if err != nil {
		t.Fatal(err)
	}
	e, err := newEvents(program{Log: slog.New(slog.DiscardHandler)}, &config.Config{})
	if err != nil {
		t.Fatal(err)
	}
	l.began, e.service = time.Now(), newService(serviceOptions{Events: e, AtOnce: 1})
	e.notifier.Replace(notify.Audience{Targets: []notify.Target{{Receiver: l}}, Wait: 30 * time.Second})
	ctx, cancel := context.WithTimeout(t.Context(), 10*time.Minute)
	defer cancel()
	var sending sync.WaitGroup
	sending.Go(func() { e.notifier.Run(ctx) })
	for second, run := range l.runs {
		time.AfterFunc(time.Duration(second)*time.Second, func() {
			run.Cluster, run.Started, run.Ended = "dcs", time.Now().UTC(), time.Now().UTC()
			if err := repo.Record(ctx, run); err != nil {
				t.Error(err)
			}
		})
	}
	e.service.Run(ctx, []clusterJobs{{Name: "dcs", Repository: repo, Interval: 15 * time.Second, Timeout: time.Minute,
		Watch: func(Observation) (Watcher, func(), error) { return l, func() {}, nil }}})
	sending.Wait()
}

func TestMessages(t *testing.T) {
	type observations = map[int]Observation
	seen := func(all ...message.Finding) Observation {
		for i := range all {
			all[i].Severity = message.Critical
		}
		return Observation{Problems: all, Down: all[0].Name == check.ProblemQuorum && !all[0].Fading}
	}
	lost := message.Finding{Name: check.ProblemQuorum, What: "lost"}
	fading := seen(message.Finding{Name: check.ProblemQuorum, What: "lost", Fading: true})
	pending := Observation{Pending: []message.Code{check.ProblemQuorum}}
	restoring := seen(message.Finding{Name: check.ProblemQuorum, What: "stopped"})
	restoring.Changing = true
	empty := func(what string) Observation {
		return seen(message.Finding{Name: check.ProblemWentBack, What: what, First: "copy it"})
	}
	for name, test := range map[string]struct {
		from observations
		want string
	}{
		"an outage that ends as it is about to be sent": {observations{0: seen(lost), 30: fading, 60: {}}, ""},
		"a live drill": {observations{0: restoring, 100: {}}, ""},
		"a repair": {observations{0: seen(lost), 60: restoring, 160: {}},
			"CRITICAL: dcs: lost\n|RECOVERED: dcs: lost\n|"},
		"an outage just before the recovery is sent": {observations{0: seen(lost), 60: {}, 90: pending, 130: seen(lost)},
			"CRITICAL: dcs: lost\n|"},
		"a short one": {observations{0: seen(lost), 60: {}, 90: pending, 130: {}},
			"CRITICAL: dcs: lost\n|RECOVERED: dcs: lost\n|"},
		"a run that dies": {observations{0: restoring, 120: seen(lost)}, "CRITICAL: dcs: lost\n|"},
		"an empty etcd takes writes": {observations{0: empty("at 1"), 60: empty("at 2")},
			"FIRST: dcs: copy it\nCRITICAL: dcs: at 1\n|"},
		"rows stay lost": {observations{0: seen(message.Finding{Name: check.ProblemAgents, What: "rows", Irreversible: true}),
			60: {}}, "CRITICAL: dcs: rows\n|"},
		"problems end one after the other": {
			observations{0: seen(lost, message.Finding{Name: check.ProblemLag, What: "lag"}), 60: fading, 120: {}},
			"CRITICAL: dcs: lost\nCRITICAL: dcs: lag\n|RECOVERED: dcs: lost\nRECOVERED: dcs: lag\n|"},
	} {
		l := &timeline{from: test.from}
		if synctest.Test(t, l.play); l.sent != test.want {
			t.Errorf("%s: sent %q, want %q", name, l.sent, test.want)
		}
	}
}

// An outage that is too short for an alert must not hide its restore. From the first minute on, every observation asks
// for a listing.
func TestEachRestoreIsSentOnce(t *testing.T) {
	id := catalog.NewID(catalog.KindRun)
	l := &timeline{from: map[int]Observation{0: {}, 60: {NeedsListing: true}}, runs: map[int]catalog.Run{
		100: {ID: id, Kind: catalog.RestoreRecords, Outcome: "stopped"},
		200: {ID: id, Kind: catalog.RestoreRecords, Outcome: "agents", User: "ann", Host: "h1"},
		300: {ID: id, Kind: catalog.RestoreRecords, Outcome: "ok"},
		400: {ID: catalog.NewID(catalog.KindRun), Kind: catalog.ReplaceRecords, Outcome: "ok"},
	}}
	want := "OK: dcs: restore " + id + " ended at 2000-01-01 00:03:20 UTC; ann ran it on h1\n|"
	if synctest.Test(t, l.play); l.sent != want {
		t.Errorf("sent %q, want %q", l.sent, want)
	}
}

package serve

import (
	"context"
	"log/slog"
	"regexp"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/requorum/requorum/internal/app/config"
	"github.com/requorum/requorum/internal/monitor/daemon"
	"github.com/requorum/requorum/internal/monitor/health"
	"github.com/requorum/requorum/internal/monitor/notify"
	"github.com/requorum/requorum/internal/text/problem"
	"github.com/requorum/requorum/storage/memory"
	"github.com/requorum/requorum/storage/repository"
)

// A timeline is a watcher that observes what is given for each second from its start on, and a receiver.
type timeline struct {
	began time.Time
	from  map[int]daemon.Observation
	sent  string
}

func (l *timeline) Observe(context.Context) (daemon.Observation, error) {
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
	e, err := newEvents(Options{Log: slog.New(slog.DiscardHandler)}, &config.Config{})
	if err != nil {
		t.Fatal(err)
	}
	l.began, e.service = time.Now(), daemon.New(daemon.Options{Events: e, AtOnce: 1})
	e.notifier.Replace(notify.Audience{Targets: []notify.Target{{Receiver: l}}, Wait: 30 * time.Second})
	ctx, cancel := context.WithTimeout(t.Context(), 10*time.Minute)
	defer cancel()
	var sending sync.WaitGroup
	sending.Go(func() { e.notifier.Run(ctx) })
	e.service.Run(ctx, []daemon.Cluster{{Name: "dcs", Repository: repo, Interval: 15 * time.Second, Patience: time.Minute,
		Watch: func() (daemon.Watcher, func(), error) { return l, func() {}, nil }}})
	sending.Wait()
}

func TestMessages(t *testing.T) {
	type observations = map[int]daemon.Observation
	seen := func(all ...problem.Problem) daemon.Observation {
		for i := range all {
			all[i].Severity = problem.Critical
		}
		return daemon.Observation{Problems: all, Down: all[0].Name == health.Quorum && !all[0].Fading}
	}
	lost := problem.Problem{Name: health.Quorum, What: "lost"}
	fading := seen(problem.Problem{Name: health.Quorum, What: "lost", Fading: true})
	restoring := seen(problem.Problem{Name: health.Quorum, What: "stopped"})
	restoring.Changing = true
	empty := func(what string) daemon.Observation {
		return seen(problem.Problem{Name: health.WentBack, What: what, First: "copy it"})
	}
	for name, test := range map[string]struct {
		from observations
		want string
	}{
		"an outage that ends as it is about to be sent": {observations{0: seen(lost), 30: fading, 60: {}}, ""},
		"a live drill": {observations{0: restoring, 100: {}}, ""},
		"a repair": {observations{0: seen(lost), 60: restoring, 160: {}},
			"CRITICAL: dcs: lost\n|RECOVERED: dcs: lost\n|"},
		"a run that dies": {observations{0: restoring, 120: seen(lost)}, "CRITICAL: dcs: lost\n|"},
		"an empty etcd takes writes": {observations{0: empty("at 1"), 60: empty("at 2")},
			"FIRST: dcs: copy it\nCRITICAL: dcs: at 1\n|"},
		"rows stay lost": {observations{0: seen(problem.Problem{Name: health.Agents, What: "rows", Irreversible: true}),
			60: {}}, "CRITICAL: dcs: rows\n|"},
		"problems end one after the other": {
			observations{0: seen(lost, problem.Problem{Name: health.Lag, What: "lag"}), 60: fading, 120: {}},
			"CRITICAL: dcs: lost\nCRITICAL: dcs: lag\n|RECOVERED: dcs: lost\nRECOVERED: dcs: lag\n|"},
	} {
		l := &timeline{from: test.from}
		if synctest.Test(t, l.play); l.sent != test.want {
			t.Errorf("%s: sent %q, want %q", name, l.sent, test.want)
		}
	}
}

package service

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/requorum/requorum/config"
	"github.com/requorum/requorum/internal/message"
)

// A receiver that accepts no messages is visible in the API, on the page and as a metric, and the others are notified.
func TestFailingReceiverIsVisible(t *testing.T) {
	var notified atomic.Bool
	hooks := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, req *http.Request) {
		if req.URL.Path != "/works" {
			http.Error(w, "no such hook", http.StatusNotFound)
		} else if body, _ := io.ReadAll(req.Body); bytes.Contains(body, []byte("notify.to[0] accepts no messages")) {
			notified.Store(true)
		}
	}))
	defer hooks.Close()
	cfg, err := config.Parse(filepath.Join(t.TempDir(), "requorum.yaml"), fmt.Appendf(nil, `
clusters: {dcs: {endpoints: [http://127.0.0.1:1], stores: [main]}}
stores: {main: {file: {path: store}}}
notify: {wait: 1ms, to: [{webhook: {url: '%s/gone'}}, {webhook: {url: '%[1]s/works'}}]}
`, hooks.URL), os.LookupEnv)
	if err != nil {
		t.Fatal(err)
	}
	events, err := newEvents(program{Log: slog.New(slog.DiscardHandler)}, cfg)
	if err != nil {
		t.Fatal(err)
	}
	events.service = newService(serviceOptions{Events: events})
	ctx, cancel := context.WithCancel(t.Context())
	var running sync.WaitGroup
	running.Go(func() { events.notifier.Run(ctx) })
	defer running.Wait()
	defer cancel()
	events.service.Raise("reload", message.Finding{Name: ReloadRefused, Severity: message.Warning,
		What: "a problem to tell"})
	handler := api{Service: events.service, Metrics: events.metrics.Handler()}.Handler()
	for path, want := range map[string]string{
		"/api/v1/alerts": `"name":"notifications","severity":"warning","what":"notify.to[0] accepts no messages since `,
		"/":              "notify.to[0] accepts no messages since ",
		"/metrics":       `requorum_problem{cluster="",name="notifications",severity="warning"} 1`,
	} {
		eventually(t, path+" shows the receiver that fails", func() bool {
			w := httptest.NewRecorder()
			req := httptest.NewRequest(http.MethodGet, path, nil)
			req.Host = "localhost"
			handler.ServeHTTP(w, req)
			return strings.Contains(w.Body.String(), want)
		})
	}
	eventually(t, "the other receiver is notified", notified.Load)
}

func eventually(t *testing.T, what string, holds func() bool) {
	t.Helper()
	const limit = time.Minute
	for begun := time.Now(); !holds(); time.Sleep(10 * time.Millisecond) {
		if time.Since(begun) > limit {
			t.Fatalf("not within %s: %s", limit, what)
		}
	}
}

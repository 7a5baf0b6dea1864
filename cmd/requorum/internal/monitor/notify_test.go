package monitor

import (
	"bytes"
	"encoding/json"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"github.com/requorum/requorum/cluster/exitcode"
	"github.com/requorum/requorum/cmd/requorum/internal/cli"
	"github.com/requorum/requorum/cmd/requorum/internal/wiring"
	"github.com/requorum/requorum/service"
)

// mockReceivers is a server whose paths below /works take messages; it refuses all others.
type mockReceivers struct {
	*httptest.Server
	mu    sync.Mutex
	taken []string
}

func startReceivers(t *testing.T) *mockReceivers {
	t.Helper()
	r := &mockReceivers{}
	r.Server = httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, req *http.Request) {
		if req.URL.Path == "/chat" {
			_, _ = io.WriteString(w, `{"ok":false,"error":"no such hook"}`)
			return
		}
		if !strings.HasPrefix(req.URL.Path, "/works") {
			http.Error(w, "no such hook", http.StatusNotFound)
			return
		}
		body, _ := io.ReadAll(req.Body)
		r.mu.Lock()
		defer r.mu.Unlock()
		r.taken = append(r.taken, string(body))
		_, _ = io.WriteString(w, "queued")
	}))
	t.Cleanup(r.Close)
	return r
}

func (r *mockReceivers) all() string {
	r.mu.Lock()
	defer r.mu.Unlock()
	return strings.Join(r.taken, "\n")
}

// notifying returns an app whose configuration notifies webhooks at these paths.
func notifying(t *testing.T, r *mockReceivers, paths ...string) (a *cli.App, out *bytes.Buffer) {
	t.Helper()
	var to []string
	for _, path := range paths {
		to = append(to, "{webhook: {url: '"+r.URL+path+"'}}")
	}
	file := filepath.Join(t.TempDir(), "requorum.yaml")
	text := "clusters: {dcs: {endpoints: [http://127.0.0.1:1], stores: [main]}}\nstores: {main: {file: {path: " +
		"store}}}\nnotify: {wait: 1ms, to: [" + strings.Join(to, ", ") + "]}\n"
	if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	out = &bytes.Buffer{}
	return &cli.App{Out: out, Err: io.Discard, ConfigFile: file, Output: "json"}, out
}

func TestNotifyTest(t *testing.T) {
	for name, c := range map[string]struct {
		paths []string
		code  int
	}{
		"all":  {[]string{"/works/1", "/works/2"}, exitcode.OK},
		"some": {[]string{"/works/1", "/gone"}, exitcode.Partly},
		"none": {[]string{"/gone"}, exitcode.Error},
		"body": {[]string{"/chat"}, exitcode.Error},
	} {
		t.Run(name, func(t *testing.T) {
			r := startReceivers(t)
			a, out := notifying(t, r, c.paths...)
			if code := cli.ExitCode(testReceivers(t.Context(), wiring.NewEnv(a, wiring.Build{})), 0); code != c.code {
				t.Errorf("exit code %d, want %d", code, c.code)
			}
			var results []service.ProbedReceiver
			if err := json.Unmarshal(out.Bytes(), &results); err != nil || len(results) != len(c.paths) {
				t.Fatalf("%v: %s", err, out)
			}
			for i, path := range c.paths {
				if got := results[i]; got.OK != strings.HasPrefix(path, "/works") || got.OK != (got.Response == "200 OK: queued") ||
					got.OK == strings.Contains(got.Error, "no such hook") || strings.Contains(got.Error, path) {
					t.Errorf("the result of %s is %+v", path, got)
				}
			}
			if c.code != exitcode.Error && !strings.Contains(r.all(), "this is a test message") {
				t.Errorf("the receivers got %q", r.all())
			}
		})
	}
}

func TestNotifyTestShowsResponses(t *testing.T) {
	a, out := notifying(t, startReceivers(t), "/works", "/chat")
	a.Output = "text"
	if code := cli.ExitCode(testReceivers(t.Context(), wiring.NewEnv(a, wiring.Build{})), 0); code != exitcode.Partly {
		t.Errorf("exit code %d", code)
	}
	for _, want := range []string{"accepted the message: 200 OK: queued", "FAILED", `"error":"no such hook"`} {
		if !strings.Contains(strings.Join(strings.Fields(out.String()), " "), want) {
			t.Errorf("no %q in\n%s", want, out)
		}
	}
}

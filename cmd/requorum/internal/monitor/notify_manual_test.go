package monitor

import (
	"encoding/json"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"testing"
	"time"
	"unicode/utf8"

	"github.com/requorum/requorum/cluster"
	"github.com/requorum/requorum/cmd/requorum/internal/cli"
	"github.com/requorum/requorum/cmd/requorum/internal/wiring"
	"github.com/requorum/requorum/config"
	"github.com/requorum/requorum/internal/message"
	"github.com/requorum/requorum/internal/notify"
)

// configureExample returns an environment with the example below a heading of the manual. Only its URL is replaced.
func configureExample(t *testing.T, heading string, mock http.HandlerFunc) *wiring.Env {
	t.Helper()
	page, err := os.ReadFile("../../../../docs/setup/notifications.md")
	if err != nil {
		t.Fatal(err)
	}
	example := regexp.MustCompile("(?s)\n## " + heading + "\n.*?```yaml\n(.*?)```").FindSubmatch(page)
	if example == nil {
		t.Fatalf("the manual has no example below %q", heading)
	}
	server := httptest.NewServer(mock)
	t.Cleanup(server.Close)

	dir := t.TempDir()
	for name, text := range map[string]string{
		"dingtalk.url": server.URL + "/robot/send?access_token=t0ken\n",
		"requorum.yaml": "clusters: {etcd: {endpoints: [http://127.0.0.1:1], stores: [main]}}\n" +
			"stores: {main: {file: {path: store}}}\n" +
			strings.Replace(string(example[1]), "https://events.pagerduty.com", server.URL, 1),
	} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	a := &cli.App{Out: io.Discard, Err: io.Discard, ConfigFile: filepath.Join(dir, "requorum.yaml")}
	return wiring.NewEnv(a, wiring.Build{})
}

// startNotifier runs the notifier of the service, without its wait for further problems.
func startNotifier(t *testing.T, env *wiring.Env) *notify.Notifier {
	t.Helper()
	cfg, err := env.LoadWhole()
	if err != nil {
		t.Fatal(err)
	}
	to, err := config.NewReceivers(cfg, cluster.Hostname(), config.Receivers{})
	if err != nil {
		t.Fatal(err)
	}
	to.Wait = 0
	n := notify.New(notify.Options{Audience: to.Audience, Host: cluster.Hostname()})
	var running sync.WaitGroup
	running.Go(func() { n.Run(t.Context()) })
	t.Cleanup(running.Wait)
	return n
}

// criticalAlert returns an alert whose text is too long for the receivers, and needs escaping.
func criticalAlert(name message.Code) notify.Alert {
	return notify.Alert{Cluster: "etcd", Finding: message.Finding{Name: name, Severity: message.Critical,
		What: `no "` + string(name) + `" \ ` + strings.Repeat("界", 7000) + "\nmore"}}
}

func receive[T any](t *testing.T, c <-chan T) (v T) {
	t.Helper()
	select {
	case v = <-c:
	case <-time.After(2 * time.Minute):
		t.Fatal("the mock got no valid request")
	}
	return v
}

// The incident opens with the first problem and closes after the last one. A test message does not touch it.
func TestPagerDutyExample(t *testing.T) {
	const key = "0123456789abcdef0123456789abcdef"
	t.Setenv("PAGERDUTY_KEY", key)
	var incidents sync.Map
	open := make(chan int, 100) // the number of incidents after each event
	env := configureExample(t, "With PagerDuty", func(w http.ResponseWriter, r *http.Request) {
		var e struct {
			Key     string `json:"routing_key"`
			Action  string `json:"event_action"`
			Dedup   string `json:"dedup_key"`
			Payload struct{ Summary, Source, Severity string }
		}
		err := json.NewDecoder(r.Body).Decode(&e)
		p := e.Payload
		switch {
		case err != nil || r.URL.Path != "/v2/enqueue" || e.Key != key || e.Dedup == "":
			t.Errorf("invalid event %+v at %s: %v", e, r.URL, err)
		case e.Action == "resolve":
			incidents.Delete(e.Dedup)
		case e.Action == "trigger" && p.Source != "" && p.Severity == "critical" && p.Summary != "" &&
			utf8.RuneCountInString(p.Summary) <= 1024:
			incidents.Store(e.Dedup, true)
		default:
			t.Errorf("invalid event %+v", e)
		}
		count := 0
		for range incidents.Range {
			count++
		}
		open <- count
		w.WriteHeader(http.StatusAccepted)
		_, _ = io.WriteString(w, `{"status":"success","message":"Event processed"}`)
	})
	n := startNotifier(t, env)
	test := func() {
		if err := testReceivers(t.Context(), env); err != nil {
			t.Fatal(err)
		}
	}

	for _, step := range []struct {
		name string
		do   func()
		open int
	}{
		{"a test", test, 0},
		{"a problem", func() { n.Problem(criticalAlert("quorum")) }, 1},
		{"a test during the incident", test, 1},
		{"a second problem", func() { n.Problem(criticalAlert("rpo")) }, 1},
		{"the first recovery", func() { n.Over("etcd", "quorum") }, 1},
		{"the last recovery", func() { n.Over("etcd", "rpo") }, 0},
	} {
		step.do()
		if got := receive(t, open); got != step.open {
			t.Fatalf("%d incidents are open after %s, want %d", got, step.name, step.open)
		}
	}
}

func TestDingTalkExample(t *testing.T) {
	posted := make(chan string, 100)
	env := configureExample(t, "With DingTalk", func(w http.ResponseWriter, r *http.Request) {
		var m struct {
			Msgtype string
			Text    struct{ Content string }
		}
		body, _ := io.ReadAll(r.Body)
		switch err := json.Unmarshal(body, &m); {
		case err != nil || m.Msgtype != "text" || len(body) > 20_000 || r.URL.Query().Get("access_token") != "t0ken":
			t.Errorf("invalid message of %d bytes: %v", len(body), err)
		case !strings.HasPrefix(m.Text.Content, "requorum"):
			_, _ = io.WriteString(w, `{"errcode":310000,"errmsg":"keywords not in content"}`)
		default:
			posted <- m.Text.Content
			_, _ = io.WriteString(w, `{"errcode":0,"errmsg":"ok"}`)
		}
	})
	expect := func(want string) {
		t.Helper()
		if got := receive(t, posted); !strings.Contains(got, want) {
			t.Errorf("the group reads %.100q, want %q", got, want)
		}
	}

	if err := testReceivers(t.Context(), env); err != nil {
		t.Fatal(err)
	}
	expect("this is a test message")
	n := startNotifier(t, env)
	n.Problem(criticalAlert("quorum"))
	expect(`CRITICAL: etcd: no "quorum"`)
	n.Over("etcd", "quorum")
	expect("RECOVERED")
}

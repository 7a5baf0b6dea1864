package e2e

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"

	"github.com/requorum/requorum/internal/etcdtest"
	"github.com/requorum/requorum/internal/etcdtest/command"
)

const withWrongSecret = "AWS_ACCESS_KEY_ID=id AWS_SECRET_ACCESS_KEY=wrong "

// startRefusingStore returns the configuration of an S3 store that refuses every signature.
func startRefusingStore(t *testing.T) string {
	var requests atomic.Int64
	bucket := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("X-Amz-Request-Id", fmt.Sprint("R", requests.Add(1)))
		http.Error(w, "<Error><Code>SignatureDoesNotMatch</Code><Message>The request signature we calculated does not "+
			"match the signature you provided. Check your key and signing method.</Message></Error>", http.StatusForbidden)
	}))
	t.Cleanup(bucket.Close)
	return "{s3: {bucket: backups, region: us-east-1, endpoint: '" + bucket.URL + "'}}"
}

// A command lists several prefixes of a store. Their common failure is printed once.
func TestWrongSecretIsPrintedOnce(t *testing.T) {
	s := newSingleSite(t)
	s.store = startRefusingStore(t)
	s.configure()
	s.lose()
	for line, code := range map[string]int{"check dcs": 2, "restore dcs -y": 10, "repair dcs -y": 10} {
		text := s.typed(withWrongSecret+"requorum "+line, code)
		t.Log(text)
		if strings.Count(text, "s3://backups") != 1 || strings.Contains(text, "we calculated") {
			t.Errorf("%s must name the failure once, and briefly:\n%s", line, text)
		}
	}

	text := s.typed(withWrongSecret+"requorum drill dcs", 10)
	if strings.Count(text, "s3://backups") != 1 {
		t.Errorf("a drill must name the failure once:\n%s", text)
	}
}

// The diagnosis, the restore and the backup after it all meet the failure of the second store.
func TestPartlyDoneRepairPrintsTheCauseOnce(t *testing.T) {
	s := newSingleSite(t)
	s.put(1, 5)
	s.backup()
	want := s.rows()
	s.second = startRefusingStore(t)
	s.configure()
	s.lose()

	text := s.typed(withWrongSecret+"requorum repair dcs -y", command.ExitPartly)
	if strings.Count(text, "s3://backups") != 1 {
		t.Errorf("repair must name the failure once:\n%s", text)
	}
	etcdtest.MustEqual(t, want, s.rows())
}

// The plan reports the store. The run, its first backup and the last check name only what follows from that.
func TestRepairReportsAnUnreachableStoreOnce(t *testing.T) {
	closed := httptest.NewServer(nil)
	closed.Close()
	unreachable := "{s3: {bucket: backups, region: us-east-1, endpoint: '" + closed.URL + "'}}"

	s := newSingleSite(t)
	s.put(1, 5)
	s.backup()
	want := s.rows()
	s.second = unreachable
	s.configure()

	s.lose()
	text := s.typed(withWrongSecret+"requorum repair dcs -y", command.ExitPartly)
	_, note, _ := strings.Cut(text, "not every store answered:")
	if strings.Count(text, "connection refused") != 1 || !strings.Contains(note, "store offsite:") {
		t.Errorf("repair must report the failure once, with the name of the store:\n%s", text)
	}
	etcdtest.MustEqual(t, want, s.rows())
}

// serve can start before its bucket at a boot. It then continues the backups that it finds there.
func TestServeWaitsForItsStore(t *testing.T) {
	t.Parallel()
	s := newSite(t, siteOptions{etcd: etcdtest.Options{Members: 1}, s3: true})
	var isUp atomic.Bool
	forward := httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "http", Host: s.s3.Addr})
	front := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if !isUp.Load() {
			panic(http.ErrAbortHandler)
		}
		forward.ServeHTTP(w, r)
	}))
	t.Cleanup(front.Close)
	withFlags := func(endpoint string, args ...string) *command.Command {
		return start(t, t.TempDir(), s.env, append(args, "--store", "s3://"+s.bucket+"?endpoint="+endpoint, "--unencrypted",
			"--endpoints", s.Endpoints()[0], "--spool-dir", "spool", "--allow-tmpfs-spool")...)
	}
	withFlags(s.s3.Endpoint, "backup", "prod").Wait(t).Exits(t, command.ExitOK)
	withFlags("https://"+s.s3.Addr, "serve").Wait(t).Exits(t, command.ExitError, "write the endpoint with http://")

	stopped, serve := withFlags(front.URL, "serve"), withFlags(front.URL, "serve", "prod", "--listen", "127.0.0.1:0")
	stopped.WaitStderr(t, "waiting for the store")
	stopped.Signal(t, syscall.SIGTERM)
	stopped.Wait(t).Exits(t, command.ExitOK)

	serve.WaitStderr(t, "waiting for the store")
	isUp.Store(true)
	until(t, "a change to be stored", func() bool {
		s.put(1, 1)
		return slices.ContainsFunc(s.objects(), func(key string) bool { return strings.HasPrefix(key, "prod/changes/") })
	})
}

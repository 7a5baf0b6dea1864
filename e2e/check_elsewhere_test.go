package e2e

import (
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"regexp"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/requorum/requorum/internal/etcdtest"
	"github.com/requorum/requorum/internal/etcdtest/command"
	"github.com/requorum/requorum/internal/etcdtest/need"
)

// On the machine that has taken the backups, a closed default endpoint leads to their member. It proves no outage on a
// laptop. This member advertises loopback, so it could also be a container there.
func TestCheckOfAStoreOnAnotherMachine(t *testing.T) {
	t.Parallel()
	need.Root(t)
	need.Programs(t, "unshare", "ip", "hostname")
	s := newPlainSite(t, "")
	s.run(s.byFlags("backup")...).Exits(t, command.ExitOK)
	checkAfter := func(script string) command.Result {
		through := []string{"unshare", "--net", "--uts", "sh", "-ec", "ip link set lo up; " + script + `; exec "$@"`, "sh"}
		return command.Run(t, command.Options{Dir: t.TempDir(), Through: through}, s.program, "check", "dcs",
			"--store", s.storeDir(), "--spool-dir", s.spool, "--allow-tmpfs-spool")
	}

	r := checkAfter("true").Exits(t, checkUnknown, "--endpoints "+s.endpoints[0]) // it has another port
	mustLack(t, r, "requorum restore")
	r = checkAfter("hostname laptop").Exits(t, checkUnknown, "etcd was not asked, last backup")
	mustLack(t, r, "requorum restore", "is stopped")
}

// The credentials of deploy/iam/backup.json read no data. What they cannot read is not checked, and is no problem.
func TestCheckAndServeWithoutTheRightToRead(t *testing.T) {
	t.Parallel()
	s := newSite(t, siteOptions{etcd: etcdtest.Options{Members: 1}, s3: true,
		cluster: "    capture: 1s\n    schedules: {snapshot: '@daily', verify: '@every 2s'}\n"})
	target, _ := url.Parse(s.s3.Endpoint) // it is valid
	readable := regexp.MustCompile(`/(lines|runs|holds)/|/manifest\.json$|/failed-`)
	var denied atomic.Int64
	proxy := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		isRead := r.Method == http.MethodGet || r.Method == http.MethodHead
		if isRead && strings.Contains(r.URL.Path, "/etcd/") && !readable.MatchString(r.URL.Path) {
			denied.Add(1)
			http.Error(w, "<Error><Code>AccessDenied</Code></Error>", http.StatusForbidden)
			return
		}
		httputil.NewSingleHostReverseProxy(target).ServeHTTP(w, r)
	}))
	t.Cleanup(proxy.Close)
	s.throughS3(proxy.URL)
	s.configure()

	await := s.serve()
	until(t, "the first backup", func() bool { return len(s.list()) > 0 })
	s.putEach("/app/", 50)
	var r command.Result
	until(t, "the changes to be stored", func() bool {
		r = s.run("check", "dcs", "--spool-dir", t.TempDir(), "--allow-tmpfs-spool")
		return strings.Contains(r.Stdout, "no unsaved changes")
	})
	mustLack(t, r.Exits(t, command.ExitOK), "a restore would stop and ask:")

	for range 2 { // the problems of a run are reported after it has ended
		before := denied.Load()
		until(t, "a verification", func() bool { return denied.Load() > before })
	}
	await("verify_failed", false)
}

package e2e

import (
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"slices"
	"strings"
	"testing"

	"github.com/requorum/requorum/internal/etcdtest"
	"github.com/requorum/requorum/internal/etcdtest/command"
	"github.com/requorum/requorum/internal/etcdtest/need"
)

// archive puts a proxy before the bucket that answers as if a lifecycle rule had archived these objects.
func (s *site) archive(keys []string) {
	server, err := url.Parse(s.s3.Endpoint)
	proofMust(s.t, err)
	forward := httputil.NewSingleHostReverseProxy(server)
	proxy := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Method == http.MethodGet && slices.Contains(keys, strings.TrimPrefix(r.URL.Path, "/"+s.bucket+"/")) {
			http.Error(w, "<Error><Code>InvalidObjectState</Code></Error>", http.StatusForbidden)
			return
		}
		forward.ServeHTTP(w, r)
	}))
	s.t.Cleanup(proxy.Close)
	s.replace(s.s3.Endpoint, proxy.URL)
}

// The oldest objects are archived: the line, a backup and its record. All jobs continue, and check names the cause.
func TestArchivedObjects(t *testing.T) {
	need.Tier(t, need.CI)
	t.Parallel()
	s := newSite(t, siteOptions{etcd: etcdtest.Options{Members: 1}, s3: true,
		cluster: "    retention: {last: 3, minimum: 1}"})
	s.run("config", "add-signer", "dcs").Exits(t, command.ExitOK)
	s.put(1, 2)
	first, oldest := s.backup(), s.objects()
	pause(first)
	pause(s.backup())
	s.archive(oldest)
	if r := s.run("check", "dcs", "--wait", "0").Exits(t, 1, "are archived"); strings.Contains(r.String(), "signature") {
		t.Errorf("check suspects an intruder:\n%s", r)
	}
	s.put(3, 3)
	if b := s.backup(); b.Line != first.Line || len(b.Alerts) > 0 {
		t.Errorf("the backup does not simply continue line %s: %+v", first.Line, b)
	}
	s.replace("last: 3", "last: 1")
	s.run("expire", "dcs", "--now", "--yes", "--accept-unusual").Exits(t, command.ExitOK, "it is archived")
	if left := s.list(); len(left) != 2 || left[0].ID != first.ID {
		t.Errorf("expire has left %+v", left)
	}
	want := s.rows()
	s.lose()
	s.restore()
	etcdtest.MustEqual(t, want, s.rows())
}

package e2e

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/requorum/requorum/internal/etcdtest"
	"github.com/requorum/requorum/internal/etcdtest/command"
	"github.com/requorum/requorum/internal/etcdtest/need"
)

// TestCompactedRevisions has revisions between two backups that are in neither. The gap is shown everywhere, and get
// finds what the later backup knows of it.
func TestCompactedRevisions(t *testing.T) {
	t.Parallel()
	s := newSite(t, siteOptions{etcd: etcdtest.Options{Members: 1}})
	client := s.Client(t)
	put := func(value string, keys ...string) (revision int64) {
		for _, key := range keys {
			revision = etcdtest.Put(t, client, key, value)
		}
		return revision
	}
	put("1", "/deleted", "/once", "/same", "/twice", "/rewritten")
	first := s.backup()
	wanted := fmt.Sprint(put("2", "/once", "/twice", "/unknown", "/new"))
	etcdtest.Delete(t, client, "/deleted")
	compacted := put("3", "/twice", "/unknown", "/future")
	etcdtest.Compact(t, client, compacted)
	put("4", "/once")
	put("1", "/rewritten")
	second := s.backup()

	r := s.run("get", "dcs", "/", "--prefix", "--at", wanted).Exits(t, command.ExitOK,
		"/deleted is uncertain", "/twice is uncertain", "/unknown existed, but no backup has its value")
	if r.Stdout != "/deleted\n1\n/new\n2\n/once\n2\n/rewritten\n1\n/same\n1\n/twice\n1\n" ||
		strings.Count(r.Stderr, "is uncertain") != 2 {
		t.Errorf("wrong keys in the gap:\n%s", r)
	}
	s.run("get", "dcs", "/twice", "--at", wanted, "-o", "json").
		Exits(t, command.ExitOK, `"compacted":true`, `"uncertain":true`)
	r = s.run("diff", "dcs", first.ID, second.ID).Exits(t, command.ExitOK)
	if strings.Join(strings.Fields(r.Stdout), " ") !=
		"deleted /deleted added /future added /new changed /once changed /twice added /unknown" {
		t.Errorf("wrong differences between two databases:\n%s", r)
	}

	type span struct {
		Cluster, State string
		First, Last    int64
	}
	want := []span{{"dcs", "exact", 1, first.Revision}, {"dcs", "gap", first.Revision + 1, compacted - 1},
		{"dcs", "exact", compacted, second.Revision}}
	s.run("list", "dcs").Exits(t, command.ExitOK, "and the gaps")
	s.run("list", "--ranges").Exits(t, command.ExitOK, fmt.Sprintf("gap    %d-%d", want[1].First, want[1].Last))
	api := s.serveAPI()
	until(t, "the gap on the page of the cluster", func() bool {
		return strings.Contains(api(http.MethodGet, "/clusters/dcs"), ">gap<")
	})
	for _, text := range []string{s.run("list", "--ranges", "-o", "json").Stdout, api(http.MethodGet, "/api/v1/ranges"),
		api(http.MethodGet, "/api/v1/clusters/dcs/ranges")} {
		var got []span
		if err := json.Unmarshal([]byte(text), &got); err != nil || !slices.Equal(got, want) {
			t.Errorf("the ranges are %s (%v), want %v", text, err, want)
		}
	}
}

// serveAPI starts serve, which watches the cluster every second. api returns the body of a successful request, or "".
func (s *site) serveAPI() (api func(method, path string) string) {
	s.t.Helper()
	address := fmt.Sprintf("127.0.0.1:%d", etcdtest.FreePort(s.t))
	s.file("token", "secret")
	s.replace("spool_dir:", fmt.Sprintf("serve: {listen: '%s', token_file: token, watch: 1s}\nspool_dir:", address))
	s.replace("schedules: {}", "schedules: {snapshot: '@every 24h'}")
	s.start("serve")
	return func(method, path string) string {
		r, err := http.NewRequestWithContext(s.t.Context(), method, "http://"+address+path, nil)
		if err != nil {
			s.t.Fatal(err)
		}
		r.Header.Set("Authorization", "Bearer secret")
		response, err := http.DefaultClient.Do(r)
		if err != nil {
			return ""
		}
		defer response.Body.Close()
		body, err := io.ReadAll(response.Body)
		if err != nil || response.StatusCode >= http.StatusMultipleChoices {
			return ""
		}
		return string(body)
	}
}

// A terminal gets the times that can be restored, and a pipe the revisions, too.
func TestListGivesRangesInTimes(t *testing.T) {
	need.Programs(t, "script")
	s := newSingleSite(t)
	s.put(1, 1)
	s.backup()
	taken := time.Now().Unix()
	until(t, "the next second", func() bool { return time.Now().Unix() > taken })
	last := s.put(2, 2)
	s.backup()

	s.run("list", "dcs").Exits(t, command.ExitOK, "any time from")
	s.run("list", "--ranges").Exits(t, command.ExitOK, fmt.Sprint("exact  1-", last))
}

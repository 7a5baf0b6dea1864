package e2e

import (
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/aws/aws-sdk-go-v2/service/s3/types"

	"github.com/requorum/requorum/internal/etcdtest"
	"github.com/requorum/requorum/internal/etcdtest/command"
)

// lockEverything gives a bucket with object lock a default retention of one day.
func lockEverything(t *testing.T, client *s3.Client, bucket string, mode types.ObjectLockRetentionMode) {
	t.Helper()
	_, err := client.PutObjectLockConfiguration(t.Context(), &s3.PutObjectLockConfigurationInput{Bucket: &bucket,
		ObjectLockConfiguration: &types.ObjectLockConfiguration{ObjectLockEnabled: types.ObjectLockEnabledEnabled,
			Rule: &types.ObjectLockRule{DefaultRetention: &types.DefaultRetention{Mode: mode, Days: aws.Int32(1)}}}})
	if err != nil {
		t.Fatal(err)
	}
}

// live runs each job in the life of a cluster. as gives the site the credentials of a role of deploy/iam. locked means
// that the store deletes nothing.
func (s *site) live(as func(role string), locked bool) {
	t, given := s.t, s.cluster
	s.cluster = given + "    retention: {last: 1, minimum: 1}\n"
	s.configure()
	do := func(role string, args ...string) command.Result {
		t.Helper()
		as(role)
		return s.run(args...).Exits(t, command.ExitOK)
	}
	for _, role := range roles {
		do(role, "config", "check")
	}
	do("backup", "config", "check", "--stores-only") // which does not accept the rights of another job
	var all []taken
	for i := range 3 {
		if i > 0 {
			pause(all[i-1])
		}
		s.putEach(fmt.Sprint("/life/", i), 2)
		as("backup")
		all = append(all, s.backup())
	}
	do("verify", "verify", "dcs", all[0].ID)
	do("verify", "verify", "dcs", "latest", "--deep")
	do("verify", "drill", "dcs")
	do("retention", "expire", "dcs", "--accept-unusual")
	for _, flags := range [][]string{{all[0].ID}, {all[1].ID}, {"--release", all[0].ID}, {"--release", all[1].ID},
		{all[0].ID}} {
		do("retention", append([]string{"keep", "dcs"}, flags...)...)
	}
	expired := do("retention", "expire", "dcs", "--now", "--yes", "--accept-unusual")
	left := s.list()
	if expired.Exits(t, command.ExitOK, "protected"); locked {
		expired.Exits(t, command.ExitOK, "LOCKED")
	} else if len(left) != 2 || slices.ContainsFunc(left, func(b listed) bool { return b.ID == all[1].ID }) {
		t.Errorf("expire has left %+v, and was to delete only %s", left, all[1].ID)
	}
	s.second = fmt.Sprintf("{file: {path: %s}}", filepath.Join(s.dir, "offsite"))
	s.configure()
	do("restore", "copy", "dcs", "--to", "offsite")
	s.second = ""
	s.configure()

	want := s.rows()
	s.lose()
	if r := s.restore(); r.Source.ID != all[2].ID || r.Backup == "" {
		t.Errorf("the restore of %s: %+v", all[2].ID, r)
	}
	etcdtest.MustEqual(t, want, s.rows())
	do("backup", "check", "dcs", "--wait", "0")
	before := len(s.list())
	s.cluster = given + "    schedules: {snapshot: '@every 2s'}\n    objectives: {rpo: 1h}\n"
	s.configure()
	s.serve()
	until(t, "serve to take a backup", func() bool { return len(s.list()) > before })
}

// Holds and marks end in a bucket in which nothing can be deleted.
func TestLifeInLockedBucket(t *testing.T) {
	t.Parallel()
	s := newSite(t, siteOptions{etcd: etcdtest.Options{Members: 1}, s3: true})
	s.bucket = s.s3.LockedBucket(t)
	lockEverything(t, s.s3.Client, s.bucket, types.ObjectLockRetentionModeCompliance)
	s.throughS3(s.s3.Endpoint)
	s.live(func(string) {}, true)
}

// A store that is slow at first or gives an upload up is asked again. One that fails after it took the data is left for
// the next one.
func TestStoreFailsDuringBackup(t *testing.T) {
	t.Parallel()
	s := newSite(t, siteOptions{etcd: etcdtest.Options{Members: 1}, s3: true})
	target, _ := url.Parse(s.s3.Endpoint) // it is valid
	var fault atomic.Pointer[func(http.ResponseWriter, *http.Request) (answered bool)]
	proxy := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if !(*fault.Load())(w, r) {
			httputil.NewSingleHostReverseProxy(target).ServeHTTP(w, r)
		}
	}))
	defer proxy.Close()
	s.throughS3(proxy.URL)
	s.configure()
	s.fill(15, 1<<20)

	var silent, conflict atomic.Bool
	var uploads atomic.Int32
	fault.Store(new(func(w http.ResponseWriter, r *http.Request) bool {
		switch query := r.URL.Query(); {
		case r.Method == http.MethodPost && query.Has("uploads"):
			uploads.Add(1)
		case r.Method == http.MethodPost && !conflict.Swap(true):
			http.Error(w, "<Error><Code>ConditionalRequestConflict</Code></Error>", http.StatusConflict)
			return true
		case r.Method == http.MethodPut && strings.Contains(r.URL.Path, "facts") && !silent.Swap(true):
			_, _ = io.Copy(io.Discard, r.Body) // only then does the server notice that the client has left
			<-r.Context().Done()
			return true
		}
		return false
	}))
	if s.backup(); uploads.Load() != 2 {
		t.Errorf("%d uploads have begun, want 2", uploads.Load())
	}

	s.second = fmt.Sprintf("{file: {path: %s}}", filepath.Join(s.dir, "offsite"))
	s.configure()
	for _, name := range []string{"facts", "manifest"} {
		fault.Store(new(func(w http.ResponseWriter, r *http.Request) bool {
			refused := r.Method == http.MethodPut && strings.Contains(r.URL.Path, name)
			if refused {
				http.Error(w, "<Error><Code>QuotaExceeded</Code></Error>", http.StatusBadRequest)
			}
			return refused
		}))
		s.run("backup", "dcs").Exits(t, command.ExitPartly, "is in store offsite")
	}
	s.run("verify", "dcs", "latest").Exits(t, command.ExitOK)
}

// A restore while the second store is away records its line and its first backup in the first one.
func TestRestoreWithoutSecondStore(t *testing.T) {
	t.Parallel()
	s := newSite(t, siteOptions{etcd: etcdtest.Options{Members: 1}})
	offsite := filepath.Join(s.dir, "offsite")
	s.second = fmt.Sprintf("{file: {path: %s}}", offsite)
	s.configure()
	s.putEach("/data/", 3)
	s.backup()
	s.lose()
	tool(t, "mv", offsite, offsite+".away")
	s.file("offsite", "no directory")
	s.run("restore", "dcs", "--yes").Exits(t, command.ExitPartly, "the first backup is not in every store")
	tool(t, "rm", offsite)
	tool(t, "mv", offsite+".away", offsite)
	s.run("lines", "dcs").Exits(t, command.ExitOK, "restore of")
	s.run("check", "dcs", "--wait", "0").Exits(t, 1, "requorum copy dcs --to offsite")
}

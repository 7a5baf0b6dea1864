package e2e

import (
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"sync/atomic"
	"testing"

	"github.com/requorum/requorum/internal/etcdtest/command"
	"github.com/requorum/requorum/internal/etcdtest/need"
	"github.com/requorum/requorum/storage/storagetest"
)

// A server without object lock can accept the headers of a lock. Only a question about the lock shows that.
func TestServerThatIgnoresLocks(t *testing.T) {
	need.Tier(t, need.Nightly)
	t.Parallel()
	server := storagetest.StartS3(t, storagetest.S3Options{})
	bucket := server.LockedBucket(t)
	target, err := url.Parse(server.Endpoint)
	if err != nil {
		t.Fatal(err)
	}

	var hasLocks atomic.Bool
	proxy := httputil.NewSingleHostReverseProxy(target)
	front := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Query().Has("retention") && !hasLocks.Load() {
			http.Error(w, "<Error><Code>NotImplemented</Code></Error>", http.StatusNotImplemented)
			return
		}
		proxy.ServeHTTP(w, r)
	}))
	t.Cleanup(front.Close)
	server.Endpoint = front.URL

	s := newOneMemberSite(t)
	s.lockIn(server, bucket, "30d")
	s.configure()
	s.backup()
	s.run("status", "dcs").Exits(t, checkWarning, "reports no lock", "a bucket with object lock")
	s.run("config", "check").Exits(t, command.ExitOK, "warning: dcs: store main has the setting lock")
	s.serve()("unlocked", true)

	hasLocks.Store(true)
	s.run("status", "dcs").Exits(t, command.ExitOK)
}

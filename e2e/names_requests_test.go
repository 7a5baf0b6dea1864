package e2e

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/aws/aws-sdk-go-v2/service/s3"

	"github.com/requorum/requorum/internal/etcdtest"
	"github.com/requorum/requorum/internal/etcdtest/command"
)

// A command with a name sends no request about its neighbours in a bucket, and list sends a few for each of them.
func TestRequestsAmongManyClusters(t *testing.T) {
	t.Parallel()
	const neighbours, allowance = 100, 5
	s := newSite(t, siteOptions{etcd: etcdtest.Options{Members: 1}, s3: true})
	server, err := url.Parse(s.s3.Endpoint)
	proofMust(t, err)
	var all, outside atomic.Int64
	forward := httputil.NewSingleHostReverseProxy(server)
	proxy := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		all.Add(1)
		target := strings.TrimLeft(strings.TrimPrefix(r.URL.Path, "/"+s.bucket), "/") + r.URL.Query().Get("prefix")
		isAboutBucket := r.URL.Query().Get("max-keys") == "1" || !strings.HasPrefix(target, "etcd/")
		if !isAboutBucket && !strings.HasPrefix(target, "etcd/dcs/") {
			outside.Add(1)
		}
		forward.ServeHTTP(w, r)
	}))
	t.Cleanup(proxy.Close)
	s.replace(s.s3.Endpoint, proxy.URL)
	s.put(1, 3)
	s.backup()
	s.backup()

	calls := []string{"restore dcs --plan --replace-healthy dcs", "repair dcs --plan", "check dcs", "backup dcs"}
	count := func(call string) int64 {
		all.Store(0)
		s.run(strings.Fields(call)...).Exits(t, command.ExitOK)
		return all.Load()
	}
	alone := map[string]int64{}
	for _, call := range calls {
		alone[call] = count(call)
	}

	own, err := s.s3.Client.ListObjectsV2(t.Context(), &s3.ListObjectsV2Input{Bucket: &s.bucket})
	proofMust(t, err)
	for i := range neighbours {
		key := strings.Replace(*own.Contents[0].Key, "/dcs/", fmt.Sprintf("/team%d/other%d/", i%2, i), 1)
		_, err := s.s3.Client.CopyObject(t.Context(), &s3.CopyObjectInput{Bucket: &s.bucket, Key: &key,
			CopySource: new(s.bucket + "/" + *own.Contents[0].Key)})
		proofMust(t, err)
	}
	for _, call := range calls {
		among := count(call)
		t.Logf("%s: %d requests alone, %d among %d others", call, alone[call], among, neighbours)
		if among > alone[call]+allowance {
			t.Errorf("%s: the other clusters cost %d requests", call, among-alone[call])
		}
	}
	s.lose()
	count("repair dcs --yes")
	if n := outside.Load(); n > 0 {
		t.Errorf("%d requests were about other names", n)
	}

	const perCluster = 8
	list := fmt.Sprintf("list --store s3://%s/etcd?region=us-east-1&path_style=true&endpoint=%s", s.bucket, proxy.URL)
	if n := count(list); n > perCluster*(neighbours+1) || outside.Load() < neighbours {
		t.Errorf("list sends %d requests, %d of them about other names", n, outside.Load())
	}
	t.Logf("list: %d requests", all.Load())
}

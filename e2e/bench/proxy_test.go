package bench

import (
	"cmp"
	"fmt"
	"maps"
	"net"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"path"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"
)

// A countingProxy forwards requests to an S3 server, and records them.
type countingProxy struct {
	endpoint string
	latency  atomic.Int64 // the time.Duration that is added to each request

	gate        atomic.Pointer[waveGate] // if set, it delays the requests
	connections atomic.Int64             // that clients have opened

	mu        sync.Mutex
	seen      requests
	abandoned requests // whose client has left before the response
}

func startProxy(t testing.TB, endpoint string) *countingProxy {
	t.Helper()
	target, err := url.Parse(endpoint)
	must(t, err)
	transport := &http.Transport{MaxIdleConnsPerHost: 256}
	forward := &httputil.ReverseProxy{
		Transport: transport,
		Rewrite: func(r *httputil.ProxyRequest) {
			r.SetURL(target)
			r.Out.Host = r.In.Host // it is signed
		},
		// The default handler logs each request that a command has cancelled.
		ErrorHandler: func(w http.ResponseWriter, _ *http.Request, _ error) { w.WriteHeader(http.StatusBadGateway) },
	}
	p := &countingProxy{}
	server := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		p.mu.Lock()
		p.seen = append(p.seen, parseRequest(r))
		p.mu.Unlock()
		defer p.noteAbandoned(r)
		time.Sleep(time.Duration(p.latency.Load()))
		if gate := p.gate.Load(); gate != nil {
			gate.pass(parseRequest(r))
		}
		forward.ServeHTTP(w, r)
	}))
	server.Config.ConnState = func(_ net.Conn, state http.ConnState) {
		if state == http.StateNew {
			p.connections.Add(1)
		}
	}
	server.Start()
	t.Cleanup(transport.CloseIdleConnections)
	t.Cleanup(server.Close)
	p.endpoint = server.URL
	return p
}

func (p *countingProxy) noteAbandoned(r *http.Request) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if r.Context().Err() != nil {
		p.abandoned = append(p.abandoned, parseRequest(r))
	}
}

// answered returns the requests since the last take, without those that their client has given up, as at a timeout.
func (p *countingProxy) answered() requests {
	p.mu.Lock()
	defer p.mu.Unlock()
	all := slices.Clone(p.seen)
	for _, r := range p.abandoned {
		if i := slices.Index(all, r); i >= 0 {
			all = slices.Delete(all, i, i+1)
		}
	}
	return all
}

// take returns the requests since the last call.
func (p *countingProxy) take() (seen requests) {
	p.mu.Lock()
	defer p.mu.Unlock()
	seen, p.seen, p.abandoned = p.seen, nil, nil
	return seen
}

// A request is one request to S3.
type request struct {
	method string // LIST for a listing, and LOCK for a request about the lock of an object
	key    string // below the bucket; the prefix of a listing
}

func parseRequest(r *http.Request) request {
	_, key, _ := strings.Cut(strings.TrimPrefix(r.URL.Path, "/"), "/")
	switch query := r.URL.Query(); {
	case query.Has("list-type"), query.Has("versions"):
		return request{"LIST", query.Get("prefix")}
	case query.Has("retention"), query.Has("legal-hold"):
		return request{"LOCK", key}
	}
	return request{r.Method, key}
}

// group returns the method and the folder below the cluster's path. It adds the name of an object of a backup.
func (r request) group() string {
	_, key, _ := strings.Cut(r.key, "/")
	folder, _, _ := strings.Cut(key, "/")
	if folder == "snapshots" && r.method != "LIST" {
		name, _, _ := strings.Cut(path.Base(key), "-")
		folder += " " + name
	}
	return r.method + " " + cmp.Or(folder, "bucket")
}

type requests []request

// count returns the number of requests whose group begins with a prefix.
func (all requests) count(prefix string) (n int) {
	for _, r := range all {
		if strings.HasPrefix(r.group(), prefix) {
			n++
		}
	}
	return n
}

// repeated returns the requests that are the same as an earlier one.
func (all requests) repeated() (again requests) {
	seen := map[request]bool{}
	for _, r := range all {
		if seen[r] {
			again = append(again, r)
		}
		seen[r] = true
	}
	return again
}

// String returns the size of each group, the largest first.
func (all requests) String() string {
	sizes := map[string]int{}
	for _, r := range all {
		sizes[r.group()]++
	}
	groups := slices.SortedFunc(maps.Keys(sizes), func(a, b string) int {
		return cmp.Or(sizes[b]-sizes[a], cmp.Compare(a, b))
	})
	for i, group := range groups {
		groups[i] = fmt.Sprint(sizes[group], " ", group)
	}
	return strings.Join(groups, ", ")
}

package service

import (
	"context"
	"crypto/sha256"
	"crypto/subtle"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"net/http"
	"strconv"
	"strings"
	"time"

	"github.com/requorum/requorum/internal/history"
	"github.com/requorum/requorum/internal/network"
)

// api serves the service over HTTP.
type api struct {
	Service *service
	Metrics http.Handler // can be nil

	// Notices returns [Status.Notices]. It can be nil.
	Notices func() []string

	// Token returns the token that callers must send as "Authorization: Bearer". It is read for each request, so a new
	// token counts immediately. Without it, everyone who reaches the listener can read, and no one can start anything.
	// Then the listener must be on loopback.
	Token func() (string, error)
}

// apiTimeout limits the requests to stores and members for one API request.
const apiTimeout = 2 * time.Minute

// Handler serves
//
//	GET  /                                    the state of all clusters, as a page
//	GET  /clusters/{cluster}                  the state and the past of a cluster, as a page; ?at= chooses a moment
//	GET  /clusters/{cluster}/drills/{drill}   the report of a drill, as a page
//	GET  /healthz                             whether the process works
//	GET  /readyz                              whether schedules are followed
//	GET  /metrics
//	GET  /api/v1/clusters                     the state of each cluster
//	GET  /api/v1/alerts                       the open problems
//	GET  /api/v1/list, /api/v1/schedules      the output of these commands for all clusters
//	GET  /api/v1/ranges                       the output of list --ranges
//	GET  /api/v1/clusters/{cluster}/list, …/ranges, …/schedules, …/check, …/observation
//	POST /api/v1/clusters/{cluster}/backup    begins a backup: 202
//
// If a token is configured, all requests except /healthz and /readyz need it. POST always needs it. For GET, it can
// also be the password of any user, as browsers send it.
func (a api) Handler() http.Handler {
	mux := http.NewServeMux()
	mux.HandleFunc("GET /healthz", reportState(a.Service.Alive))
	mux.HandleFunc("GET /readyz", reportState(a.Service.Ready))
	if a.Metrics != nil {
		mux.Handle("GET /metrics", a.reader(a.Metrics.ServeHTTP))
	}
	mux.Handle("GET /{$}", a.reader(a.page))
	mux.Handle("GET /clusters/{cluster}", a.reader(a.clusterPage))
	mux.Handle("GET /clusters/{cluster}/drills/{drill}", a.reader(a.drillPage))
	for path, query := range map[string]apiQuery{
		"clusters":                       a.queryStates,
		"alerts":                         a.queryProblems,
		"list":                           a.queryAll(backupsOf),
		"ranges":                         a.queryAll(rangesOf),
		"clusters/{cluster}/ranges":      a.queryOne(rangesOf),
		"schedules":                      a.queryAll(schedulesOf),
		"clusters/{cluster}/list":        a.queryOne(backupsOf),
		"clusters/{cluster}/schedules":   a.queryOne(schedulesOf),
		"clusters/{cluster}/check":       a.queryCheck,
		"clusters/{cluster}/observation": a.queryObservation,
	} {
		mux.Handle("GET /api/v1/"+path, a.reader(query.serve))
	}
	mux.Handle("POST /api/v1/clusters/{cluster}/backup", a.writer(a.beginBackup))
	mux.Handle("/", a.reader(notFound))
	return mux
}

// apiQuery returns the response to a GET request of the API, which is written as JSON.
type apiQuery func(ctx context.Context, r *http.Request) (any, error)

func (q apiQuery) serve(w http.ResponseWriter, r *http.Request) {
	ctx, cancel := context.WithTimeout(r.Context(), apiTimeout)
	defer cancel()
	v, err := q(ctx, r)
	if err != nil {
		writeError(w, statusOf(err), err.Error(), "")
		return
	}
	writeJSON(w, http.StatusOK, v)
}

func (a api) queryStates(context.Context, *http.Request) (any, error) { return a.Service.states(), nil }

func (a api) queryProblems(_ context.Context, r *http.Request) (any, error) {
	return a.Service.problems.list(r.FormValue("cluster")), nil
}

// queryObservation returns the last observation; null on a replica that does not watch the cluster.
func (a api) queryObservation(_ context.Context, r *http.Request) (any, error) {
	cr, err := a.Service.unit(r.PathValue("cluster"))
	if err != nil {
		return nil, err
	}
	cr.mu.Lock()
	defer cr.mu.Unlock()
	return cr.seen.Detail, nil
}

// queryCheck returns the result of a check. A check is expensive, so a caller shares the one that is under way, which
// therefore continues if its first caller disconnects.
func (a api) queryCheck(ctx context.Context, r *http.Request) (any, error) {
	cr, err := a.Service.unit(r.PathValue("cluster"))
	if err != nil {
		return nil, err
	}
	result, err, _ := cr.checks.Do(cr.name, func() (any, error) {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), apiTimeout)
		defer cancel()
		c, _ := cr.configuration()
		return c.Check(ctx)
	})
	return result, err
}

func (a api) beginBackup(w http.ResponseWriter, r *http.Request) {
	cluster := r.PathValue("cluster")
	if err := a.Service.Demand(cluster); err != nil {
		writeError(w, statusOf(err), err.Error(), "")
		return
	}
	writeJSON(w, http.StatusAccepted, map[string]string{"cluster": cluster, "state": "begun"})
}

func notFound(w http.ResponseWriter, r *http.Request) {
	writeError(w, http.StatusNotFound, fmt.Sprintf("there is nothing at %s %s", r.Method, r.URL.Path),
		"ask for / (a page), /metrics, /healthz, /readyz, /api/v1/clusters or /api/v1/alerts")
}

// clusterQuery returns the response for one cluster.
type clusterQuery func(ctx context.Context, c clusterJobs, r *http.Request) (any, error)

func backupsOf(ctx context.Context, c clusterJobs, _ *http.Request) (any, error) { return c.List(ctx) }

func rangesOf(ctx context.Context, c clusterJobs, _ *http.Request) (any, error) {
	h := history.Load(ctx, c.Repository)
	ranges, err := h.Ranges(ctx, len(h.Snaps))
	if len(ranges) == 0 {
		return ranges, err
	}
	return ranges, nil // the ranges show what is unknown
}

func schedulesOf(ctx context.Context, c clusterJobs, r *http.Request) (any, error) {
	next := 1
	if text := r.FormValue("next"); text != "" {
		var err error
		if next, err = strconv.Atoi(text); err != nil || next < 1 || next > 1000 {
			return nil, fmt.Errorf("%w: next is %q, and must be a number from 1 to 1000", errBadRequest, text)
		}
	}
	return c.Schedules(ctx, next)
}

// newServer returns an HTTP server for a handler, with limits for slow callers.
func newServer(h http.Handler) *http.Server {
	return &http.Server{Handler: h, ReadHeaderTimeout: 10 * time.Second, ReadTimeout: 30 * time.Second,
		WriteTimeout: apiTimeout + 30*time.Second, IdleTimeout: 2 * time.Minute, MaxHeaderBytes: 64 << 10}
}

// errBadRequest means that a parameter of the request is wrong.
var errBadRequest = errors.New("bad request")

func statusOf(err error) int {
	switch {
	case errors.Is(err, errNoCluster):
		return http.StatusNotFound
	case errors.Is(err, errBusy):
		return http.StatusConflict
	case errors.Is(err, errStopping):
		return http.StatusServiceUnavailable
	case errors.Is(err, errBadRequest):
		return http.StatusBadRequest
	}
	return http.StatusInternalServerError
}

// queryOne returns the query for the cluster in the path.
func (a api) queryOne(f clusterQuery) apiQuery {
	return func(ctx context.Context, r *http.Request) (any, error) {
		cr, err := a.Service.unit(r.PathValue("cluster"))
		if err != nil {
			return nil, err
		}
		c, _ := cr.configuration()
		return f(ctx, c, r)
	}
}

// queryAll returns the query for all clusters, whose arrays it joins. It fails if one cluster fails, because a part of
// the result would look complete.
func (a api) queryAll(f clusterQuery) apiQuery {
	return func(ctx context.Context, r *http.Request) (any, error) {
		joined := []json.RawMessage{}
		for _, cr := range a.Service.sorted() {
			c, _ := cr.configuration()
			v, err := f(ctx, c, r)
			if err != nil {
				return nil, fmt.Errorf("cluster %s: %w", c.Name, err)
			}
			text, err := json.Marshal(v)
			if err != nil {
				return nil, err
			}
			var rows []json.RawMessage
			if err := json.Unmarshal(text, &rows); err != nil {
				return nil, err
			}
			joined = append(joined, rows...)
		}
		return joined, nil
	}
}

// reader passes on requests of callers that can read.
func (a api) reader(next http.HandlerFunc) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if a.Token != nil && !a.authorize(w, r, true) {
			return
		}
		// Otherwise a web page could read the API through a browser on this machine, with a name that resolves to
		// loopback.
		if a.Token == nil && !loopbackName(r.Host) {
			writeError(w, http.StatusForbidden, fmt.Sprintf("the host %q is not this machine's loopback", r.Host),
				"ask 127.0.0.1 or localhost, or configure serve.token_file")
			return
		}
		next(w, r)
	})
}

// writer passes on requests of callers that can start something.
func (a api) writer(next http.HandlerFunc) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if a.Token == nil {
			writeError(w, http.StatusForbidden, "starting something needs a token, and none is configured",
				"write serve.token_file into the configuration")
			return
		}
		if a.authorize(w, r, false) { // not by a password, because a browser sends it with a form of any web page
			next(w, r)
		}
	})
}

// authorize reports whether the request contains the token. password also allows the token as a password. If authorize
// returns false, it has responded to the request.
func (a api) authorize(w http.ResponseWriter, r *http.Request, password bool) bool {
	want, err := a.Token()
	if err != nil || want == "" {
		a.Service.options.Log.Error("the token of the API cannot be read", "error", err)
		writeError(w, http.StatusServiceUnavailable, "the token of the API cannot be read",
			"see the log of the service")
		return false
	}
	// The hashes are equally long, so that the comparison always takes the same time.
	x, y := sha256.Sum256([]byte(requestToken(r, password))), sha256.Sum256([]byte(want))
	if subtle.ConstantTimeCompare(x[:], y[:]) != 1 {
		w.Header().Set("WWW-Authenticate", `Bearer realm="requorum"`)
		if password {
			w.Header().Add("WWW-Authenticate", `Basic realm="requorum", charset="UTF-8"`)
		}
		writeError(w, http.StatusUnauthorized, "no valid token was shown", "send it as Authorization: Bearer TOKEN")
		return false
	}
	return true
}

// requestToken returns the token in a request, or "".
func requestToken(r *http.Request, password bool) string {
	if scheme, token, _ := strings.Cut(r.Header.Get("Authorization"), " "); strings.EqualFold(scheme, "bearer") {
		return token
	}
	if _, token, ok := r.BasicAuth(); ok && password {
		return token
	}
	return ""
}

// loopbackName reports whether a Host header names this machine's loopback.
func loopbackName(host string) bool {
	if name, _, err := net.SplitHostPort(host); err == nil {
		host = name
	}
	return network.IsLoopbackHost(strings.Trim(host, "[]"))
}

// reportState responds with 200 unless check returns an error.
func reportState(check func() error) http.HandlerFunc {
	return func(w http.ResponseWriter, _ *http.Request) {
		if err := check(); err != nil {
			writeError(w, http.StatusServiceUnavailable, err.Error(), "")
			return
		}
		writeJSON(w, http.StatusOK, map[string]bool{"ok": true})
	}
}

func writeJSON(w http.ResponseWriter, status int, v any) {
	h := w.Header()
	h.Set("Content-Type", "application/json")
	h.Set("Cache-Control", "no-store")
	h.Set("X-Content-Type-Options", "nosniff")
	w.WriteHeader(status)
	e := json.NewEncoder(w)
	e.SetEscapeHTML(false)
	_ = e.Encode(v) // fails if the caller has disconnected
}

func writeError(w http.ResponseWriter, status int, what, advice string) {
	writeJSON(w, status, map[string]any{"error": map[string]any{"what": what, "where": "", "advice": advice,
		"code": status}})
}

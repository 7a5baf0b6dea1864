package datadir

import (
	"crypto/tls"
	"fmt"
	"io"
	"log"
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/requorum/requorum/internal/etcdtest"
)

func TestProbe(t *testing.T) {
	serve := func(handler http.HandlerFunc) string {
		s := httptest.NewServer(handler)
		t.Cleanup(s.Close)
		return s.URL
	}
	peer := serve(func(w http.ResponseWriter, _ *http.Request) { w.Header().Set("X-Etcd-Cluster-ID", "abc") })
	httpProxy := serve(func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusServiceUnavailable) })
	tcpProxy := serve(func(http.ResponseWriter, *http.Request) { panic(http.ErrAbortHandler) })

	strict := httptest.NewUnstartedServer(nil)
	strict.TLS = &tls.Config{ClientAuth: tls.RequireAnyClientCert}
	strict.Config.ErrorLog = log.New(io.Discard, "", 0)
	strict.StartTLS()
	defer strict.Close()

	for name, want := range map[string]probeResult{
		"a peer port":               {address{URL: peer}, true, "0000000000000abc"},
		"it asks for a certificate": {address{URL: strict.URL}, true, ""},
		"it hangs":                  {address{URL: "http://" + etcdtest.Listen(t).Addr().String()}, true, ""},
		"a closed port":             {address{URL: fmt.Sprint("http://127.0.0.1:", etcdtest.FreePort(t))}, false, ""},
		"an HTTP proxy alone":       {address{URL: httpProxy}, false, ""},
		"a TCP proxy alone":         {address{URL: tcpProxy}, false, ""},
	} {
		if got := probe(t.Context(), want.address); got != want {
			t.Errorf("%s: got %+v, want %+v", name, got, want)
		}
	}
}

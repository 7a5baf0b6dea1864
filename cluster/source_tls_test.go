package cluster

import (
	"crypto/tls"
	"io"
	"log"
	"net/http/httptest"
	"testing"
)

// With TLS 1.2, a server that wants a client certificate ends the handshake with an alert.
func TestEndpointGetsTheSchemeOfItsServer(t *testing.T) {
	for name, secure := range map[string]*tls.Config{
		"plain":                nil,
		"TLS 1.3, certificate": {ClientAuth: tls.RequireAnyClientCert},
		"TLS 1.2, certificate": {ClientAuth: tls.RequireAnyClientCert, MaxVersion: tls.VersionTLS12},
	} {
		t.Run(name, func(t *testing.T) {
			server := httptest.NewUnstartedServer(nil)
			server.Config.ErrorLog = log.New(io.Discard, "", 0)
			if server.TLS = secure; secure == nil {
				server.Start()
			} else {
				server.StartTLS()
			}
			defer server.Close()

			s := Source{Endpoints: []string{server.Listener.Addr().String()}}
			if err := s.CompleteURLs(); err != nil || s.Endpoints[0] != server.URL {
				t.Errorf("the endpoint is %s, %v; want %s", s.Endpoints[0], err, server.URL)
			}
		})
	}
}

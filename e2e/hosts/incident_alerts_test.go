package hosts

import (
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"time"

	"github.com/requorum/requorum/internal/etcdtest/pager"
)

var (
	// The service waits five minutes for a single member, which may reboot, and does not see free disk space.
	noAlert = pager.Outage{}

	quorumAlert = pager.Outage{Problem: "quorum"}
	emptyAlert  = pager.Outage{Problem: "went_back", Before: "quorum"}
	spaceAlert  = pager.Outage{Problem: "no_space"}
	goneAlert   = pager.Outage{Problem: "quorum", Left: []string{"restore_verdict", "not_ready"}}
	// Until it is reloaded, the service has the old endpoints, and rightly warns of them.
	movedAlert = pager.Outage{Problem: "quorum", Left: []string{"unasked"}}
)

// startPager lets the pager listen at the desk, and returns its URL.
func (s *scene) startPager() string {
	server := &httptest.Server{Config: &http.Server{Handler: &s.pager, ReadHeaderTimeout: time.Minute}}
	s.must(inNetwork(s.desk, func() (err error) {
		server.Listener, err = net.Listen("tcp", deskAddr+":0")
		return err
	}))
	server.Start()
	s.t.Cleanup(server.Close)
	return server.URL
}

// alerts returns the open problems of the service as JSON, or "" if it does not answer.
func (s *scene) alerts() string {
	answer, _ := s.all[0].try(s.t, "bash", "-c",
		`exec 3<>/dev/tcp/127.0.0.1/9379; printf 'GET /api/v1/alerts HTTP/1.0\nHost: localhost\n\n' >&3; cat <&3`)
	_, body, _ := strings.Cut(answer, "\r\n\r\n")
	return body
}

func (s *scene) reloadService() {
	s.shell("systemctl reload requorum", s.all[0])
	until(s.t, "the service to use the new endpoints", func() bool {
		open := s.alerts()
		return open != "" && !strings.Contains(open, `"unasked"`)
	})
}

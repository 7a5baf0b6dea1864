package capture

import (
	"cmp"
	"context"
	"errors"
	"time"

	"github.com/requorum/requorum/internal/etcd"
	"github.com/requorum/requorum/internal/timeout"
)

// A request for the status of authentication writes a raft entry, so it is sent only once in this many intervals, and
// at least once a minute.
const authStatusIntervals = 12

var errUsersChanged = errors.New("users or roles have changed since the last backup")

// access is what a member shows of its users and roles, which no watch delivers.
type access struct {
	etcd.AuthStatus
	seen time.Time
}

// watchAccess reports changes of users, roles and authentication to the guard, until ctx ends. A request without a
// response changes nothing that is known.
func (s *session) watchAccess(ctx context.Context) {
	s.mu.Lock()
	known := s.access.AuthStatus
	s.mu.Unlock()

	period := min(authStatusIntervals*s.Interval, time.Minute)
	var due time.Time
	for hadToken := false; ; {
		known.Revision = cmp.Or(s.client.AuthRevision(ctx, s.member.Endpoint), known.Revision)
		if hasToken := s.client.HasLoggedIn(ctx, s.member.Endpoint); hasToken != hadToken || !time.Now().Before(due) {
			hadToken, due = hasToken, time.Now().Add(period)
			if status, err := s.client.AuthStatus(ctx, s.member); err == nil {
				known.Enabled, known.Revision = status.Enabled, cmp.Or(status.Revision, known.Revision)
			}
		}
		s.noteAccess(known)
		if timeout.Sleep(ctx, min(s.Interval, period)) != nil {
			return
		}
	}
}

func (c *capture) noteAccess(status etcd.AuthStatus) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if status != c.access.AuthStatus {
		c.access = access{status, time.Now()}
		c.suspect(errUsersChanged, c.destinations...)
	}
}
